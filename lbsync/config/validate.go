package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"rollcall/internal/base/text"
)

// A Validator checks what the types cannot, and knows where each value stands in the file.
type Validator struct {
	name     string
	nodes    map[string]ast.Node // by path
	faults   []error
	services map[string]Service
	taken    map[string]bool // files, sockets and addresses that a target has already
	// hasLimits is true if the file limits routes, and routed if a target uses them.
	hasLimits, routed bool
}

func newValidator(name string, body ast.Node) *Validator {
	v := &Validator{name: name, nodes: map[string]ast.Node{}, taken: map[string]bool{}}
	v.index("$", body)
	return v
}

// index records a value and all below it. It does not follow anchors and aliases.
func (v *Validator) index(path string, node ast.Node) {
	v.nodes[path] = node
	switch n := node.(type) {
	case *ast.MappingNode:
		for _, entry := range n.Values {
			v.index(path+"."+entry.Key.GetToken().Value, entry.Value)
		}
	case *ast.SequenceNode:
		for i, item := range n.Values {
			v.index(fmt.Sprintf("%s[%d]", path, i), item)
		}
	}
}

// Fault reports a fault at a YAML path such as $.haproxy[0].bind. What is missing is reported at the place where it is
// missed: the nearest parent that exists.
func (v *Validator) Fault(path, message string, args ...any) {
	e := &Error{File: v.name, Message: fmt.Sprintf(message, args...)}
	for ; path != "" && e.Line == 0; path = parent(path) {
		e.Line, e.Column = v.position(path)
	}
	v.faults = append(v.faults, e)
}

func parent(path string) string {
	return path[:max(strings.LastIndexAny(path, ".["), 0)]
}

func (v *Validator) position(path string) (line, column int) {
	node := v.node(path)
	if node == nil || node.GetToken() == nil {
		return 0, 0
	}
	pos := start(node).Position
	return pos.Line, pos.Column
}

// node returns the value at a path; nil if the file has none.
func (v *Validator) node(path string) ast.Node { return v.nodes[path] }

func (v *Validator) config(c *Config, sections []Section) error {
	v.services, v.hasLimits = c.Services, len(c.Routes) > 0
	v.endpoints("$.endpoints", c.Endpoints)
	v.tls(c.TLS)
	v.filePath("$.token_file", c.TokenFile)
	v.process(c)
	v.listenTLS(c)
	v.timing(c.Timing)
	v.checkServices()
	v.extra(sections)
	v.report(c)
	v.targets(c, sections)
	v.checkRoutes(c)
	return errors.Join(v.faults...)
}

// targets checks the balancers' sections.
func (v *Validator) targets(c *Config, sections []Section) {
	if len(c.Targets) == 0 && c.Listen == "" {
		keys := make([]string, len(sections))
		for i, s := range sections {
			keys[i] = s.key
		}
		v.Fault("$", "no load balancer is configured: neither %s has a target; add one, or set listen to serve only the feeds", strings.Join(keys, " nor "))
	}
	count := map[reflect.Type]int{}
	for _, t := range c.Targets {
		item := reflect.TypeOf(t).Elem()
		i := slices.IndexFunc(sections, func(s Section) bool { return s.item == item })
		t.Validate(v, fmt.Sprintf("$.%s[%d]", sections[i].key, count[item]))
		count[item]++
	}
}

// Given tells whether the file has the key.
func (v *Validator) Given(path string) bool { return v.node(path) != nil }

// process checks what is about the process as a whole.
func (v *Validator) process(c *Config) {
	if c.Name != "" && !isInstanceName(c.Name) {
		v.Fault("$.name", "name must start with a letter or digit and contain only letters, digits, '.', '_' and '-', at most %d characters",
			text.MaxWordLen)
	}
	if _, _, err := net.SplitHostPort(c.Listen); c.Listen != "" && err != nil {
		v.Fault("$.listen", "listen must be HOST:PORT")
	}
	if c.StateDir == "" && v.Given("$.state_dir") || strings.ContainsRune(c.StateDir, 0) {
		v.Fault("$.state_dir", "state_dir must be the path of a directory")
	}
}

