package main

// httpsMutants break the way of a certificate from the CA to the visitors, and what is said about it.
var httpsMutants = []mutant{
	{"https: a name is redirected before all load balancers serve it", "internal/model/https/site.go",
		"s.Confirmed[site.Name] || site.Certificate.IsFromScript()",
		"true"},
	{"https: a host's route orders a certificate", "internal/model/https/site.go",
		"{ return !r.FromHost }",
		"{ return true }"},
	{"https: a lost key removes a certificate", "lbsync/internal/certs/store.go",
		"case source.IsRemoved:",
		"case source.Certificate == nil:"},
	{"https: a staging certificate replaces a trusted one", "lbsync/internal/certs/install.go",
		"case r.trust.has(current) &&",
		"case false &&"},
	{"https: an order undoes a removal", "internal/server/issuer/job.go",
		"if value != j.from.files[key].Value {",
		`if value == "never" {`},
	{"https: failures use up the CA's limit", "internal/server/issuer/limits.go",
		"failuresPerHour = 4",
		"failuresPerHour = 5"},
	{"https: a rollback waits for the CA", "internal/ops/certs/route.go",
		"isAsked := !c.movesTraffic() && ",
		"isAsked := "},
	{"https: a verdict outlasts its certificate", "internal/fleet/status/https.go",
		"l.until = site.Expires",
		"_ = site.Expires"},
}

var httpsTests = [][]string{
	{"./internal/model/https"},
	{"./internal/ops/certs", "./internal/fleet/status", "./lbsync/internal/certs"},
	{"./internal/server/issuer"},
}
