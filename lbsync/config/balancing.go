package config

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/setting"
)

// The values of [Balancing].Mode; empty is ModeHTTP.
const (
	ModeHTTP = "http"
	ModeTCP  = "tcp"
)

// The values of [Balancing].Balance; empty is RoundRobin.
const (
	// RoundRobin gives each server its turn.
	RoundRobin = "roundrobin"
	// LeastConn gives a request to the server with the fewest connections.
	LeastConn = "leastconn"
	// Source gives all requests of one client address to the same server.
	Source = "source"
)

// Balancing is how the balancers forward requests to a service. The built-in templates write it, and templates of the operator
// can use it.
type Balancing struct {
	// Mode is what is forwarded: requests ("http", the default) or connections ("tcp").
	Mode string `yaml:"mode"`
	// Balance is how a server is chosen: "roundrobin", the default, "leastconn" or "source".
	Balance string `yaml:"balance"`
	// Protocol is what the hosts speak: "http1", the default, or "h2c" for HTTP/2 without TLS, as gRPC needs it.
	Protocol string `yaml:"protocol"`
	// ResponseTimeout is how long a host may take to answer; 0 leaves that to the load balancer.
	ResponseTimeout Duration `yaml:"response_timeout"`
	// IdleTimeout is how long a WebSocket or an event stream may be quiet; 0 leaves that to the load balancer.
	IdleTimeout Duration `yaml:"idle_timeout"`
	// RetryOn replaces the load balancer's retry_on for this service: "connect", "unavailable" or "none".
	RetryOn string `yaml:"retry_on"`
	// HTTPCheck replaces the TCP checks of HAProxy by requests.
	HTTPCheck *HTTPCheck `yaml:"http_check"`
	// TLS has HAProxy speak TLS with the servers.
	TLS *ServerTLS `yaml:"tls"`
	// Cookie is the name of a cookie by which HAProxy sends a client to the same server again; empty is none.
	Cookie string `yaml:"cookie"`
	// Upstream is the name of the service's upstream in nginx, if it is not that of the service.
	Upstream string `yaml:"upstream"`
	// MaxFails and FailTimeout are nginx's max_fails and fail_timeout for each server; nil leaves the value to lbsync.
	MaxFails    *int      `yaml:"max_fails"`
	FailTimeout *Duration `yaml:"fail_timeout"`
	// Extra are lines of the operator's own for the service's section, by the balancer's key: "haproxy" or "nginx".
	Extra map[string]string `yaml:"extra"`
	// Verbatim keeps lbsync from adding settings of its own, such as a health check: only Extra and the operator's defaults apply.
	Verbatim bool `yaml:"verbatim"`
	// From is the name of the defaults section for a verbatim backend of HAProxy; empty is the last one.
	From string `yaml:"from"`
}

// HTTPCheck is a request by which a balancer finds out whether a server works.
type HTTPCheck struct {
	// Path is that of the request, with a query if there is one; required.
	Path string `yaml:"path"`
	// Host is the request's Host header; empty is none.
	Host string `yaml:"host"`
	// Status is the status of a good answer, such as 200 or "200-299"; empty is any from 200 to 399.
	Status string `yaml:"status"`
}

// ServerTLS is how a balancer speaks TLS with servers.
type ServerTLS struct {
	// Name is the name that servers are asked for (SNI), and that their certificates must have; empty takes any.
	Name string `yaml:"name"`
	// CA is the path of a PEM file with the authorities to trust; empty trusts the system's.
	CA string `yaml:"ca"`
	// Verify tells whether certificates are checked. On by default.
	Verify *bool `yaml:"verify"`
}

// Verifies tells whether certificates are checked.
func (t *ServerTLS) Verifies() bool { return t.Verify == nil || *t.Verify }

// TakesAnyName tells whether certificates are checked, but not for a name.
func (t *ServerTLS) TakesAnyName() bool { return t != nil && t.Name == "" && t.Verifies() }

// balancing checks how a service is balanced. What it lets pass can stand in a balancer's file without quotes.
func (v *Validator) balancing(path string, b Balancing) {
	v.oneOf(path+".mode", b.Mode, ModeHTTP, ModeTCP)
	v.oneOf(path+".balance", b.Balance, setting.Balance.Choices()...)
	v.forwarding(path, b)
	v.failures(path, b)
	if b.Mode == ModeTCP && (b.HTTPCheck != nil || b.Cookie != "") {
		v.Fault(path+".mode", "http_check and cookie need \"mode: %s\"", ModeHTTP)
	}
	if b.Cookie != "" && !text.IsWord(b.Cookie) {
		v.Fault(path+".cookie", "cookie must be a name of letters, digits, '.', '_' and '-'")
	}
	if b.Upstream != "" && !text.IsWord(b.Upstream) {
		v.Fault(path+".upstream", "upstream must be a name of letters, digits, '.', '_' and '-'")
	}
	v.verbatim(path, b)
	if c := b.HTTPCheck; c != nil {
		if !setting.IsPath(c.Path) {
			v.Fault(path+".http_check.path", "path must be a URL path, like /healthz")
		}
		if c.Host != "" && !setting.IsHost(c.Host) {
			v.Fault(path+".http_check.host", "host must be a host name, like shop.example")
		}
		if from, _ := setting.Check(*c).StatusRange(); from == 0 {
			v.Fault(path+".http_check.status", "status must be like 200 or \"200-299\"")
		}
	}
	if t := b.TLS; t != nil {
		if t.Name != "" && !setting.IsHost(t.Name) {
			v.Fault(path+".tls.name", "name must be a host name, like shop.example")
		}
		if t.CA != "" && (!filepath.IsAbs(t.CA) || !text.ConsistsOf(t.CA, "/._-")) {
			v.Fault(path+".tls.ca", "ca must be an absolute path of letters, digits, '.', '_', '-' and '/'")
		}
	}
}

