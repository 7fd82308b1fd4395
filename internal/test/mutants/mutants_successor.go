package main

const successorFile = "internal/security/enroll/names.go"

// successorMutants let a join end drains that must stay.
var successorMutants = []mutant{
	{"successor: a repeated join ends the departure", successorFile, "Host && !isKnown", "Host && (!isKnown || true)"},
	{"successor: a first join ends the departure", successorFile, "id.Name))) > 0", "id.Name))) >= 0"},
	{"successor: a join ends an operator's drain", successorFile, "mark.IsOrder() || ", ""},
}

var successorTests = [][]string{{"./internal/security/enroll", "-run", "TestJoinAfterDeparture"}}
