package haproxy

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
)

const (
	// joinTunnel is the line that "registry join" writes into extra.
	joinTunnel = "timeout tunnel 1h"
	// asksForStream holds for the requests of event streams and gRPC. Before 2.9, HAProxy cannot set a timeout by the response.
	asksForStream = "{ req.hdr(accept) -i -m beg text/event-stream } || { req.hdr(content-type) -i -m beg application/grpc }"
)

// withoutJoinTunnel returns a service without the idle timeout that Rollcall has generated, and whether it had one.
func withoutJoinTunnel(s config.Service) (config.Service, bool) {
	lines := s.ExtraLines(extraKey)
	if !s.Generated || s.Verbatim || !slices.Contains(lines, joinTunnel) {
		return s, false
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == joinTunnel })
	s.Extra = map[string]string{extraKey: strings.Join(lines, "\n")}
	return s, true
}

// withTimeouts adds a service's timeouts to the lines of its backend.
func (f *renderer) withTimeouts(lines []string, name string, b config.Balancing) []string {
	if b.Verbatim || b.ResponseTimeout == 0 && b.IdleTimeout == 0 {
		return lines
	}
	var settings, rules []string
	idle := time.Duration(b.IdleTimeout)
	response := f.serverTimeout(name, b)
	extra := extraDirectives(b) // HAProxy warns about a second line.
	if own, has := extra[setting.ResponseTimeout]; has {
		response = parseTime(own.value)
	} else if response > 0 {
		settings = append(settings, "timeout server "+setting.FormatTimeout(response))
	}
	if _, has := extra[setting.IdleTimeout]; !has && idle > 0 {
		settings = append(settings, "timeout tunnel "+setting.FormatTimeout(idle))
	}
	isUnknown := cmp.Or(extra[setting.ResponseTimeout], f.inheritedTimeout(name)).isUnknown()
	mayCutStreams := idle > response && (response > 0 || isUnknown)
	if mayCutStreams && b.Mode != config.ModeTCP {
		rules = append(rules, "http-request set-timeout server "+setting.FormatTimeout(idle)+" if "+asksForStream)
	}
	return insertLines(lines, settings, rules)
}

// serverTimeout returns the "timeout server" to write, or 0. HAProxy also applies it to a quiet event stream, so an idle timeout alone
// raises it.
func (f *renderer) serverTimeout(name string, b config.Balancing) time.Duration {
	if b.ResponseTimeout > 0 || b.IdleTimeout == 0 || b.Mode == config.ModeTCP {
		return time.Duration(b.ResponseTimeout)
	}
	inherited := parseTime(f.inheritedTimeout(name).value)
	if inherited == 0 || inherited >= time.Duration(b.IdleTimeout) {
		return 0
	}
	return time.Duration(b.IdleTimeout)
}

// inheritedTimeout returns the "timeout server" that a service's backend has without lbsync's lines.
func (f *renderer) inheritedTimeout(name string) directive {
	return f.firstSurvey.frameOf(name, "").before[setting.ResponseTimeout]
}

// setResponseTimeouts records how long each service may take for an answer, by its own settings. One that all backends inherit says nothing
// about a service.
func (d *Driver) setResponseTimeouts(services map[string]config.Service) {
	timeouts := make(map[string]time.Duration, len(services))
	for name, s := range services {
		inExtra := extraDirectives(s.Balancing)[setting.ResponseTimeout]
		timeouts[name] = cmp.Or(parseTime(inExtra.value), time.Duration(s.ResponseTimeout))
	}
	d.naming.Lock()
	defer d.naming.Unlock()
	d.responseTimeouts = timeouts
}

func (d *Driver) responseTimeout(service string) time.Duration {
	d.naming.Lock()
	defer d.naming.Unlock()
	return d.responseTimeouts[service]
}

// parseTime reads a time as HAProxy does. It returns 0 for no limit, and for anything else.
func parseTime(text string) time.Duration {
	unit := time.Millisecond
	number, isDays := strings.CutSuffix(text, "d")
	if isDays {
		unit = 24 * time.Hour
	}
	if n, err := strconv.Atoi(number); err == nil {
		return time.Duration(n) * unit
	}
	parsed, _ := time.ParseDuration(text)
	return parsed
}