// forwarding checks the protocol, the timeouts and the retries.
func (v *Validator) forwarding(path string, b Balancing) {
	v.oneOf(path+".protocol", b.Protocol, setting.Protocol.Choices()...)
	v.oneOf(path+".retry_on", b.RetryOn, setting.RetryOn.Choices()...)
	v.timeout(path+".response_timeout", b.ResponseTimeout)
	v.timeout(path+".idle_timeout", b.IdleTimeout)
	if b.Mode == ModeTCP && (b.Protocol == setting.H2C || b.RetryOn == setting.Unavailable) {
		v.Fault(path+".mode", `"protocol: h2c" and "retry_on: unavailable" need "mode: %s"`, ModeHTTP)
	}
	if b.TLS != nil && b.Protocol == setting.H2C {
		v.Fault(path+".protocol", "h2c is HTTP/2 without TLS, and cannot be combined with tls")
	}
}

func (v *Validator) timeout(path string, d Duration) {
	_, err := setting.ParseTimeout(time.Duration(d).String())
	if err != nil && (d != 0 || v.Given(path)) {
		v.Fault(path, "%s %v", LastKey(path), err)
	}
}

// verbatim refuses keys that would have no effect.
func (v *Validator) verbatim(path string, b Balancing) {
	switch {
	case b.Verbatim && (b.Balance != "" || b.HTTPCheck != nil || b.TLS != nil || b.Cookie != ""):
		v.Fault(path+".verbatim", "verbatim cannot be combined with balance, http_check, tls or cookie: put those directives in extra")
	case b.Verbatim && (b.Protocol != "" || b.RetryOn != "" || b.ResponseTimeout != 0 || b.IdleTimeout != 0):
		v.Fault(path+".verbatim", "verbatim cannot be combined with protocol, retry_on or a timeout: put those directives in extra")
	case b.From != "" && !b.Verbatim:
		v.Fault(path+".from", "from needs \"verbatim: true\"")
	case !text.ConsistsOf(b.From, "._:-"):
		v.Fault(path+".from", "from must be a name of letters, digits, '.', '_', ':' and '-'")
	}
}

// extra checks that the operator's own lines are for balancers that exist. Each balancer looks at the lines themselves.
func (v *Validator) extra(sections []Section) {
	for _, name := range slices.Sorted(maps.Keys(v.services)) {
		for key := range v.services[name].Extra {
			if !slices.ContainsFunc(sections, func(s Section) bool { return s.key == key }) {
				v.Fault("$.services."+name+".extra", "extra: unknown load balancer %q", key)
			}
		}
	}
}

// failures checks when nginx takes out a server.
func (v *Validator) failures(path string, b Balancing) {
	if b.MaxFails != nil && *b.MaxFails < 0 {
		v.Fault(path+".max_fails", "max_fails must be a number, 0 or more")
	}
	if d := b.FailTimeout; d != nil && (*d < 0 || time.Duration(*d)%time.Second != 0) {
		v.Fault(path+".fail_timeout", "fail_timeout must be a duration of whole seconds, such as 10s")
	}
}

// Service returns the service with a name.
func (v *Validator) Service(name string) Service { return v.services[name] }

// oneOf checks a word that may be missing.
func (v *Validator) oneOf(path, word string, words ...string) {
	if word != "" && !slices.Contains(words, word) {
		v.Fault(path, "%s must be one of %s", LastKey(path), strings.Join(words, ", "))
	}
}

// Statuses returns Status or, if that is empty, its default.
func (c HTTPCheck) Statuses() string { return cmp.Or(c.Status, setting.DefaultStatuses) }

// Accepts tells whether an answer with a status is a good one.
func (c HTTPCheck) Accepts(status int) bool {
	from, to := setting.Check(c).StatusRange()
	return from <= status && status <= to
}

// ExtraLines returns the operator's own lines for a balancer, without the empty ones.
func (b Balancing) ExtraLines(key string) []string {
	var lines []string
	for line := range strings.Lines(b.Extra[key]) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
