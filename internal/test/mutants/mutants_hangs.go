package main

// hangMutants break what happens when a node hangs or wakes.
var hangMutants = []mutant{
	{"hang: a watch waits at a node that hangs", "registry/client/passive.go", "patience{silence: watchSilence,", "patience{silence: time.Hour,"},
	{"hang: clients leave a node that is only slow", "registry/client/choice.go",
		"max(slowFactor*other.latency, c.nodes.hesitation(other.place, grace))", "0"},
	{"hang: clients stay with an isolated node", "registry/client/endpoints.go", "header[isolatedHeader] != nil", "false"},
	{"hang: a conditional write goes to a silent node", "registry/client/failover.go", "if !r.canMove() {", "if false {"},
	{"hang: a node that wakes applies abandoned writes", "registry/httpapi/keys.go", "if a.isAbandoned(r, key, p) {", "if false {"},
	{"hang: a late heartbeat is dropped", "registry/httpapi/abandoned.go", "p.ttl != 0 && a.store.Repeats", "false && a.store.Repeats"},
	{"hang: a write may have passed a hanging handshake", "registry/client/failover.go",
		"t.isWanted.Load() && t.gotAt.Load() == nil", "false"},
	{"hang: a write overtakes an overdue one", "internal/base/stall/stall.go", "case earlier != nil:", "case false:"},
	{"hang: a slow disk is never written", "internal/base/stall/stall.go", "2*slow[w]", "0*slow[w]"},
	{"hang: a file is trusted while it may be replaced", "lbsync/configfile/file.go", "opReplace); err != nil {", "opReplace); false {"},
}

var hangTests = [][]string{{"./internal/base/stall", "./lbsync/configfile", "./registry/client", "./registry/httpapi"}}
