package nginx

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxlocations"
	"rollcall/lbsync/internal/nginxroutes"
)

const (
	defaultReadTimeout   = time.Minute
	defaultStreamTimeout = 10 * time.Minute
	// maxEdits is how many locations one advice names.
	maxEdits = 3
)

// locations are the operator's locations that lead to one service.
type locations struct {
	wanted   setting.Values
	isStream bool
	passes   []*nginxroutes.Pass
	// areCandidates is true if none is known to lead to the service, as before its first route. Then one with the setting is enough.
	areCandidates bool
	// unreadMain is nginx's main file if the service's locations may be in a file that lbsync cannot read.
	unreadMain string
}

// add takes the passes of one route or upstream. If some speak the service's protocol, the others are for other clients: a port for gRPC
// accepts the names of all routes, and so does the default server.
func (l *locations) add(passes []*nginxroutes.Pass) {
	speaks := func(p *nginxroutes.Pass) bool { return (protocolOf(p) == setting.H2C) == l.wantsH2C() }
	anySpeaks := slices.ContainsFunc(passes, speaks)
	for _, p := range passes {
		if (speaks(p) || !anySpeaks) && !slices.Contains(l.passes, p) {
			l.passes = append(l.passes, p)
		}
	}
}

func (l *locations) wantsH2C() bool { return l.wanted[setting.Protocol] == setting.H2C && !l.isStream }

// states returns those of all settings that belong in a location.
func (l *locations) states() setting.States {
	states := setting.States{
		setting.ResponseTimeout: l.timeout(setting.ResponseTimeout),
		setting.IdleTimeout:     l.timeout(setting.IdleTimeout),
	}
	if !l.isStream || l.wanted[setting.RetryOn] != setting.Unavailable {
		states[setting.RetryOn] = l.retries()
	}
	if !l.isStream {
		states[setting.Protocol] = l.protocol()
	}
	return states
}

// A reading is what one location does about a setting.
type reading struct {
	value string
	// line has the value; nil for nginx's default.
	line *nginxconf.Directive
	// edit says what to change; empty if the location does what the registry wants.
	edit string
}

func (r reading) state() setting.State {
	if r.line == nil {
		return setting.State{Value: r.value, Source: setting.FromDefault}
	}
	return setting.State{Value: r.value, Source: setting.FromBalancer}
}

// judge returns the state of a setting at some of the passes.
func (l *locations) judge(name setting.Name, passes []*nginxroutes.Pass, read func(*nginxroutes.Pass) reading) setting.State {
	wanted := l.wanted[name]
	state := setting.State{Source: setting.FromDefault}
	switch {
	case len(passes) == 0 && l.unreadMain != "":
		return state.Against(wanted, "the setting belongs in a location of nginx; let lbsync read "+l.unreadMain+" and the files it includes")
	case len(passes) == 0, l.areCandidates && wanted == "":
		return state
	}
	state = read(passes[0]).state()
	var edits []string
	for _, p := range passes {
		found := read(p)
		if found.edit == "" && l.areCandidates {
			return found.state()
		}
		if found.edit != "" && len(edits) < maxEdits && !slices.Contains(edits, found.edit) {
			state = found.state()
			edits = append(edits, found.edit)
		}
	}
	if len(edits) == 0 {
		return state
	}
	separator := ", "
	if l.areCandidates {
		separator = ", or "
	}
	return state.Against(wanted, strings.Join(edits, separator)+", and reload nginx")
}

// optionName returns the directive for a pass, as it will be once the pass has the service's protocol.
func (l *locations) optionName(p *nginxroutes.Pass, suffix string) string {
	if l.wantsH2C() && protocolOf(p) != setting.H2C {
		return "grpc_" + suffix
	}
	return p.Module() + "_" + suffix
}

// editFor says how a pass gets an option. nginx refuses a second one in the same block.
func editFor(p *nginxroutes.Pass, option, value string) string {
	if present := p.Location.Find(option); len(present) > 0 {
		return fmt.Sprintf(`write "%s %s;" instead of the %[1]s in %[3]s`, option, value, nginxroutes.Place(present[0]))
	}
	if !strings.HasPrefix(option, p.Module()) {
		return fmt.Sprintf(`add "%s %s;" to the location that gets grpc_pass`, option, value)
	}
	return fmt.Sprintf(`add "%s %s;" to the %s in %s`, option, value, p.Location.Name(), nginxroutes.Place(p.Location))
}

