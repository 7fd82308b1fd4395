package haproxyroutes

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/haproxyconf"
)

var (
	// choice matches the backend in the rules that follow routes, and setsRoute an action or a converter that gives them their input.
	choice    = regexp.MustCompile(`^%\[var\(txn\.rc_route\),field\([13],:\)\]$`)
	setsRoute = regexp.MustCompile(`set-var(?:-fmt)?\(txn\.rc_route[,)]|^lua-load`)
)

// Targets returns the backends to which a configuration sends requests, with [route.AnyService] if there may be others. The routes in
// routesMap do not count, unless that is empty.
func Targets(c haproxyconf.Config, routesMap string) map[string]bool {
	names := map[string]bool{}
	if c.Unread || !slices.ContainsFunc(c.Sections, (*haproxyconf.Section).IsFrontend) { // It stands in a file that lbsync does not know.
		names[route.AnyService] = true
	}
	isLookup := func(word string) bool { return strings.HasSuffix(word, ",map_beg("+routesMap+")") }
	for _, s := range c.Sections {
		if s.Kind() == "listen" {
			names[s.Name()] = true
		}
		for _, l := range s.Lines {
			switch {
			case routesMap != "" && slices.ContainsFunc(l.Words, setsRoute.MatchString) && !isLookup(word(l.Words, 2)):
				names[route.AnyService] = true
			case l.Words[0] != "use_backend" && l.Words[0] != "default_backend", routesMap != "" && choice.MatchString(l.Argument()):
			case strings.ContainsAny(word(haproxyconf.Words(l.Text), 1), "%$"): // HAProxy may have other variables than this process.
				names[route.AnyService] = true
			default:
				names[l.Argument()] = true
			}
		}
	}
	return names
}
