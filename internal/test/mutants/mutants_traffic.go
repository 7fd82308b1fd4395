package main

// trafficMutants hide a failing host, or name one that works.
var trafficMutants = []mutant{
	{"failing hosts: the metric omits an outlier", "internal/model/traffic/meter.go", " || server.isOutlier()", ""},
	{"failing hosts: a lowered weight is published late", "internal/model/traffic/publisher.go", `one.Hosts[addr].Outlier != ""`, "true"},
	{"failing hosts: retried attempts are no failures", "internal/model/traffic/server.go",
		"grown.Failed+grown.Retries",
		"grown.Failed"},
	{"failing hosts: a burst that has passed names a host", "internal/model/traffic/server.go",
		"failed > answered && exceeds(",
		"exceeds("},
	{"traffic: an outage outlasts a rollback", "internal/model/traffic/judge.go", "hadFailures && isSilent || ", ""},
	{"traffic: errors outlast a repair", "internal/model/traffic/judge.go", "s.settledAt = latest.from", "_ = latest"},
	{"traffic: each pause ends an outage", "internal/model/traffic/judge.go", "quietPauses = 4", "quietPauses = 0"},
	{"traffic: chance ends steady errors", "internal/model/traffic/judge.go", "min(degradedShare, recoveredShare*share)",
		"min(degradedShare, 1)"},
	{"traffic: an interim response stays an answer", "internal/model/traffic/server.go", "withoutOutcome, most)",
		"max(0, withoutOutcome), most)"},
	{"traffic: an interim response hides a hang", "internal/model/traffic/meter.go", "s.upgrades || !s.interim", "true"},
	{"traffic: WebSockets beside interim responses hang", "internal/model/traffic/meter.go", "s.upgrades || !s.interim", "!s.interim"},
	{"traffic: a leader's lease passes for departures", "internal/register/kubernetes/lead.go", "len(others) == 0 {", "len(others) < 0 {"},
	{"traffic: the end of an outage waits for credit", "internal/model/traffic/publisher.go", "limit += costOf(p.text) - minCost",
		"limit += 0"},
}

var trafficTests = [][]string{
	{"./internal/model/traffic", "-count=1", "-failfast"},
	{"./lbsync/haproxy", "./internal/register/kubernetes", "-count=1", "-run", "TestTrafficWithInterim|TestLeaseIsKept"},
}
