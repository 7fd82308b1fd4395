package main

// evidenceMutants replace what the requests show with a guess.
var evidenceMutants = []mutant{
	{"evidence: long requests are a hang", "internal/model/traffic/hang.go", "cmp.Or(s.latest.ResponseTimeout, ", "cmp.Or("},
	{"evidence: a host without requests stops being hung", "internal/model/traffic/hang.go", "t.progress == Hung || ", ""},
	{"evidence: downloads are a hang", "internal/model/traffic/hang.go", "now.Sub(sentAt) < sendingTime", "now.Equal(sentAt.Add(-1))"},
	{"evidence: pings hide a hang", "internal/model/traffic/hang.go", "grown.Sent >= responses*downloadBytes", "grown.Sent > 0"},
	{"evidence: a pause forgives failures", "lbsync/guard/probation.go", " || p.failures+s.latest.Waiting >= doubtFailures", ""},
	{"evidence: hung hosts leave without a reserve", "lbsync/guard/siblings.go", "others.keepsHung(h)", "false"},
	{"evidence: a hung host returns beside a slow one", "lbsync/guard/siblings.go", "others.hasBusy", "false"},
	{"evidence: a host with only 404s looks best", "lbsync/guard/outliers.go", "s.rejectsLess(rejections)", "0 * rejections"},
	{"evidence: time ends a probation", "lbsync/guard/probation.go", "(p.hasEvidence || !o.IsStrict)", "true"},
	{"evidence: a stopped default service never has an outage", "internal/fleet/status/use.go", ` && countedOutage(b) == ""`, ""},
	{"evidence: a drain trusts an earlier read of an old worker", "lbsync/haproxy/oldworker.go", "w.readAt.Before(leftAt)", "false"},
}

var evidenceTests = [][]string{
	{"./internal/model/traffic", "./internal/fleet/status", "-run", "TestBusyOrHung|TestSiteWithOnlyRoutes"},
	{"./lbsync/guard", "-run", "TestHungHosts|TestComparisonWithSiblings|TestOutliersProbation|TestHealthyHosts"},
	{"./lbsync/haproxy", "-run", "TestFailedReadOfOldWorker"},
	{"./lbsync", "-run", "TestLateRequest"},
}
