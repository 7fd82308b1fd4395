package haproxy

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
)

// A watchedBackend translates between HAProxy's checks of one backend and [guard.Checks].
type watchedBackend struct {
	checks guard.Checks
	// wanted are the servers of the file that have a check and should take traffic, by name. Lines are all of them.
	wanted map[string]*serverLine
	lines  []*serverLine
	// running are the worker's servers at the latest update, and leaving those of them that are about to lose their traffic.
	running runningServers
	leaving map[string]bool
	// removedDown are about to be disabled too, but were down then. One that has recovered is leaving, and no successor.
	removedDown map[string]bool
	// starting are the servers that have not passed a check since they joined, with their latest result.
	starting map[string]guard.Result
	// overdue is true if the last server leaves or dies before their first checks. The next decision then goes by their results from before
	// they joined, and takes a missing one for a failure.
	overdue bool
	// kept are the servers that the latest decision keeps up, whatever their checks say.
	kept map[string]bool

	up      int // how many servers take traffic
	open    int // how many of them fail their checks
	failing guard.Failing
	probes  []netip.AddrPort
}

// update takes the backend as it should run, with the complete options of its servers, and as it does.
func (w *watchedBackend) update(b *backend, lines []*serverLine, running runningServers) {
	if !slices.Equal(lines, w.lines) {
		w.setWanted(lines)
	}
	w.running = running
	clear(w.leaving)
	clear(w.removedDown)
	up, allUp := 0, len(w.failing) == 0
	for name, s := range running {
		allUp = allUp && (s.health != "down" || s.isHeld)
		isRemoved := w.wanted[name] == nil && s.hasCheck && !b.static[name] && isOurs(name)
		switch {
		case s.takesTraffic() && (isRemoved || isStandIn(name)):
			w.leaving[name] = true
		case s.takesTraffic():
			up++
		case s.isEnabled() && isRemoved:
			w.removedDown[name] = true
		}
	}
	if allUp || len(w.leaving) > 0 { // A new server is no news for the next poll, and one that leaves is no successor.
		w.up = up
	}
	maps.DeleteFunc(w.starting, func(name string, _ guard.Result) bool { return w.wanted[name] == nil })
}

func (w *watchedBackend) setWanted(lines []*serverLine) {
	w.wanted, w.lines = make(map[string]*serverLine, len(lines)), lines
	for _, line := range lines {
		if line.check && line.takesTraffic() {
			w.wanted[line.name] = line
		}
	}
}

func (w *watchedBackend) keeps(server string) bool {
	return w.kept[server] && w.wanted[server] != nil && w.checks.Policy.FailsOpen(w.checks.Backend)
}

// awaitsFirstCheck reports whether a server has joined, and has no result yet.
func (w *watchedBackend) awaitsFirstCheck() bool {
	for _, result := range w.starting {
		if result == guard.ResultNone {
			return true
		}
	}
	return false
}

// expectsSuccessor reports whether the last servers are about to leave, and another one may yet pass its first check.
func (w *watchedBackend) expectsSuccessor() bool {
	return len(w.leaving) > 0 && w.up+w.open == 0 && w.awaitsFirstCheck()
}

// decide returns the commands for the present state of the servers.
func (w *watchedBackend) decide(now time.Time, servers []checkedServer) (commands []string) {
	var all []guard.Checked
	names := make(map[netip.AddrPort]ref, len(servers))
	w.overdue = w.overdue || w.hasLostLast(servers)
	w.up = 0
	for _, s := range servers {
		if s.up && w.removedDown[s.server] {
			w.leaving[s.server] = true
		}
		if !s.enabled || w.leaving[s.server] || isStandIn(s.server) || isReserve(s.server) {
			continue
		}
		if w.passedFirstCheck(s) || w.isOnProbation(s) {
			s.up, commands = true, append(commands, setHealth(s.ref, "up"))
		}
		if s.up {
			w.up++
		}
		if c, counts := w.translate(s); counts {
			all, names[c.Addr] = append(all, c), s.ref
		}
	}
	w.overdue = false
	o := w.checks.Decide(now, all)
	keptBefore := w.kept
	w.kept = make(map[string]bool, len(o.Kept))
	for _, addr := range o.Kept {
		w.kept[names[addr].server] = true
	}
	for _, addr := range o.Up {
		commands = append(commands, setHealth(names[addr], "up"))
	}
	for _, addr := range o.Down {
		commands = append(commands, setHealth(names[addr], "down"))
	}
	w.open, w.failing, w.probes = o.Open, w.checks.Failing(), append(w.probes, o.Probes...)
	return append(commands, w.keepLeaving(servers, keptBefore)...)
}

// hasLostLast reports whether the last server has gone down since the latest decision, in a backend that then fails open.
func (w *watchedBackend) hasLostLast(servers []checkedServer) bool {
	failsOpen := w.checks.Policy.FailsOpen(w.checks.Backend) && !w.checks.Backend.Fallback
	serves := func(s checkedServer) bool { return s.enabled && s.up }
	return failsOpen && w.up+len(w.leaving) > 0 && !slices.ContainsFunc(servers, serves)
}

