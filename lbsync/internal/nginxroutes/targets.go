package nginxroutes

import (
	"regexp"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
)

// hostOfTarget matches the argument of a directive such as proxy_pass. Its group is the host, which ends where a port or a path begins.
var hostOfTarget = regexp.MustCompile(`^(?:(?:\w+|\$scheme)://)?(.*?)(?:$|[:/]|\$\{?(?:request_uri|uri)\b)`)

func hostOf(target string) string {
	return hostOfTarget.FindStringSubmatch(strings.ReplaceAll(target, "\n", ""))[1]
}

// script matches the directives that run a program of the operator's.
var script = regexp.MustCompile(`_by_lua|^js_|^perl`)

// Targets returns the upstreams and hosts to which the operator's own directives pass requests, in lower case. It includes
// [route.AnyService] if there may be others.
func Targets(c *nginxconf.Config) map[string]bool {
	targets := map[string]bool{}
	if c.Unread || c.LacksDirectory {
		targets[route.AnyService] = true
	}
	for _, d := range c.Main.All() {
		var target string
		switch {
		case strings.HasSuffix(d.Name(), "_pass"):
			target = arg(d, 1)
		case strings.HasSuffix(d.Name(), "set") && arg(d, 1) == variable:
			target = arg(d, 2)
		case script.MatchString(d.Name()): // It may set the variable.
			target = route.AnyService
		default:
			continue
		}
		host := hostOf(target)
		switch {
		case host == variable || host == "${"+variable[1:]+"}":
		case host == "" && strings.Contains(target, "$"), strings.Contains(host, "$"):
			targets[route.AnyService] = true
		default:
			targets[strings.ToLower(host)] = true
		}
	}
	return targets
}
