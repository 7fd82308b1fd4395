package main

// guardMutants break the rule for health checks.
var guardMutants = []mutant{
	{"guard: the only working host expires", "lbsync/guard/massexpiry.go", "return g.works(h) && ", "return false && "},
	{"guard: TCP fails open by default", "lbsync/guard/rule.go",
		"p.FailOpen == FailOpenDefault && !p.TCP && !b.Strict",
		"p.FailOpen == FailOpenDefault && !b.Strict"},
	{"guard: checks are overruled although a backup passes", "lbsync/guard/rule.go",
		"return t.backups == 0 && !b.Fallback",
		"return !b.Fallback"},
	{"guard: checks are overruled although there is a sorry page", "lbsync/guard/rule.go",
		"return t.backups == 0 && !b.Fallback",
		"return t.backups == 0"},
	{"guard: one host more than the share may be out", "lbsync/guard/rule.go",
		"(t.out > budget ||",
		"(t.out > budget+1 ||"},
	{"guard: busy hosts get no requests when failing open", "lbsync/guard/rule.go", "bestKnown := AnswerTimeout", "bestKnown := AnswerError"},
	{"guard: hosts are presumed dead beyond the loss limit", "lbsync/guard/dead.go",
		"n+g.unlisted()+g.loss.expired(now) <= g.loss.budget(now)",
		"n <= g.loss.budget(now)"},
	{"guard: a host with timely heartbeats is presumed dead", "lbsync/guard/dead.go",
		"if missedIn > 0 {",
		"if missedIn > 0 && age < heartbeatSlack {"},
	{"guard: a host is presumed dead although no other passes", "lbsync/guard/dead.go",
		" && !g.count().nonePasses()",
		""},
}

var guardTests = [][]string{{"./lbsync/guard", "-count=1", "-failfast", "-rapid.nofailfile"}}

// planMutants break the commands for HAProxy.
var planMutants = []mutant{
	{"plan: servers are removed before others are added", "lbsync/haproxy/plan.go",
		"return cmp.Compare(a.kind, b.kind)",
		"return cmp.Compare(b.kind, a.kind)"},
	{"plan: the operator's servers are removed", "lbsync/haproxy/plan.go",
		"if !b.static[name] && (isOursOrTemporary(",
		"if (isOursOrTemporary("},
	{"plan: a server with requests is replaced", "lbsync/haproxy/plan.go",
		"if got.sessions > 0 || got.takesTraffic() && !hasAlternative",
		"if got.takesTraffic() && !hasAlternative"},
	{"plan: the last host leaves before a reload brings the next", "lbsync/haproxy/lastservers.go", "case p.lacksSuccessor, ", "case "},
	{"plan: the last host leaves before a new check", "lbsync/haproxy/lastservers.go", "p.changesSettings(b.name)", "false"},
	{"plan: the last host waits for any reload", "lbsync/haproxy/lastservers.go", "p.changesSettings(b.name)", "!p.sameStructure"},
	{"plan: the last host of a renamed service leaves", "lbsync/haproxy/lastservers.go", "c.kind == kindRemove", "false"},
	{"plan: the last host leaves after a refusal", "lbsync/haproxy/lastservers.go", "[r.backend] = true", "[r.backend] = false"},
	{"round: it continues at another worker", "lbsync/internal/haproxyapi/detectreload.go", "pid != r.PID || ", ""},
	{"round: one with a replaced worker counts", "lbsync/internal/haproxyapi/detectreload.go", "!r.isLastWorker(ctx)", "false"},
	{"round: the operator's stats timeout cuts it", "lbsync/internal/haproxyapi/connection.go", "{cmdPrompt, cmdIdleTimeout}", "{cmdPrompt}"},
	{"plan: a new server is not checked", "lbsync/haproxy/plan.go",
		"\t\tcommands = append(commands, silent(fmt.Sprintf(\"enable health %s\", at)))\n\t}\n\tif want.agent",
		"\t}\n\tif want.agent"},
}

var planTests = [][]string{
	{"./lbsync/haproxy", "-count=1", "-failfast", "-run", "Plan|EachBackend|StrictStats", "-rapid.nofailfile"},
	{"./lbsync/internal/haproxyapi", "-count=1", "-run", "IdleTimeout"},
}

