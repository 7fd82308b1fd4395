package nginx

import (
	"net/netip"
	"path/filepath"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
)

// Settings is the section of lbsync.yaml for one file of upstream blocks, which is included inside nginx's http block.
// lbsync owns the whole file.
type Settings struct {
	// Config is the path of the file.
	Config string `yaml:"config"`
	// Template is the path of a template to use instead of the built-in one; empty is the built-in one.
	Template string `yaml:"template"`
	// Services are names of Config.Services; each becomes an upstream of that name.
	Services []string `yaml:"services"`
	// Verify is the address, IP:PORT, at which nginx reports the generation that it serves; a loopback address is best.
	// If it is empty, lbsync can only see in the process table whether a reload has worked.
	Verify string `yaml:"verify"`
	// Routes has the file define $rollcall_route, which the operator's location uses by [RouteRules].
	Routes bool `yaml:"routes"`
	// Locations is the path of a second file, for the operator's server block. It has "location /", which follows the routes and the
	// settings of each service. If it is empty, lbsync writes no locations.
	Locations string `yaml:"locations"`
	// Zone is the balancer's availability zone: servers of other zones become backups. Empty is none.
	Zone string `yaml:"zone"`
	// Pace bounds the reloads.
	Pace config.Pace `yaml:"reloads"`
	// Check is the command that checks nginx's whole configuration, such as [nginx, -t]; or, with {file} in it, one
	// that checks the candidate alone.
	Check config.Command `yaml:"check"`
	// Reload makes nginx read its configuration again; it must exit with 0.
	Reload config.Command `yaml:"reload"`
}

// Paths returns the path of the file and that of its template.
func (t *Settings) Paths() (file, template string) { return t.Config, t.Template }

// ServiceNames returns the list of the target's services.
func (t *Settings) ServiceNames() *[]string { return &t.Services }

// Validate reports what cannot work.
func (t *Settings) Validate(v *config.Validator, at string) {
	v.Target(at, t.Config, t.Services)
	t.checkBalancing(v)
	v.Template(at, t.Template)
	checkVerify(v, at+".verify", t.Verify)
	if t.Routes {
		v.Routes(at + ".routes")
		if len(t.Services) > 0 && isTCP(v.Service(t.Services[0]).Balancing) {
			v.Fault(at+".routes", "routes need services with mode http")
		}
	}
	if t.Locations != "" {
		v.Unique(at+".locations", filepath.Clean(t.Locations))
		if !t.Routes {
			v.Fault(at+".locations", `locations needs "routes: true"`)
		}
	}
	v.Zone(at+".zone", t.Zone)
	v.Pace(at+".reloads", t.Pace)
	v.Command(at+".check", t.Check)
	if len(t.Check) > 0 && !t.Check.HasFile() && t.Check.Program("nginx") < 0 {
		v.Fault(at+".check", "check must call nginx or contain \"{file}\", the placeholder for the file to check")
	}
	v.Command(at+".reload", t.Reload)
}

// checkVerify checks the address that nginx is asked at.
func checkVerify(v *config.Validator, at, addr string) {
	if addr == "" {
		return
	}
	ip, err := netip.ParseAddrPort(addr)
	if err != nil || ip.Port() == 0 || ip.Addr().Zone() != "" || ip.Addr().IsUnspecified() || ip.Addr().IsMulticast() {
		v.Fault(at, "verify must be IP:PORT, like 127.0.0.1:8999")
		return
	}
	v.Unique(at, ip.String())
}

// Open makes the target, with the template at the path or the built-in one.
func (t *Settings) Open(template string, services map[string]config.Service) (lbsync.Target, error) {
	conf := *t
	conf.Template = template
	return NewTarget(conf, Options{Services: services})
}
