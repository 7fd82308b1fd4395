//go:build ignore

package main

// trafficMutants hide a failing host, or name one that works.
var trafficMutants = []mutant{
	{"failing hosts: retried attempts are no failures", "internal/fleet/traffic/server.go",
		"grown.Failed+grown.Retries",
		"grown.Failed"},
	{"failing hosts: a burst that has passed names a host", "internal/fleet/traffic/server.go",
		"failed > answered && exceeds(",
		"exceeds("},
}

var trafficTests = [][]string{{"./internal/fleet/traffic", "-count=1", "-failfast"}}
