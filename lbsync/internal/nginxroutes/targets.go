package nginxroutes

import (
	"regexp"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
)

// hostOfTarget matches the argument of a directive such as proxy_pass. Its group is the host, which ends where a port or a path begins.
var hostOfTarget = regexp.MustCompile(`^(?:(?:\w+|\$scheme)://)?(.*?)(?:$|[:/]|\$\{?(?:request_uri|uri)\b)`)

// Targets returns the upstreams and hosts to which the operator's own directives pass requests, in lower case. It returns nil if they may
// pass them to any.
func Targets(c *nginxconf.Config) map[string]bool {
	if c.Unread || c.LacksDirectory {
		return nil
	}
	targets := map[string]bool{}
	for _, d := range c.Main.All() {
		var target string
		switch {
		case strings.HasSuffix(d.Name(), "_pass"):
			target = arg(d, 1)
		case d.Name() == "set" && arg(d, 1) == variable:
			target = arg(d, 2)
		default:
			continue
		}
		host := hostOfTarget.FindStringSubmatch(strings.ReplaceAll(target, "\n", ""))[1]
		switch {
		case host == variable || host == "${"+variable[1:]+"}":
		case host == "" && strings.Contains(target, "$"), strings.Contains(host, "$"):
			return nil
		default:
			targets[strings.ToLower(host)] = true
		}
	}
	return targets
}
