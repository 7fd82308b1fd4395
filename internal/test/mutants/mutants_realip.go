package main

// realIPMutants break the protections of the visitor's address.
var realIPMutants = []mutant{
	{"real ip: any load balancer decides for the cluster", "internal/security/enroll/realip.go", " || l.hasHadBalancer()", ""},
	{"real ip: the cluster believes everybody", "internal/security/enroll/realip.go", " || source.IsWide()", ""},
	{"real ip: an old refusal counts again", "internal/model/traffic/mismatch.go", " || r.ID == s.id", ""},
}

var realIPTests = [][]string{{"./internal/security/enroll", "./internal/model/traffic", "-run", "TestRealIP|TestMismatch"}}
