package haproxy

import (
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyconf"
)

// A dead machine and a host with a full accept queue both ignore a SYN. A request should soon leave the first, and wait long for the second.
// So the 20 seconds of Debian's haproxy.cfg, which are 4 attempts of 5 seconds, become 16 attempts. Each has time for a second SYN.
const (
	packagedTimeout = "timeout connect 5000"
	quickTimeout    = "timeout connect 1250ms"
	quickRetries    = 15
)

// quickConnectLines returns the settings that replace the package's timeout, or nil if the defaults are the operator's own.
func quickConnectLines(defaults []haproxyconf.Line) []string {
	own := slices.DeleteFunc(slices.Clone(defaults), func(l haproxyconf.Line) bool { return l.Joined() == packagedTimeout })
	if len(own) == len(defaults) || tunesConnections(own) {
		return nil
	}
	lines := []string{quickTimeout, "retries " + strconv.Itoa(quickRetries)}
	for _, timeout := range []string{"timeout queue", "timeout tarpit"} { // Their default is the connect timeout.
		if !hasSetting(own, timeout) {
			lines = append(lines, timeout+" 5s")
		}
	}
	return lines
}

// connectsQuickly reports whether a service gets [quickConnectLines]. A sticky client would lose its session to a short wait, and a
// template may have defaults of its own. Without failing open, waiting requests would end sooner once all checks time out.
func (f *renderer) connectsQuickly(service config.Service, extra []haproxyconf.Line) bool {
	if f.quickConnect == nil || f.conf.Template != "" || !service.Policy().FailsOpen(guard.Backend{}) {
		return false
	}
	isSticky := service.Cookie != "" || service.Balance == config.Source || hasSetting(extra, "cookie") || hasSetting(extra, "stick")
	staysAtHost := hasSetting(extra, "no "+redispatch) // So many attempts at one server would outlast deleteAfter.
	return !isSticky && !staysAtHost && !tunesConnections(extra)
}

// tunesConnections reports whether lines choose the connect timeout, or depend on it. With "timeout check", it also limits health checks.
func tunesConnections(lines []haproxyconf.Line) bool {
	return hasSetting(lines, "timeout connect") || hasSetting(lines, "retries") || hasSetting(lines, "timeout check")
}

func hasSetting(lines []haproxyconf.Line, setting string) bool {
	return slices.ContainsFunc(lines, func(l haproxyconf.Line) bool { return strings.HasPrefix(l.Joined()+" ", setting+" ") })
}

func extraLines(b config.Balancing) (lines []haproxyconf.Line) {
	for _, row := range b.ExtraLines(extraKey) {
		lines = append(lines, haproxyconf.Line{Words: haproxyconf.Words(row)})
	}
	return lines
}
