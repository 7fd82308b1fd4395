package haproxy

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"rollcall/lbsync/guard"
)

// A kind of change. Changes are made in the order of their kinds: servers that take traffic are added before others are
// removed, so that the pool never gets too small.
type kind int

const (
	kindAdd     kind = iota // a server that is not there
	kindEnable              // out of maintenance or drain
	kindReplace             // other options: delete and add again
	kindUpdate              // weight, limits, checks
	kindDisable             // into maintenance, as the file says
	kindRemove              // into maintenance; it is deleted later
	kindDelete              // delete what is in maintenance
)

// A command is the text of one command and the reply that means success.
type command struct {
	text  string
	reply expectation
	// absent must not be in the reply; empty expects the reply above.
	absent string
	// unlessPassed is true for a command that is only sent for a server that has not passed its check, ifPassed for one that has.
	unlessPassed, ifPassed bool
}

// worked tells whether a reply means success.
func (c command) worked(reply string) bool {
	if c.absent != "" {
		return !strings.Contains(reply, c.absent)
	}
	return c.reply.matches(reply)
}

// A change has the commands for one server. They are sent in order, until one is refused.
type change struct {
	ref
	kind     kind
	commands []command
	// undo is sent if a command after the first is refused; empty for none.
	undo string
	// options are those that the server has afterwards, only for kindAdd and kindReplace; weight and maxConn are what it is given.
	options         string
	weight, maxConn int
	// joins is a server that begins to take traffic, and has to pass its check first; nil for other changes.
	joins *serverLine
	// result is what is known of the server's check.
	result guard.Result
}

// withdraws reports whether the server gets no requests after the change.
func (c change) withdraws() bool {
	return c.kind >= kindDisable || c.kind == kindUpdate && c.weight == 0
}

// A plan has the changes that bring a worker to the state of a file.
type plan struct {
	changes []change
	// reload says why a reload is needed for the rest.
	reload []string
	// emptied are the backends in which all servers that take traffic now are to leave, and others follow.
	emptied []string
}

// empties tells whether a change takes a server out of a backend that it may leave without any.
func (p plan) empties(c change) bool {
	return c.withdraws() && slices.Contains(p.emptied, c.backend)
}

// required returns the changes that must have worked after the plan was carried out. The deletion of a disabled server
// need not: HAProxy refuses it while connections last, and nobody waits for it.
func (p plan) required() []change {
	return slices.DeleteFunc(slices.Clone(p.changes), func(c change) bool { return c.kind == kindDelete })
}

// commands returns the texts of all commands, in their order.
func (p plan) commands() []string {
	var texts []string
	for _, c := range p.changes {
		for _, cmd := range c.commands {
			if !cmd.unlessPassed {
				texts = append(texts, cmd.text)
			}
		}
	}
	return texts
}

// newPlan compares a worker with a file. Backends named in services belong to lbsync alone, so that unknown servers are
// removed from them.
func newPlan(want *parsedFile, worker *runningWorker, cache *workerCache, services []string) plan {
	p := planner{worker: worker, cache: cache, sameStructure: want.generation == worker.generation}
	if !p.sameStructure {
		p.reload = append(p.reload, structureDiffers(want.generation, worker.generation))
		p.unloaded = unloadedHosts(want, worker)
		p.loadedSettings = sync.OnceValue(func() map[string][]string { return backendSettings(cache.structure) })
		p.wantedSettings = sync.OnceValue(func() map[string][]string { return backendSettings(want.structure) })
	}
	for _, b := range want.backends {
		p.backend(b, len(b.servers) > 0 || slices.Contains(services, b.name))
	}
	slices.SortStableFunc(p.changes, func(a, b change) int { return cmp.Compare(a.kind, b.kind) })
	return p.plan
}

func structureDiffers(want, got string) string {
	if got == "" {
		return "HAProxy runs a configuration without a generation"
	}
	return fmt.Sprintf("HAProxy runs generation %s, but the file has %s", got, want)
}