// timeout accepts a longer one: nginx has one directive for both timeouts, and one location may serve many services.
func (l *locations) timeout(name setting.Name) setting.State {
	wanted := nginxconf.Timeout(l.wanted[name])
	longest := max(nginxconf.Timeout(l.wanted[setting.ResponseTimeout]), nginxconf.Timeout(l.wanted[setting.IdleTimeout]))
	state := l.judge(name, l.passes, func(p *nginxroutes.Pass) reading {
		option := l.optionName(p, "read_timeout")
		timeout := defaultReadTimeout
		if l.isStream {
			option = "proxy_timeout"
			timeout = defaultStreamTimeout
		}
		found := reading{line: p.Option(option)}
		if found.line != nil {
			timeout = nginxconf.Timeout(found.line.Words[1])
		}
		found.value = setting.FormatTimeout(timeout)
		if timeout < wanted {
			found.edit = editFor(p, option, setting.FormatTimeout(longest))
		}
		return found
	})
	if wanted > 0 && nginxconf.Timeout(state.Value) > wanted {
		state.Help = "nginx takes the timeout from its location, and waits longer"
	}
	return state
}

// nextUpstream returns the arguments of proxy_next_upstream for a value of [setting.RetryOn].
func nextUpstream(retryOn string, isStream bool) string {
	if retryOn == setting.Connect && isStream {
		return "on"
	}
	return nginxlocations.NextUpstream(retryOn)
}

func (l *locations) retries() setting.State {
	wanted := l.wanted[setting.RetryOn]
	// A named location is how operators exempt some requests from retries.
	passes := slices.DeleteFunc(slices.Clone(l.passes), (*nginxroutes.Pass).IsNamed)
	if len(passes) == 0 || wanted == setting.None {
		passes = l.passes
	}
	state := l.judge(setting.RetryOn, passes, func(p *nginxroutes.Pass) reading {
		option := l.optionName(p, "next_upstream")
		found := reading{value: retryOf(p.Option(option)), line: p.Option(option)}
		value := nextUpstream(wanted, l.isStream)
		if tries := p.Option(option + "_tries"); tries != nil && tries.Words[1] == "1" {
			found = reading{value: setting.None, line: tries}
			option = tries.Name()
			value = "3"
		}
		if wanted != "" && wanted != found.value {
			found.edit = editFor(p, option, value)
		}
		return found
	})
	switch {
	case state.Ignored != "" && slices.ContainsFunc(passes, func(p *nginxroutes.Pass) bool { return p.IsRouted }):
		state.Help += "; if other routes need other retries, do so in a copy of the server block or location for this service's routes"
	case state.Value == wanted && wanted != "" && wanted != setting.None && !l.isStream:
		state.Help = "nginx also repeats an idempotent request that a host has received and not answered"
	}
	return state
}

// retryOf returns the value of [setting.RetryOn] that is closest to a directive such as proxy_next_upstream, which may be nil.
func retryOf(line *nginxconf.Directive) string {
	switch {
	case line == nil:
		return setting.Connect
	case slices.Contains(line.Words, "off"):
		return setting.None
	case !slices.Contains(line.Words, "error") && !slices.Contains(line.Words, "on"):
		return "custom"
	case slices.Contains(line.Words, "http_503"):
		return setting.Unavailable
	case strings.Contains(line.Line(), "http_"):
		return "custom"
	}
	return setting.Connect
}

func (l *locations) protocol() setting.State {
	wanted := l.wanted[setting.Protocol]
	return l.judge(setting.Protocol, l.passes, func(p *nginxroutes.Pass) reading {
		found := reading{value: protocolOf(p)}
		if found.value != setting.HTTP1 {
			found.line = p.Directive
		}
		if wanted != "" && wanted != found.value {
			found.edit = protocolEdit(p, wanted)
		}
		return found
	})
}

func protocolOf(p *nginxroutes.Pass) string {
	switch {
	case p.Module() == "proxy":
		return setting.HTTP1
	case strings.HasPrefix(p.Words[1], "grpcs:"):
		return "h2"
	case p.Module() == "grpc":
		return setting.H2C
	}
	return p.Module()
}

// protocolEdit leaves a routed location alone, because its other services keep their protocol.
func protocolEdit(p *nginxroutes.Pass, protocol string) string {
	pass := "proxy_pass http://"
	listener := ""
	if protocol == setting.H2C {
		pass = "grpc_pass grpc://"
		listener = ` (gRPC clients need "http2" in its listen line, with TLS or on a port of its own)`
	}
	if p.IsRouted {
		rules := strings.Replace(strings.Join(RouteRules, " "), "proxy_pass http://", pass, 1)
		return fmt.Sprintf(`add a server block for the service's domain names with "location / { %s }"%s`, rules, listener)
	}
	return fmt.Sprintf(`write "%s%s;" instead of the %s in %s%s`, pass, p.Upstream(), p.Name(), nginxroutes.Place(p.Directive), listener)
}
