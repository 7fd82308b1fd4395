package main

// podMutants break the limits of the roles sync and forget.
var podMutants = []mutant{
	{"pods: a sync writes the entry of a joined host", "internal/security/access/hooks.go",
		"if c.enrollment.IsHostEntry(", "if false && c.enrollment.IsHostEntry("},
	{"pods: an online load balancer is forgotten", "internal/security/access/hooks.go", "!c.enrollment.IsOfflineBalancer(name)", "false"},
	{"pods: any token admits the role forget", "internal/security/enroll/hooks.go", " && t.Role == pki.Balancer", ""},
}

var podTests = [][]string{{"./internal/security/access", "./internal/security/enroll"}}
