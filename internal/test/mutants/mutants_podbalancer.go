package main

// podBalancerMutants break the rules for the chart's load balancer.
var podBalancerMutants = []mutant{
	{"pod: every load balancer's token gets private keys", "internal/security/access/caller.go", "r.HTTPSKeys", "r.Role == roleBalancer"},
	{"pod: a registry that has lost its data counts as new", "internal/lbsyncd/vacancy.go", ">= reports.TTL", ">= 0"},
	{"pod: a reload ends the soft stop", "lbsync/haproxy/stopped.go", "return errStopping", "return nil"},
	{"rollout: a service's only pod is excused", "internal/fleet/status/transition.go", "b.Runs() && !snap.InTransition[b.Name]", "b.Runs()"},
	{"rollout: a static load balancer needs no first report", "internal/fleet/status/transition.go", "m.IsAutoscaled && ", ""},
}

var podBalancerTests = [][]string{
	{"./internal/security/access", "./internal/lbsyncd", "./lbsync/haproxy", "-run", "ExplicitGrant|TestVacancy|TestSoftStop"},
	{"./internal/fleet/status", "-run", "TestTransition"},
}
