package haproxy

import (
	"errors"
	"net/netip"
	"path/filepath"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
)

// maxSocketLen is the longest path to which HAProxy can bind a socket, in bytes. The kernel accepts 107; HAProxy first
// binds to the path with its process id of up to seven digits and ".tmp" at the end.
const maxSocketLen = 95

// Settings is one configuration file of HAProxy, which lbsync owns as a whole. HAProxy loads it after one of the operator's, or,
// with Bind, alone.
type Settings struct {
	// Config is the path of the file.
	Config string `yaml:"config"`
	// Bind is where a frontend in the built-in template listens: ":80", "10.0.0.1:80", "[2001:db8::1]:80". With it, the file is
	// HAProxy's whole configuration. Without it, the file has the services' backends, and the frontends are the operator's.
	Bind string `yaml:"bind"`
	// Template is the path of a template to use instead of the built-in one; empty is the built-in one.
	Template string `yaml:"template"`
	// Services are names of Config.Services. With Bind, the first is the frontend's default.
	Services []string `yaml:"services"`
	// RuntimeSocket is the path of HAProxy's stats socket with level admin. With it, changes of servers need no reload.
	// The built-in template declares it.
	RuntimeSocket string `yaml:"runtime_socket"`
	// MasterSocket is the path of the master's socket (-S). With it, lbsync reloads HAProxy through the socket, and
	// Reload may be missing.
	MasterSocket string `yaml:"master_socket"`
	// RoutesMap is the path of the map file that lbsync writes the routes into; empty is no routes. It needs RuntimeSocket, and the
	// frontend needs [RouteRules].
	RoutesMap string `yaml:"routes_map"`
	// Retry has HAProxy repeat GET, HEAD and OPTIONS at another host if one closes the connection or answers 502 to 504. It does not apply
	// to verbatim services, or if the operator's defaults have retry-on.
	Retry bool `yaml:"retry"`
	// RetryOn is the alternative to Retry that repeats no request which may have harmed a host. With "connect", HAProxy tries another host
	// only if it cannot connect, and with "unavailable" also if hosts refuse GET, HEAD and OPTIONS with 503. Both shorten the connect
	// timeout of Debian's haproxy.cfg.
	RetryOn string `yaml:"retry_on"`
	// OutlierDetection is the default of [config.Service].OutlierDetection, except for verbatim services. It needs RuntimeSocket.
	OutlierDetection bool `yaml:"outlier_detection"`
	// StrictProbation lets a host count for "drain --min-healthy" only when its requests show that it works, and not after some time.
	StrictProbation bool `yaml:"strict_probation"`
	// Zone is the balancer's availability zone: servers of other zones become backups. Empty is none.
	Zone string `yaml:"zone"`
	// Pace bounds the reloads.
	Pace config.Pace `yaml:"reloads"`
	// Check examines the candidate, whose path replaces {file}; it must exit with 0.
	Check config.Command `yaml:"check"`
	// Reload makes HAProxy read Config again; it must exit with 0.
	Reload config.Command `yaml:"reload"`
}

// Paths returns the path of the file and that of its template.
func (t *Settings) Paths() (file, template string) { return t.Config, t.Template }

// ServiceNames returns the list of the target's services.
func (t *Settings) ServiceNames() *[]string { return &t.Services }

// wantsOutlierDetection reports whether it is switched on for a service. It lowers no weight with [traits].barsLowering.
func (t *Settings) wantsOutlierDetection(s config.Service) bool {
	if s.OutlierDetection != nil {
		return *s.OutlierDetection
	}
	return t.OutlierDetection && !s.Verbatim
}

// Validate reports what cannot work.
func (t *Settings) Validate(v *config.Validator, at string) {
	v.Target(at, t.Config, t.Services)
	v.Template(at, t.Template)
	if _, err := ParseBind(t.Bind); err != nil && t.Bind != "" {
		v.Fault(at+".bind", "bind must be [IP]:PORT, like \":80\" or \"10.0.0.1:80\"")
	}
	t.checkBalancing(v)
	checkSocket(v, at+".runtime_socket", t.RuntimeSocket)
	checkSocket(v, at+".master_socket", t.MasterSocket)
	t.checkRoutes(v, at+".routes_map")
	t.checkRetryOn(v, at+".retry_on")
	v.Zone(at+".zone", t.Zone)
	v.Pace(at+".reloads", t.Pace)
	v.Command(at+".check", t.Check)
	if len(t.Check) > 0 && !t.Check.HasFile() {
		v.Fault(at+".check", "check must contain \"{file}\", the placeholder for the file to check")
	}
	if t.MasterSocket == "" || v.Given(at+".reload") {
		v.Command(at+".reload", t.Reload)
	}
}

func (t *Settings) checkRetryOn(v *config.Validator, at string) {
	switch {
	case t.RetryOn == "":
	case t.RetryOn != retryOnConnect && t.RetryOn != retryOnUnavailable:
		v.Fault(at, "retry_on must be %s or %s", retryOnConnect, retryOnUnavailable)
	case t.Retry:
		v.Fault(at, "retry_on and retry: true exclude each other; remove one")
	}
}

// checkRoutes checks the map's path, which is written into HAProxy's file and commands.
func (t *Settings) checkRoutes(v *config.Validator, at string) {
	if t.RoutesMap == "" {
		return
	}
	v.Routes(at)
	v.Unique(at, t.RoutesMap)
	if !filepath.IsAbs(t.RoutesMap) || filepath.Clean(t.RoutesMap) != t.RoutesMap || !text.ConsistsOf(t.RoutesMap, "/._-") {
		v.Fault(at, "routes_map must be an absolute path of letters, digits, '.', '_', '-' and '/'")
	}
	if t.RuntimeSocket == "" {
		v.Fault(at, "routes_map needs runtime_socket")
	}
}

// checkSocket checks the path of a socket. It is written into HAProxy's file, where a space or a $ has a special
// meaning, and where a path without a leading slash is a TCP address.
func checkSocket(v *config.Validator, at, path string) {
	switch {
	case path == "":
		return
	case !filepath.IsAbs(path) || !text.ConsistsOf(path, "/._-"):
		v.Fault(at, "%s must be an absolute path of letters, digits, '.', '_', '-' and '/'", config.LastKey(at))
	case len(path) > maxSocketLen:
		v.Fault(at, "%s is %d bytes long; HAProxy's limit for socket paths is %d", config.LastKey(at), len(path), maxSocketLen)
	default:
		v.Unique(at, filepath.Clean(path))
	}
}

// Open makes the target, with the template at the path or the built-in one. HAProxy runs as [DefaultRunAs].
func (t *Settings) Open(template string, services map[string]config.Service) (lbsync.Target, error) {
	conf := *t
	conf.Template = template
	return NewTarget(conf, Options{RunAs: DefaultRunAs(), Services: services})
}

var errBind = errors.New("expected [IP]:PORT")

// ParseBind reads an address to listen on and returns it in the form in which balancers write it. Without an IP, or with
// *, it means all IPv4 addresses.
func ParseBind(s string) (string, error) {
	all, isAll := strings.CutPrefix(strings.TrimPrefix(s, "*"), ":")
	if isAll {
		if _, err := pool.ParsePort(all); err != nil {
			return "", errBind
		}
		return ":" + all, nil
	}
	host, port, err := pool.SplitPort(s)
	if err != nil || port == 0 {
		return "", errBind
	}
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.Zone() != "" || ip.IsMulticast() {
		return "", errBind
	}
	return netip.AddrPortFrom(ip, port).String(), nil
}