// A planner makes a plan.
type planner struct {
	plan
	worker *runningWorker
	cache  *workerCache
	// sameStructure is true if the worker has the file's structure. Otherwise a reload follows anyway, and servers with
	// other options are left to it.
	sameStructure bool
	// For another structure, these have the results of [unloadedHosts] and [backendSettings].
	unloaded                       map[netip.AddrPort]bool
	loadedSettings, wantedSettings func() map[string][]string
	// lacksSuccessor is true if a server that should take traffic in the backend at hand is left to a reload.
	lacksSuccessor bool
	// takenIDs is for idsOf.
	takenIDs map[int]bool
	// dynamicCookie tells that the servers of the backend at hand get their cookies from HAProxy.
	dynamicCookie bool
}

// backend compares one section. If it is owned, all its servers are lbsync's.
func (p *planner) backend(b *backend, owned bool) {
	servers, ok := p.worker.backends[b.name]
	if !ok {
		if p.sameStructure {
			p.reload = append(p.reload, "HAProxy has no backend "+b.name)
		}
		return
	}
	p.takenIDs, p.dynamicCookie = nil, b.dynamicCookie
	p.lacksSuccessor = false
	start := len(p.changes)
	found := 0
	for _, want := range p.cache.complete(b) {
		got := servers[want.name]
		if got == nil {
			p.add(ref{b.name, want.name}, want)
			continue
		}
		found++
		stops := got.takesTraffic() && !want.takesTraffic() // It stands in while others are replaced; the next plan replaces it.
		if reason := p.replaceReason(want, got); reason != "" && !stops {
			p.replace(want, got, reason)
		} else {
			p.update(want, got)
		}
	}
	var unwanted []string
	for name := range servers.without(b.servers, found) {
		if !b.static[name] && (isOursOrTemporary(name) || owned && !b.hasTemplate) {
			unwanted = append(unwanted, name)
		}
	}
	slices.Sort(unwanted)
	for _, name := range unwanted {
		p.remove(servers[name])
	}
	if !b.continues(servers) {
		p.changes = append(p.changes[:start], p.keepLast(b, p.changes[start:])...)
		p.changes = append(p.changes[:start], p.holdFirst(b, p.changes[start:])...)
	} else if slices.ContainsFunc(unwanted, func(name string) bool { return isStandIn(name) && !servers[name].maint }) {
		p.emptied = append(p.emptied, b.name) // The others may be about to fail their first checks.
	}
}

// add plans to add a server, or a reload if the worker is known to refuse that.
func (p *planner) add(at ref, want *serverLine) {
	if line := p.cache.traits[at.backend].unsafe; line != "" {
		p.cache.addRefusal(at.backend, line+" is not known to be safe with add server")
	}
	if reason := p.cache.refusals[at.backend]; reason != "" {
		p.leaveToReload(want, reason)
		return
	}
	p.changes = append(p.changes, change{
		ref: at, kind: kindAdd, commands: p.addCommands(at, want), options: want.options, weight: want.weight, maxConn: want.maxConn, joins: want.ifChecked(),
	})
}

// leaveToReload records that commands cannot bring a server.
func (p *planner) leaveToReload(want *serverLine, reason string) {
	p.reload = append(p.reload, reason)
	p.lacksSuccessor = p.lacksSuccessor || want.takesTraffic()
}

// idsOf returns the ids in use in the present backend.
func (p *planner) idsOf(backend string) map[int]bool {
	if p.takenIDs == nil {
		p.takenIDs = p.worker.backends[backend].ids()
	}
	return p.takenIDs
}

func (p *planner) addCommands(at ref, want *serverLine) []command {
	id, taken := want.id, p.idsOf(at.backend)
	if id == 0 || taken[id] {
		id = freeID(want.addr, taken)
	}
	taken[id] = true
	commands := []command{{text: addServerCommand(at, id, want), reply: replyRegistered}}
	if want.check {
		commands = append(commands, silent(fmt.Sprintf("enable health %s", at)))
	}
	if want.agent && want.takesTraffic() {
		// Until the agent answers, a server of the file is up, and one that is added is down in HAProxy 2.6 to 3.2.
		commands = append(commands, silent(fmt.Sprintf("enable agent %s", at)), silent(fmt.Sprintf("set server %s agent up", at)))
	}
	if p.dynamicCookie { // HAProxy makes cookies for all servers that are there at this command, and for none that come later.
		commands = append(commands, silent("enable dynamic-cookie backend "+at.backend))
	}
	if !want.disabled { // A new server begins in maintenance.
		commands = append(commands, leaveMaintenance(at, want)...)
	}
	return commands
}

