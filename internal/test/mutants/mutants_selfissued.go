package main

// selfIssuedMutants break the nodes that start from the chart's Secret.
var selfIssuedMutants = []mutant{
	{"self-issued: a predecessor stays listed", "internal/security/enroll/selfissued.go", "previous.ID != id.ID", "false"},
	{"self-issued: a node is missed after a scale-down", "internal/fleet/status/off.go", " && !m.IsAutoscaled {", " {"},
}

var selfIssuedTests = [][]string{{"./charts", "-run", "NodesStartFromSecret"}}