// keepLeaving continues the overrides of the last servers while they wait for a successor, and returns the commands for that.
func (w *watchedBackend) keepLeaving(servers []checkedServer, keptBefore map[string]bool) (commands []string) {
	if !w.expectsSuccessor() {
		return nil
	}
	for _, s := range servers {
		if s.enabled && w.leaving[s.server] && keptBefore[s.server] {
			w.kept[s.server] = true
			commands = append(commands, setHealth(s.ref, "up"))
		}
	}
	return commands
}

// passedFirstCheck follows a starting server, and reports whether it has just passed its very first check. It needs no second one.
func (w *watchedBackend) passedFirstCheck(s checkedServer) bool {
	before, starting := w.starting[s.server]
	switch {
	case !starting:
	case s.result() == guard.ResultPassed && (s.up || before == guard.ResultNone && (s.health > 0 || w.overdue)):
		delete(w.starting, s.server)
		return !s.up
	case s.result() == guard.ResultFailed || w.overdue:
		w.starting[s.server] = guard.ResultFailed
	}
	return false
}

// isOnProbation reports whether one failed check would take out a server that has passed its first one. HAProxy 3.4 keeps those of a file
// so until they have passed "rise" checks. That leaves no time to fail open.
func (w *watchedBackend) isOnProbation(s checkedServer) bool {
	line := w.wanted[s.server]
	return line != nil && s.up && s.result() == guard.ResultPassed && s.health < line.rise && w.checks.Policy.FailsOpen(w.checks.Backend)
}

// translate returns a server as the guard sees it. One of the operator's counts only while it is up, and is never overridden. Neither is
// one that its agent-check or disable-on-404 has taken out.
func (w *watchedBackend) translate(s checkedServer) (c guard.Checked, counts bool) {
	line := w.wanted[s.server]
	if line == nil {
		got := w.running[s.server]
		return guard.Checked{Up: true, Result: guard.ResultPassed, Backup: got != nil && got.backup}, s.up
	}
	c = guard.Checked{Addr: line.addr, Backup: line.backup, Result: s.result(), Up: s.up, Left: max(1, s.health-line.rise+1), Fall: line.fall}
	if first, starting := w.starting[s.server]; starting { // HAProxy may still show a result from before the server joined.
		c.Starting, c.Result = true, first
	}
	c.Unreachable = s.status == statusL4Timeout || s.status == statusL4Refused
	c.TimedOut = s.status == statusL4Timeout || s.status == statusL7Timeout
	return c, s.up || s.health < line.rise
}

// Values of srv_op_state and srv_check_status in show servers state. The status stays while the next check runs.
const (
	opStarting = 1
	opRunning  = 2

	statusChecked       = 3 // Greater ones are results.
	statusL4OK          = 6
	statusL4Timeout     = 7
	statusL4Refused     = 8
	statusL6OK          = 9
	statusL7Timeout     = 12
	statusL7Response    = 13
	statusL7OK          = 15
	statusL7Status      = 17
	statusExternalError = 18 // The first of those of an external check.
	statusExternalOK    = 20
)

// A checkedServer is a server with the state of its check.
type checkedServer struct {
	ref
	enabled bool // neither in maintenance nor draining
	up      bool
	status  int
	// health is HAProxy's counter: below rise for a server that is down or was just loaded, and rise+fall-1 at most.
	health int
}

// parseChecks returns the servers by backend.
func parseChecks(reply string) (map[string][]checkedServer, error) {
	backends := map[string][]checkedServer{}
	columns := []string{"be_name", "srv_name", "srv_op_state", "srv_admin_state", "srv_uweight", "srv_check_status", "srv_check_health"}
	return backends, table{haproxyapi.CmdState, ' ', columns}.read(strings.TrimPrefix(reply, "1\n"), func(r *record) {
		op := r.number("srv_op_state")
		s := checkedServer{
			ref: ref{r.text("be_name"), r.text("srv_name")}, up: op == opStarting || op == opRunning,
			enabled: r.number("srv_admin_state")&(anyMaint|anyDrain) == 0 && r.number("srv_uweight") > 0,
			status:  r.number("srv_check_status"), health: r.number("srv_check_health"),
		}
		backends[s.backend] = append(backends[s.backend], s)
	})
}

func (s checkedServer) result() guard.Result {
	switch {
	case s.status <= statusChecked:
		return guard.ResultNone
	case s.status == statusL4OK, s.status == statusL6OK, s.status == statusL7OK, s.status == statusExternalOK:
		return guard.ResultPassed
	}
	return guard.ResultFailed
}

// fewBackends are read by name. If more are needed, and most of all, one command reads all servers of HAProxy.
const fewBackends = 5

// checkQueries returns the commands that read at least these of total backends.
func checkQueries(names []string, total int) (commands []string) {
	if len(names) > max(fewBackends, total/2) {
		return []string{haproxyapi.CmdState}
	}
	for _, name := range names {
		if haproxyapi.CheckCommand(name) == nil { // A template may have named it.
			commands = append(commands, haproxyapi.CmdState+" "+name)
		}
	}
	return commands
}

// parseBackends reads the replies to [checkQueries]. A backend that cannot be read is missing: HAProxy may not have it yet.
func parseBackends(replies string) map[string][]checkedServer {
	all := map[string][]checkedServer{}
	for reply := range strings.SplitAfterSeq(replies, "\n\n") {
		if backends, err := parseChecks(reply); err == nil {
			maps.Copy(all, backends)
		}
	}
	return all
}
