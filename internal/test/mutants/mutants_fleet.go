package main

// fleetMutants break the reader and the judge behind the commands and the page.
var fleetMutants = []mutant{
	{"fleet: an outlier is a healthy host", "internal/model/hoststate/healthy.go", "passes && !b.IsOutlier(name)", "passes"},
	{"fleet: a host's own drain hides its machine's", "internal/model/hoststate/entry.go", "return mark.With(ofMachine), true",
		"return mark, true"},
	{"fleet: a replica is a healthy host", "internal/model/hoststate/healthy.go", " && v.Reason != Replica\n", "\n"},
	{"fleet: a replica takes the primary's requests", "internal/model/hoststate/healthy.go", "return v.Healthy() || v.State() == Active",
		"return v.InService() || v.State() == Active"},
	{"fleet: a refusal ends a wait before the others have answered", "internal/fleet/wait/tally.go", " && !has(Pending)", ""},
	{"fleet: a wait overlooks a load balancer that vanishes", "internal/fleet/wait/tally.go",
		"all[IdentityOf(r.Head())] = true", "all[IdentityOf(r.Head())] = false"},
	{"fleet: a placeholder is too old for settings", "internal/model/reports/member.go", "m.Ended = false",
		"m.Ended = false\nm.Settings = false"},
	{"fleet: an unreadable report is skipped", "internal/fleet/snapshot/balancers.go", `if err != nil && dir == "" {`, "if err != nil {"},
	{"fleet: a node reads only the default reports", "internal/server/node/elsewhere.go", "	return e.dirs\n", "	return nil\n"},
	{"fleet: a new host replaces no missing one", "internal/fleet/snapshot/history.go", "c.Replaced}", "false}"},
	{"fleet: a missing host that can be spared is a problem", "internal/fleet/status/hosts.go", " && j.Redundancy(j.now) <= lost", ""},
	{"fleet: lost redundancy is no problem", "internal/fleet/status/hosts.go", "j.Redundancy(j.now) <= lost", "j.Redundancy(j.now) < lost"},
	{"fleet: a retired side is an outage", "internal/fleet/status/use.go",
		"isAbandoned):\n		return unused", "isAbandoned):\n		return needed"},
	{"fleet: load balancers that are off are not missed", "internal/fleet/status/status.go", "	s.addOffBalancers()\n", ""},
	{"fleet: a scale-in loses redundancy", "internal/fleet/status/off.go", "b.hasJoined && one.Balancers == 0", "b.hasJoined"},
	{"fleet: one node is enough", "internal/fleet/status/off.go", "len(running) == 1", "len(running) == 0"},
	{"fleet: a site needs no route", "internal/fleet/status/status.go", "	s.addDeadEnd()\n", ""},
	{"fleet: the operator's own rule needs no host", "internal/fleet/status/use.go", "(!isCatchAll ||", "(false ||"},
	{"fleet: a hidden route needs no host", "internal/fleet/status/use.go", " || l.isPartial", ""},
	{"fleet: a route is well while its requests fail", "internal/fleet/status/sides.go", "case b.Traffic.FailsNow():", "case false:"},
	{
		"fleet: a route is well without a load balancer", "internal/fleet/status/routes.go",
		"case isStopped && len(l.silent) == 0:", "case false:",
	},
	{"fleet: a rollback leads to a failing service", "internal/fleet/status/sides.go", " && s.sides[name].health == OK", ""},
	{"fleet: a rollback leads to a release that has just failed", "internal/fleet/status/sides.go", " && !s.sides[name].hasFailed", ""},
	{"fleet: a hang outlasts its rollback", "internal/fleet/status/use.go", " && !b.Traffic.LeftOver", ""},
	{"fleet: undrain by name ends the drains of others", "internal/ops/drains/undrain.go", "len(hosts) > 1 && !opts.All", "false"},
	{"fleet: undrain by name leaves a key's drain", "internal/ops/drains/undrain.go", "		if isOwn {", "		if isOwn && false {"},
}

var fleetTests = [][]string{
	{"./internal/model/hoststate", "./internal/fleet/snapshot", "./internal/fleet/status", "./internal/ops", "-count=1"},
	{"./cmd/registry", "-count=1", "-run", "TestGolden|TestUnreadableReport|TestReplicaIs|TestMachineIsDown|TestUndrainBy|TestReportsElsewhere|TestPoolHas"},
}