// isInstanceName tells whether a name can be a key of the registry that shows in listings.
func isInstanceName(s string) bool {
	return text.IsWord(s) && text.ConsistsOf(s[:1], "")
}

// report refuses a place where reports would be taken for hosts.
func (v *Validator) report(c *Config) {
	if c.Report == ReportOff {
		return
	}
	root := cmp.Or(c.Report, DefaultReport)
	if !isPrefix(root) {
		v.Fault("$.report", "report must be an absolute registry path, like %s, or %q", DefaultReport, ReportOff)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(c.Services)) {
		if prefix := c.Services[name].Prefix; overlap(root, prefix) {
			v.Fault("$.report", "report %s and the prefix %s of service %q overlap", root, prefix, name)
		}
	}
}

// overlap tells whether one of two paths of the registry is the other or lies below it.
func overlap(a, b string) bool {
	a, b = strings.TrimSuffix(a, "/")+"/", strings.TrimSuffix(b, "/")+"/"
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

func (v *Validator) timing(t Timing) {
	v.positive("$.timing.quiet", t.Quiet)
	v.positive("$.timing.max_delay", t.MaxDelay)
	v.positive("$.timing.relist", t.Relist)
	v.positive("$.timing.drift", t.Drift)
	if t.Quiet > 0 && t.MaxDelay > 0 && t.Quiet > t.MaxDelay {
		v.Fault("$.timing.max_delay", "max_delay must not be shorter than quiet")
	}
}

// positive checks a duration that is missing or more than 0.
func (v *Validator) positive(path string, d Duration) {
	if v.duration(path, &d); d == 0 && v.Given(path) {
		v.Fault(path, "%s must be greater than 0", LastKey(path))
	}
}

// duration checks one that may be 0.
func (v *Validator) duration(path string, d *Duration) {
	if d != nil && *d < 0 {
		v.Fault(path, "%s must be a duration such as 200ms, 30s or 10m", LastKey(path))
	}
}

// LastKey is the key at the end of a YAML path.
func LastKey(path string) string { return path[strings.LastIndexByte(path, '.')+1:] }

func (v *Validator) endpoints(path string, endpoints []string) {
	if len(endpoints) == 0 {
		v.Fault(path, "endpoints needs at least one URL of a registry node")
	}
	for i, e := range endpoints {
		u, err := url.Parse(e)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil ||
			strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
			v.Fault(fmt.Sprintf("%s[%d]", path, i), "endpoint must be a URL like http://10.0.0.1:4001")
		}
	}
}

func (v *Validator) tls(c TLS) {
	v.filePath("$.tls.cacert", c.CACert)
	v.filePath("$.tls.cert", c.Cert)
	v.filePath("$.tls.key", c.Key)
	if (c.Cert == "") != (c.Key == "") {
		v.Fault("$.tls", "cert and key must be set together")
	}
}

func (v *Validator) listenTLS(c *Config) {
	t := c.ListenTLS
	v.filePath("$.listen_tls.cert", t.Cert)
	v.filePath("$.listen_tls.key", t.Key)
	v.filePath("$.listen_tls.client_ca", t.ClientCA)
	switch {
	case (t.Cert == "") != (t.Key == ""):
		v.Fault("$.listen_tls", "cert and key must be set together")
	case t.ClientCA != "" && t.Cert == "":
		v.Fault("$.listen_tls.client_ca", "client_ca needs cert and key")
	case t.Cert != "" && c.Listen == "":
		v.Fault("$.listen_tls", "listen_tls has no effect without listen")
	}
}

// filePath checks the path of a file that may be missing.
func (v *Validator) filePath(path, file string) {
	if file == "" && v.Given(path) || strings.ContainsRune(file, 0) {
		v.Fault(path, "%s must be the path of a file", LastKey(path))
	}
}

// start is the first token of a node: of a mapping, its first key.
func start(node ast.Node) *token.Token {
	switch n := node.(type) {
	case *ast.MappingNode:
		if len(n.Values) > 0 {
			return n.Values[0].Key.GetToken()
		}
	case *ast.MappingValueNode:
		return n.Key.GetToken()
	case *ast.SequenceNode:
		if len(n.Values) > 0 && !n.IsFlowStyle {
			return n.Start
		}
	}
	return node.GetToken()
}