// waitMutants break what is said of a host.
var waitMutants = []mutant{
	{"waits: silent members are overlooked", "internal/model/hoststate/roster.go",
		"if e.serves[",
		"if false && e.serves["},
	{"waits: the report of an earlier drain counts", "internal/model/hoststate/goal.go",
		`(h.Mark == "" || b.confirmed[h.Mark]`,
		`(true || b.confirmed[h.Mark]`},
	{"waits: open requests do not count", "internal/model/hoststate/balancer.go",
		"if line.Sessions == 0 {",
		"if true {"},
	{"waits: any mark proves a report's age", "internal/fleet/wait/hostevidence.go", "slices.Contains(w.ownMarks, s.Mark.ID)", "true"},
	{"waits: no question is asked", "internal/fleet/wait/hostevidence.go",
		"(q.refused || !w.needsQuestion(s))",
		"(true || !w.needsQuestion(s))"},
	{"waits: another key frees the address of a drained host", "internal/fleet/wait/host.go",
		" || w.willStop {",
		" {"},
	{"waits: the last machine is called gone", "internal/ops/machines/machines.go",
		"err = waiter.Wait(ctx, max(left()-",
		"err = waiter.WaitOrLast(ctx, max(left()-"},
	{"waits: a question is answered from the previous listing", "lbsync/follow/reconcile.go",
		"questions := s.listedAfter",
		"questions := s.drains.open(s.conf.Prefix)"},
	{"waits: a change is confirmed before nginx has loaded it", "lbsync/internal/live/hosts.go",
		"\th.IncompleteReason, h.Stale = seen.IncompleteReason, false\n",
		"\th.IncompleteReason, h.Stale = seen.IncompleteReason, false\n\th.Confirm(goal.Snapshots)\n"},
	{"waits: a question is answered from some backends", "lbsync/internal/live/balancer.go",
		"if b.hosts.isAsked(i, goal.Snapshots[i]) {",
		"if false {"},
}

var waitTests = [][]string{
	{"./internal/model/hoststate", "./internal/fleet/wait", "./lbsync/internal/live", "-count=1", "-failfast"},
	{"./internal/ops/machines", "-count=1", "-failfast"},
	{"./lbsync", "-count=1", "-failfast", "-run", "Confirm"},
}

// initMutants break what `lbsync init` proposes for HAProxy.
var initMutants = []mutant{
	{"init: a backend inherits from the last defaults", "lbsync/setup/backend.go", "	s.From = m.defaults.from(old)\n", ""},
	{"init: a listen section keeps its error page to itself", "lbsync/setup/listen.go", "side == backSide || side == bothSides || ", "side == backSide || subjectOf(line) == \"mode\" || "},
	{"init: a listen section's rules run twice", "lbsync/setup/listen.go", "side == backSide || side == bothSides || ", "side == backSide || side == bothSides || side == ruleSide || "},
	{"init: default-server gives no weight", "lbsync/setup/servers.go", "lastOfEach(slices.Concat(defaults, optionsOf(line)))", "lastOfEach(slices.Concat(defaults[:0], optionsOf(line)))"},
	{"init: a line that stays keeps its weight", "lbsync/setup/service.go", "if weight == old.weight() {", "if weight > 0 {"},
	{"init: backups become entries in any order", "lbsync/setup/servers.go", "backups > 1 &&", "backups > 9 &&"},
	{"init: lbsync adds its health check", "lbsync/haproxy/serveroptions.go",
		"	if b.Verbatim {\n		return \"\"\n	}\n", ""},
}

var initTests = [][]string{{"./lbsync/setup", "-count=1", "-failfast", "-run", "TestSameAnswers"}}

// churnMutants break the batching of nginx's reloads.
var churnMutants = []mutant{
	{"failover: a reload lacks the new host", "lbsync/loop.go", "case l.reloadMissesFailover(ctx):", "case false:"},
	{"failover: the outdated file is installed", "lbsync/loop.go", "if l.reloadMissesFailover(ctx) {", "if false {"},
	{"failover: flapping prevents a reload", "lbsync/loop.go", "l.schedule.isRebuilt = true", ""},
	{"failover: only the first is noticed", "lbsync/loop.go", "l.schedule.isRebuilt = false", ""},
	{"failover: a held host counts", "lbsync/internal/live/failover.go", " && snap.Standing.Registrations[s.Addr] == 0", ""},
	{"failover: it waits for the gap", "lbsync/internal/live/balancer.go", "if isFailover(b.applied, b.goal) {", "if false {"},
	{"failover: it waits for quiet", "lbsync/loop.go", " && l.wanted.missesFailover() {", " && false {"},
	{"failover: the reloads of a minute are used up", "lbsync/internal/live/failover.go", "case n < 2:", "case true:"},
	{"churn: a dead host waits", "lbsync/internal/live/churn.go",
		"if b.urgent || h.isAsked(i, goal.Snapshots[i]) {",
		"if h.isAsked(i, goal.Snapshots[i]) {"},
	{"churn: a deploy waits", "lbsync/internal/live/churn.go",
		"if b.urgent || h.isAsked(i, goal.Snapshots[i]) {",
		"if b.urgent {"},
	{"churn: hosts that fail their probes wait", "lbsync/internal/live/churn.go",
		"return group.Wait() == nil",
		"return group.Wait() == nil || true"},
	{"churn: a single change waits", "lbsync/internal/live/churn.go",
		"return all, changes > 1",
		"return all, changes > 0"},
	{"churn: old workers are not polled while a reload is pending", "lbsync/internal/live/hosts.go",
		"h.AssumeWith(applied.Pools, *seen.OldTraffic)",
		"_ = seen"},
}

