package main

// settingMutants break the way of a service's settings to the load balancers, and the evidence of their wait.
var settingMutants = []mutant{
	{"settings: a host is used before they are known", "lbsync/follow/follower.go",
		"return o.settings.ready(ctx)",
		"return nil"},
	{"settings: a lost key unsets one", "lbsync/follow/settings.go",
		"case cause == guard.CauseUnknown:",
		"case cause == guard.CauseRejected:"},
	{"settings: they are not saved", "lbsync/syncer.go",
		"SaveTo(s.settingsFiles())",
		"SaveTo(nil)"},
	{"settings: one is blamed for another fault", "lbsync/internal/settings/refused.go",
		"len(changes) == 0 || !passes(s.good)",
		"len(changes) == 0"},
	{"settings: the guard ignores fail-open", "lbsync/follow/reconcile.go",
		"\ts.updatePolicyLocked()\n",
		""},
	{"settings: an outdated node brings back a value", "lbsync/follow/settings.go",
		"s.mirror.ledger = o.newLedger(",
		"_ = o.newLedger("},
	{"settings: the registry overrides lbsync.yaml", "lbsync/internal/settings/overlay.go",
		`case written[name] != "":`,
		`case written[name] != "" && wanted[name] == "":`},
	{"settings: the wait takes an answer from before the change", "internal/ops/services/judge.go",
		"answered && hasSeen(answer, wanted)",
		"answered"},
}

var settingTests = [][]string{
	{"./lbsync/internal/settings", "./internal/ops/services"},
	{"-short", "-run=Setting", "./lbsync", "./lbsync/follow"},
}
