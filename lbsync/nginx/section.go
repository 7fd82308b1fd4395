package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
)

// extraKey is nginx's key in [config.Balancing].Extra.
const extraKey = "nginx"

// directiveForm is one directive without a block; braces are those of ${variable}.
var directiveForm = regexp.MustCompile(`^[a-z_]+(\s([^;{}#]|\$\{\w+\})*)?;$`)

// methods are the directives that say how a server is chosen. An upstream has one at most.
var methods = []string{"hash", "ip_hash", "least_conn", "least_time", "random"}

// methodLines are those for the values of balance. Round robin needs none.
var methodLines = map[string]string{config.LeastConn: "least_conn;", config.Source: "hash $remote_addr consistent;"}

func upstreamName(service string, b config.Balancing) string { return cmp.Or(b.Upstream, service) }

// upstreamLines returns what a service's upstream says besides its zone and its servers. A method among the operator's own lines
// replaces that of balance.
func upstreamLines(b config.Balancing) []string {
	extra := b.ExtraLines(extraKey)
	if b.Cookie != "" {
		extra = append(slices.Clip(extra), stickyLine(b.Cookie))
	}
	if hasDirective(extra, methods...) {
		return extra
	}
	if line := methodLines[b.Balance]; line != "" {
		return slices.Insert(extra, 0, line)
	}
	return extra
}

// hasDirective tells whether one of the lines is one of the directives.
func hasDirective(lines []string, names ...string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return slices.Contains(names, directive(line)) })
}

func directive(line string) string { return strings.TrimSuffix(strings.Fields(line)[0], ";") }

// backends implements [lbsync.Target].Backends: a server line of the operator's is a fallback, and any removal costs a reload.
func (d *Driver) backends() map[string]guard.Backend {
	serves := func(line string) bool {
		return directive(line) == "server" && !slices.Contains(strings.Fields(strings.ReplaceAll(line, ";", " ")), "down")
	}
	found := map[string]guard.Backend{}
	for name, s := range d.options.Services {
		found[name] = guard.Backend{Fallback: slices.ContainsFunc(upstreamLines(s.Balancing), serves), Sticky: true}
	}
	return found
}

// probed implements [lbsync.Target].Probed. An nginx that is not visible may have another network.
func (d *Driver) probed(service string) (isProbed, mayDiffer bool) {
	loaded := d.workers.latest
	mayDiffer = loaded == nil || loaded.hasOtherNetwork || loaded.binds || d.marker.Stream && loaded.hasUDP
	return d.options.Services[service].Probe != config.ProbeNone, mayDiffer
}

// users implements [lbsync.Target].Users.
func (d *Driver) users() []uint32 {
	if d.workers.latest == nil {
		return nil
	}
	return d.workers.latest.users
}

// checkBalancing reports what nginx cannot do for the target's services.
func (t *Settings) checkBalancing(v *config.Validator) {
	owners := map[string]string{} // services by the names of their upstreams
	for _, name := range t.Services {
		b, path := v.Service(name).Balancing, "$.services."+name
		upstream := upstreamName(name, b)
		if owner, taken := owners[upstream]; taken {
			v.Fault(path+".upstream", "upstream %q is already used by service %q", upstream, owner)
		}
		owners[upstream] = name
		if directory, many := strings.CutSuffix(v.Service(name).Prefix, config.AnyDirectory); many && b.Upstream != "" {
			v.Fault(path+".upstream", "upstream applies to a single service, but each directory of %s is a service", directory)
		}
		if first := t.Services[0]; isTCP(b) != isTCP(v.Service(first).Balancing) {
			v.Fault(path+".mode", "mode must match that of service %q in the same nginx file; otherwise use two files", first)
		}
		if b.HTTPCheck != nil {
			v.Fault(path+".http_check", "http_check: nginx has no active health checks; remove it, and nginx avoids servers whose requests fail")
		}
		if b.TLS != nil {
			v.Fault(path+".tls", "tls: in nginx, write \"proxy_pass https://%s\" in your own location instead", upstream)
		}
		if b.Cookie != "" {
			v.Fault(path+".cookie", "cookie: sticky sessions by cookie are not supported for nginx; use \"balance: %s\" instead", config.Source)
		}
		if t.Locations == "" {
			checkLocationKeys(v, path, upstream, b)
		}
		for _, line := range b.ExtraLines(extraKey) {
			if !directiveForm.MatchString(line) {
				v.Fault(path+".extra."+extraKey, "extra: %q must be a single upstream directive, like \"keepalive 32;\"", line)
			}
		}
	}
}

// checkLocationKeys refuses the keys whose directives an upstream cannot have.
func checkLocationKeys(v *config.Validator, path, upstream string, b config.Balancing) {
	block := "location"
	timeout := "proxy_read_timeout "
	if isTCP(b) {
		block = "server block"
		timeout = "proxy_timeout "
	}
	refuse := func(name setting.Name, line string) {
		v.Fault(path+"."+name.YAMLKey(), `%s: in nginx, write "%s;" in your own %s instead`, name.YAMLKey(), line, block)
	}
	if b.Protocol == setting.H2C {
		refuse(setting.Protocol, "grpc_pass grpc://"+upstream)
		timeout = "grpc_read_timeout "
	}
	if b.ResponseTimeout != 0 {
		refuse(setting.ResponseTimeout, timeout+setting.FormatTimeout(time.Duration(b.ResponseTimeout)))
	}
	if b.IdleTimeout != 0 {
		refuse(setting.IdleTimeout, timeout+setting.FormatTimeout(time.Duration(b.IdleTimeout)))
	}
	if arguments := nextUpstream(b.RetryOn, isTCP(b)); arguments != "" {
		refuse(setting.RetryOn, "proxy_next_upstream "+arguments)
	}
}

func isTCP(b config.Balancing) bool { return b.Mode == config.ModeTCP }
