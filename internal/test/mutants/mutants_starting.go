package main

// startingMutants break the verdict on the routes of a load balancer that is starting.
var startingMutants = []mutant{
	{"starting: it is an outage", "internal/fleet/status/routestate.go", "return r.Starting &&", "return false &&"},
	{"starting: it hides that nobody serves", "internal/fleet/status/routestate.go", " && isServed(v, e.Route)", ""},
	{"starting: it never ends", "lbsync/internal/routes/report.go", " && time.Since(r.began) < startTimeout", ""},
}

var startingTests = [][]string{{"./internal/fleet/status", "./lbsync/internal/routes", "-run", "^TestVerdicts$|^TestReportOfAStart$"}}
