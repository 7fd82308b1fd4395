package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
)

// The ways to look at held hosts, the values of [Service].Probe; empty is ProbeTCP.
const (
	ProbeTCP  = "tcp"
	ProbeNone = "none"
)

func (v *Validator) checkServices() {
	services := v.services
	if len(services) == 0 {
		v.Fault("$.services", "services needs at least one service")
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		if !IsServiceName(name) {
			v.Fault("$.services", "service name %q: %s", name, ServiceNameRule)
			continue
		}
		s, path := services[name], "$.services."+name
		if !isPrefix(strings.TrimSuffix(s.Prefix, AnyDirectory)) {
			v.Fault(path+".prefix", "prefix must be an absolute registry path, like /frontends or /services/*")
		}
		v.port(path+".port", s.Port)
		v.remote(path+".remote", s)
		v.balancing(path, s.Balancing)
		v.protection(path, s)
		v.onEmpty(path, s)
	}
}

func (v *Validator) remote(path string, s Service) {
	r := s.Remote
	if r == nil {
		return
	}
	v.endpoints(path+".endpoints", r.Endpoints)
	switch directory, isPattern := strings.CutSuffix(r.Prefix, AnyDirectory); {
	case !v.Given(path + ".prefix"):
	case !isPrefix(directory):
		v.Fault(path+".prefix", "prefix must be an absolute registry path, like /frontends")
	case isPattern != strings.HasSuffix(s.Prefix, AnyDirectory):
		v.Fault(path+".prefix", "prefix must end in %s if and only if the service's prefix does", AnyDirectory)
	}
	v.count(path+".below", r.Below, 1)
}

// port refuses what the decoder lets pass: 0, and numbers with a fraction.
func (v *Validator) port(path string, port uint16) {
	if v.Given(path) && (!v.isInteger(path) || port == 0) {
		v.Fault(path, "port must be a number from 1 to 65535")
	}
}

// count checks a whole number that is missing or least at least.
func (v *Validator) count(path string, n, least int) {
	if v.Given(path) && (!v.isInteger(path) || n < least) {
		v.Fault(path, "%s must be a number, %d or more", LastKey(path), least)
	}
}

// isInteger tells a whole number, with or without quotes, from one with a fraction, which the decoder takes as well.
func (v *Validator) isInteger(path string) bool {
	node := v.node(path)
	if anchor, ok := node.(*ast.AnchorNode); ok {
		node = anchor.Value
	}
	switch n := node.(type) {
	case *ast.IntegerNode, *ast.AliasNode: // The decoder has found a number behind the alias.
		return true
	case *ast.StringNode:
		return strings.Trim(n.Value, "0123456789") == ""
	}
	return false
}

// protection checks what guards a pool against loss.
func (v *Validator) protection(path string, s Service) {
	if s.MaxLoss != nil && *s.MaxLoss < 0 {
		v.Fault(path+".max_loss", "max_loss must be a percentage from 0%% to 100%%, such as 15%%")
	}
	if s.MaxUnavailable != nil && *s.MaxUnavailable < 0 {
		v.Fault(path+".max_unavailable", "max_unavailable must be a percentage from 0%% to 100%%, such as 40%%")
	}
	v.positive(path+".loss_window", s.LossWindow)
	v.duration(path+".max_hold", s.MaxHold)
	v.duration(path+".bad_grace", s.BadGrace)
	if s.Probe != "" && s.Probe != ProbeTCP && s.Probe != ProbeNone {
		v.Fault(path+".probe", "probe must be %s or %s", ProbeTCP, ProbeNone)
	}
	v.count(path+".min_servers", s.MinServers, 0)
	v.count(path+".max_servers", s.MaxServers, 1)
}

// onEmpty checks that there are fallback servers exactly where they are asked for.
func (v *Validator) onEmpty(path string, s Service) {
	switch s.OnEmpty {
	case "", guard.OnEmptyKeep, guard.OnEmptyEmpty:
		if len(s.Fallback) > 0 {
			v.Fault(path+".fallback", "fallback has no effect without \"on_empty: %s\"", guard.OnEmptyFallback)
		}
	case guard.OnEmptyFallback:
		if len(s.Fallback) == 0 {
			v.Fault(path+".fallback", "on_empty: %s needs at least one server in fallback", guard.OnEmptyFallback)
		}
	default:
		v.Fault(path+".on_empty", "on_empty must be %s, %s or %s", guard.OnEmptyKeep, guard.OnEmptyFallback, guard.OnEmptyEmpty)
	}
	v.fallback(path+".fallback", s)
}

// fallback checks the values. They are the last resort, so none may depend on a name server.
func (v *Validator) fallback(path string, s Service) {
	taken := map[netip.AddrPort]bool{}
	for i, value := range s.Fallback {
		at := fmt.Sprintf("%s[%d]", path, i)
		server, err := pool.ParseValue(value, s.Port)
		switch {
		case err != nil:
			v.Fault(at, "fallback server: %v", pool.Explain(err))
		case server.Host != "":
			v.Fault(at, "fallback server must be an IP address, not a host name")
		case taken[server.Addr]:
			v.Fault(at, "duplicate fallback server %s", server.Addr)
		}
		taken[server.Addr] = true
	}
}

// ServiceNameRule says which names [IsServiceName] accepts.
const ServiceNameRule = "must start with a letter and contain only a-z, 0-9, '_' and '-', at most 63 characters"

// ServicesDir has a directory for each service, on a new HAProxy and in a cluster that machines join.
const ServicesDir = dirs.Services

// IsServiceName tells whether both balancers and host names can carry the name.
func IsServiceName(s string) bool { return pool.IsServiceName(s) }

func isPrefix(s string) bool {
	if !strings.HasPrefix(s, "/") || len(s) > 512 || !text.ConsistsOf(s, "/._-") {
		return false
	}
	for segment := range strings.SplitSeq(strings.TrimSuffix(s[1:], "/"), "/") {
		if segment == "" || segment == "." || segment == ".." {
			return false
		}
	}
	return true
}