// silent is a command that HAProxy answers with an empty line.
func silent(text string) command { return command{text: text, reply: replyEmpty} }

// ifChecked returns the server if it has to pass a check to get its traffic, else nil.
func (s *serverLine) ifChecked() *serverLine {
	if !s.check || s.disabled {
		return nil
	}
	return s
}

// leaveMaintenance returns the commands for that. HAProxy takes such a server for healthy; in drain it gets no requests while that is changed.
func leaveMaintenance(at ref, want *serverLine) []command {
	ready := silent(setState(at, "ready"))
	if !want.check {
		return []command{ready}
	}
	return []command{{text: setState(at, "drain"), reply: replyEmpty, unlessPassed: true}, healthDown(at), ready, healthUp(at)}
}

// healthUp also has HAProxy wait for "fall" failed checks before it takes a new server out. Otherwise, one is enough.
func healthUp(at ref) command {
	return command{text: setHealth(at, "up"), reply: replyEmpty, ifPassed: true}
}

func healthDown(at ref) command {
	return command{text: setHealth(at, "down"), reply: replyEmpty, unlessPassed: true}
}

func setHealth(at ref, health string) string {
	return fmt.Sprintf("set server %s health %s", at, health)
}

func setState(at ref, state string) string { return fmt.Sprintf("set server %s state %s", at, state) }

// replaceReason says which property of a running server no command can change; empty if commands can make it match the
// line.
func (p *planner) replaceReason(want *serverLine, got *runningServer) string {
	options, cache := p.cache.options[got.ref]
	switch {
	case want.addr != got.addr:
		return "address"
	case want.backup != got.backup:
		return "backup"
	case want.check != got.hasCheck:
		return "check"
	case cache && options != want.options:
		return "options"
	case want.agent && want.takesTraffic() && got.initialWeight == 0:
		return "initial weight" // The agent's percentages are parts of it.
	default:
		return ""
	}
}

// replace plans to delete a server and add it again, if no request uses it or waits to try it again. The server gets no requests for a
// millisecond, or for up to [idleCloseTime], so another one must take them.
func (p *planner) replace(want *serverLine, got *runningServer, what string) {
	reason := fmt.Sprintf("server %s: %s changed", got.ref, what)
	if !p.sameStructure && !p.keepsOptions(want, got) {
		p.leaveToReload(want, reason)
		return
	}
	hasAlternative := p.worker.backends[got.backend].anyTakesTraffic(got)
	if got.sessions > 0 || got.takesTraffic() && !hasAlternative || !p.cache.takesServers(got.backend) || mayBeRefused(want, what) {
		p.leaveToReload(want, reason)
		return
	}
	delete(p.idsOf(got.backend), got.id)
	var commands []command
	if !got.maint {
		commands = disable(got)
	}
	commands = append(commands, command{text: cmdSessions, absent: " srv=" + got.server + " "}, deletion(got.ref))
	commands = append(commands, p.addCommands(got.ref, want)...)
	c := change{ref: got.ref, kind: kindReplace, commands: commands, options: want.options, weight: want.weight, maxConn: want.maxConn, result: guard.ResultPassed}
	if !got.takesTraffic() {
		c.joins, c.result = want.ifChecked(), guard.ResultNone
	}
	if !got.maint {
		c.undo = setState(got.ref, "ready")
	}
	p.changes = append(p.changes, c)
}

// mayBeRefused tells whether some versions of HAProxy take a server only from the file, or whether HAProxy may not have loaded its new
// authorities. It must not be deleted before that is clear.
func mayBeRefused(s *serverLine, changed string) bool {
	options := strings.Fields(s.options)
	return slices.Contains(options, "cookie") || slices.Contains(options, "redir") || changed == "options" && slices.Contains(options, "ca-file")
}

