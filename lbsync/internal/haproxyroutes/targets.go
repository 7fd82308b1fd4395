package haproxyroutes

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
)

var (
	// choice matches the backend in the rules that follow routes, and setsRoute an action that gives them their input.
	choice    = regexp.MustCompile(`^%\[var\(txn\.rc_route\),field\([13],:\)\]$`)
	setsRoute = regexp.MustCompile(`^set-var(?:-fmt)?\(txn\.rc_route[,)]`)
)

// Targets returns the backends to which a configuration sends requests, or nil if it may send them to any. The routes in routesMap do not
// count, unless that is empty.
func Targets(c haproxyconf.Config, routesMap string) map[string]bool {
	if c.Unread || !slices.ContainsFunc(c.Sections, (*haproxyconf.Section).IsFrontend) { // It stands in a file that lbsync does not know.
		return nil
	}
	names := map[string]bool{}
	for _, s := range c.Sections {
		if s.Kind() == "listen" {
			names[s.Name()] = true
		}
		for _, l := range s.Lines {
			switch {
			case slices.ContainsFunc(l.Words, setsRoute.MatchString) && !strings.Contains(l.Joined(), "map_beg("+routesMap+")"):
				return nil
			case l.Words[0] != "use_backend" && l.Words[0] != "default_backend", routesMap != "" && choice.MatchString(l.Argument()):
			case strings.ContainsAny(word(haproxyconf.Words(l.Text), 1), "%$"): // HAProxy may have other variables than this process.
				return nil
			default:
				names[l.Argument()] = true
			}
		}
	}
	return names
}
