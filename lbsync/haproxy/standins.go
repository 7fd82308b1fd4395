package haproxy

import (
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/model/setting"
)

// A new worker checks its servers immediately, and one failure takes a server out, before lbsync can fail open. So where all may fail,
// the file of a reload gives each serving host a stand-in: a backup server without a check. Hosts that replace all serving ones get one
// too, because their predecessors end with the old worker. The Sync after the reload removes the stand-ins, as soon as the health keeper
// has seen the new worker.

const standInSuffix = ".standin"

func isStandIn(name string) bool {
	of, hasSuffix := strings.CutSuffix(name, standInSuffix)
	return hasSuffix && isOurs(of)
}

// isTemporary holds for stand-ins, reserves and the copies of first checks.
func isTemporary(name string) bool {
	of, isCopy := strings.CutSuffix(name, copySuffix)
	return isCopy && isOurs(of) || isStandIn(name) || isReserve(name)
}

func isOursOrTemporary(name string) bool { return isOurs(name) || isTemporary(name) }

// allowsStandIns reports whether a backend may send requests to unchecked hosts, and commands can end that.
func (d *Driver) allowsStandIns(name string) bool {
	backend := d.backends()[name]
	return d.options.Services[name].Policy().FailsOpen(backend) && !backend.Fallback && d.cache.takesServers(name)
}

// needingStandIns returns the backends with an HTTP check that fail open now, or may do so with the settings of a file.
func (d *Driver) needingStandIns(file *parsedFile) map[string]bool {
	var checked []string
	for _, b := range file.backends {
		if d.options.Services[b.name].HTTPCheck != nil && d.allowsStandIns(b.name) {
			checked = append(checked, b.name)
		}
	}
	if len(checked) == 0 || file.generation == "" {
		return nil
	}
	loaded := backendSettings(d.cache.structure)
	wanted := backendSettings(file.structure)
	needing := map[string]bool{}
	for _, name := range checked {
		needing[name] = d.health.isAtRisk(name) || !slices.Equal(loaded[name], wanted[name])
	}
	return needing
}

// standInLine takes a server with its complete options.
func (d *Driver) standInLine(b *backend, s *serverLine) string {
	line := fmt.Sprintf("    server %s%s %s weight %d maxconn %d %s backup no-check no-agent-check",
		s.name, standInSuffix, s.addr, s.weight, max(s.maxConn, 0), s.options)
	_, inheritsCookie := d.resolver.survey.frameOf(b.name, b.from).before[setting.Sticky]
	hasOwnCookie := slices.Contains(strings.Fields(s.options), "cookie")
	if (b.dynamicCookie || inheritsCookie) && !hasOwnCookie { // HAProxy warns if it generates the same one for two servers.
		line += fmt.Sprintf(" cookie standin%d", s.id)
	}
	return line + "\n"
}
