package main

// pageMutants break the grouping of problems, and what the status page says.
var pageMutants = []mutant{
	{"incidents: faults of a service are always one", "internal/fleet/status/incident.go", "hasEffect[o] || o.kind == absentMachine", "true"},
	{"incidents: a dead machine is many problems", "internal/fleet/status/incident.go", " || o.kind == absentMachine", ""},
	{
		"incidents: an effect's rollback is lost", "internal/fleet/status/incident.go",
		"rollbacks += other.rollback", "continue",
	},
	{
		"incidents: a stopped host explains errors", "internal/fleet/status/service.go",
		"p.dueTo(origin{servingHosts,", "p.dueTo(origin{lostHosts,",
	},
	{"page: hosts that fail visitors are healthy", "internal/fleet/status/condition.go", " || v.failsVisitors(h)", ""},
	{"page: green without a load balancer", "internal/server/page/summary.go", "s.served == 0 || ", ""},
	{"page: marks name secret routes", "internal/server/page/marks.go", " && !p.isSecret(e.Node.Key)", ""},
	{"page: marks name secret hosts", "internal/server/page/marks.go", " || p.isSecret(registry.Key(subject))", ""},
	{"page: graphs never forget", "internal/server/page/history.go", ">= historySpan", ">= 99*historySpan"},
	{"page: a gap is a rate of zero", "internal/server/page/graph.go", "p.isKnown || isKnown", "true || isKnown"},
	{"page: a quote in a key ends the command", "internal/server/page/problems.go", `(?:'[^']*'|\\'|[^"'\\])*`, `[^"]*`},
}

var pageTests = [][]string{{"./internal/fleet/status"}, {"-short", "./internal/server/page"}, {"./internal/server/page"}}
