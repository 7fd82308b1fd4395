package main

// outlierMutants break the protections of outlier detection.
var outlierMutants = []mutant{
	{"outliers: more than half of the hosts stay lowered", "lbsync/guard/outliers.go",
		"len(outliers) > len(others) || ",
		""},
	{"outliers: a sticky client's errors count", "lbsync/guard/outlierhost.go",
		"s.errors.bad = counted.failed",
		"s.errors.bad = c.Failed"},
	{"outliers: balancers add to each other's queues", "lbsync/guard/strain.go",
		"if now.Sub(t.resumeAt) > queueMemory {",
		"if true {"},
	{"outliers: a lowered weight is drift", "lbsync/haproxy/sync.go",
		"d.outliers.conceal(worker)",
		""},
	{"outliers: a killed lbsync leaves a host without requests", "lbsync/haproxy/reserves.go",
		`1s rise 20"`,
		`1s rise 2000"`},
	{"outliers: a failing host passes its probation", "lbsync/guard/probation.go", "s.score() > 0 || s.isLowered()", "false"},
}

var outlierTests = [][]string{
	{"./lbsync/guard", "-run", "TestOutliers|TestBrokenHosts|TestHealthyHosts"},
	{"./lbsync/haproxy", "-run", "TestOutlier"},
}
