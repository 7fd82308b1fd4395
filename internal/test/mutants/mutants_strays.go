package main

// strayMutants overlook a process that gets no changes, or let a rule's text into the registry.
var strayMutants = []mutant{
	{"stray: a previous nginx master is overlooked", "lbsync/nginx/live.go", `strayReason(); stray != ""`, `strayReason(); false`},
	{"stray: a rollback gets no reload", "lbsync/nginx/live.go", "if d.workers.masters.isRolledBack(found) {", "if false {"},
	{"stray: a second HAProxy is overlooked", "lbsync/haproxy/sync.go", `case d.stray.get() != "":`, "case false:"},
	{"stray: routes quote a rejected line", "lbsync/published.go", "return p.publicError", "return p.status.Error"},
}

var strayTests = [][]string{{"./lbsync", "-run", "NginxMaster|^TestNginxRollback|SecondHAProxy$|^TestRejectedFile"}}
