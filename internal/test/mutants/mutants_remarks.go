package main

// remarkMutants break what the commands say about versions and removals.
var remarkMutants = []mutant{
	{"remarks: a rollback is missed", "internal/security/enroll/versions.go", "!isOnline ||", "!isOnline || version == EarlierVersion ||"},
	{"remarks: one version counts as mixed", "internal/fleet/status/versions.go", "len(versions) < 2", "len(versions) < 1"},
	{"remarks: rm pauses in a pipeline", "cmd/registry/rm.go", "!isTerminal(app.stdin)", "false"},
}

var remarkTests = [][]string{
	{"./internal/security/enroll", "-run", "TestVersion"},
	{"./cmd/registry", "-run", "TestStatusRemarksOnVersions|TestRmSays"},
}