var churnTests = [][]string{{"./lbsync", "-count=1", "-failfast", "-run", "Churn|SingleChanges|PendingReload|TestFailover"}}

// includeMutants break the proof that nginx does not include lbsync's file.
var includeMutants = []mutant{
	{"include: an nginx without it confirms a drain", "lbsync/nginx/live.go", "&& loaded.lacksOwn", "&& false"},
	{"include: one in a container is missed", "lbsync/nginx/operator.go", `proc+"/root"+path`, "path"},
}

var includeTests = [][]string{{"./lbsync/nginx", "-run", "IsIncluded"}}

// restartMutants break what outlasts a restart of lbsync, or a reload of HAProxy.
var restartMutants = []mutant{
	{"restart: a service that still runs loses its member", "lbsync/internal/live/hosts.go", "len(removed) > 0", "len(removed) < 0"},
	{"restart: backends without a record vanish", "internal/lbsyncd/presumed.go", "if at < 0 {", "if at < 99 {"},
	{"restart: a rollback goes behind the running file", "lbsync/loop.go", "l.file.acceptInherited(ctx)", "_ = ctx"},
	{"restart: a file that was never loaded counts as good", "lbsync/targetfile.go", ` || plan.ReloadReason != ""`, ""},
	{"reload: a cut connection to the master fails it", "lbsync/internal/haproxyapi/master.go", "errors.Is(err, fs.ErrPermission)",
		"err != fs.ErrClosed"},
	{"worker: one that has exited blocks the master", "lbsync/internal/haproxyapi/master.go", "append(commands[1:], cmdQuit)...",
		"commands[1:]..."},
	{"worker: the previous one judges a reload", "lbsync/internal/haproxyapi/round.go", " && !c.isHandingOver(r.PID)", ""},
	{"worker: a container's master counts as one", "lbsync/haproxy/stopped.go", " && !procs.IsNested(pid)", ""},
	{"worker: a container's starter counts as one", "lbsync/haproxy/stopped.go", " && worker.Handled&pauseSignal != 0", ""},
	{"removal: a file without hosts is loaded", "internal/lbsyncd/removal.go", "len(removed) == 0", "len(removed) >= 0"},
	{"removal: a renamed service waits", "internal/lbsyncd/removal.go", "err != nil || s.findsHosts(ctx, removal)", "err != nil"},
	{"removal: the first host loads nothing", "internal/lbsyncd/load.go", " && !s.isRemovalDue(ctx)", ""},
	{"restart: a revoked host is held", "internal/security/enroll/revoked.go", "a.drainRevoked(ctx, entry), ", ""},
	{"reload: a state file changes lbsync's servers", "lbsync/haproxy/statefiles.go", `inherited == "" ||`, `inherited != "" ||`},
	{"restart: outdated pools replace the file", "lbsync/target.go", "= t.file.isAheadOf(saved, enabled)", "= false"},
	{"restart: a host that has left comes back", "lbsync/target.go", "drainWithdrawn(saved, enabled)", ""},
	{"restart: a host that has joined is removed", "lbsync/outdated.go", "enabled[name]...", "enabled[name][:0]..."},
	{"restart: an agent's drain lasts", "lbsync/haproxy/sync.go", " || s.agentEnabled", ""},
}

var restartTests = [][]string{
	{"./lbsync", "./lbsync/haproxy", "-run", "^TestRollback|^TestReloadWaits|ExitedWorker|^TestWorkerID|^TestOnlyService"},
	{"./lbsync/haproxy", "-run", "^TestRoundSkipsThePreviousWorker$|^TestRestartKeepsUnsaved|^TestAgentsDrain"},
	{"./internal/lbsyncd", "-count=1", "-failfast", "-run", "^TestRestart|^TestRevoked|ServerStates|Removal"},
}