// anyTakesTraffic reports whether one of the servers does, apart from the given one, which may be nil.
func (servers runningServers) anyTakesTraffic(except *runningServer) bool {
	for _, s := range servers {
		if s != except && s.takesTraffic() {
			return true
		}
	}
	return false
}

func (s *runningServer) takesTraffic() bool { return s.isEnabled() && s.health != "down" }

// isEnabled reports whether the server takes traffic whenever it is up.
func (s *runningServer) isEnabled() bool { return s != nil && !s.maint && !s.drain && s.weight > 0 }

// update plans the changes that commands can make to a running server. A server drains by weight 0, as in the file,
// which survives a restart. The state drain, set by hand, is undone.
func (p *planner) update(want *serverLine, got *runningServer) {
	c := change{ref: got.ref, kind: kindUpdate, weight: want.weight, maxConn: want.maxConn}
	if got.agentEnabled && !want.takesTraffic() {
		c.addCommand("disable agent %s", got.ref) // Its word would undo what follows.
	}
	// Then the difference is the agent's.
	byAgent := got.agentEnabled && want.takesTraffic() && p.cache.weights[got.ref] == want.weight
	if got.hasCheck && !got.checkEnabled {
		c.addCommand("enable health %s", got.ref)
	}
	if want.check && want.takesTraffic() && !byAgent && !got.maint && (got.drain || got.weight == 0) {
		c.joins, c.commands = want, append(c.commands, healthDown(got.ref), healthUp(got.ref))
	}
	if want.weight != got.weight && !byAgent {
		c.addCommand("set server %s weight %d", got.ref, want.weight)
	}
	if p.needsLimit(want, got) {
		c.addCommand("set maxconn server %s %d", got.ref, want.maxConn)
	}
	switch {
	case want.disabled && !got.maint:
		c.kind = kindDisable
		c.addCommand("set server %s state %s", got.ref, "maint")
	case !want.disabled && !byAgent && got.maint:
		c.kind, c.joins, c.commands = kindEnable, want.ifChecked(), append(c.commands, leaveMaintenance(got.ref, want)...)
	case !want.disabled && !byAgent && got.drain:
		c.kind = kindEnable
		c.addCommand("set server %s state %s", got.ref, "ready")
	case want.weight > 0 && got.weight == 0 && !byAgent:
		c.kind = kindEnable
	}
	if want.agent && want.takesTraffic() && !got.agentEnabled {
		c.addCommand("enable agent %s", got.ref)
	}
	if len(c.commands) > 0 {
		p.changes = append(p.changes, c)
	}
}

// needsLimit reports whether a server's connection limit has to be set. An agent's limit stays until the file has a new one.
func (p *planner) needsLimit(want *serverLine, got *runningServer) bool {
	current := got.maxConn
	if given, known := p.cache.limits[got.ref]; known && got.agentEnabled {
		current = given
	}
	return want.maxConn != current && want.maxConn != unknownMaxConn
}

func (c *change) addCommand(format string, args ...any) {
	c.commands = append(c.commands, silent(fmt.Sprintf(format, args...)))
}

// remove plans to disable a server at once. A later plan deletes it, when no request can come back to it.
func (p *planner) remove(got *runningServer) {
	c := change{ref: got.ref, kind: kindRemove}
	switch {
	case got.isHeld:
		return
	case !got.maint || got.agentEnabled:
		c.commands = disable(got)
	case p.cache.isUnused(got.ref) && p.cache.traits[got.backend].unsafe == "":
		c.kind, c.commands = kindDelete, []command{deletion(got.ref)}
	default:
		return
	}
	p.changes = append(p.changes, c)
}

// disable returns the commands that put a server into maintenance. Its agent could end that.
func disable(s *runningServer) (commands []command) {
	if s.agentEnabled {
		commands = append(commands, silent("disable agent "+s.String()))
	}
	return append(commands, silent(setState(s.ref, "maint")))
}

func deletion(at ref) command { return command{text: "del server " + at.String(), reply: replyDeleted} }

// reasons joins the reasons for a reload without duplicates, and shortens long lists for the log.
func reasons(all []string) string {
	const limit = 3
	kept := unique(all)
	if more := len(kept) - limit; more > 0 {
		kept = append(kept[:limit], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(kept, "; ")
}
