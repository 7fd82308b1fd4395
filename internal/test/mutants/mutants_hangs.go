package main

// hangMutants break what happens when a node hangs, wakes or is outdated.
var hangMutants = []mutant{
	{"hang: a watch waits at a node that hangs", "registry/client/passive.go", "patience{silence: watchSilence,", "patience{silence: time.Hour,"},
	{"hang: clients leave a node that is only slow", "registry/client/choice.go", "max(slowFactor*c.nodes.state(other).latency, c.nodes.hesitation(other, grace))", "0"},
	{"hang: clients stay with an isolated node", "registry/client/endpoints.go", "header[isolatedHeader] != nil", "false"},
	{"hang: a conditional write goes to a silent node", "registry/client/failover.go", "if !r.canMove() {", "if false {"},
	{"hang: a node that wakes applies abandoned writes", "registry/httpapi/keys.go", "if a.isAbandoned(r, key, p) {", "if false {"},
	{"hang: a late heartbeat is dropped", "registry/httpapi/abandoned.go", "p.ttl != 0 && a.store.Repeats", "false && a.store.Repeats"},
	{"hang: an outdated node undoes drains", "lbsync/follow/ledger.go", "\tif found.outdated != 0 {\n", "\tif false {\n"},
	{"hang: a restored registry is ignored", "lbsync/follow/ledger.go", "\tif found.outdated != 0 {\n", "\tif true {\n"},
	{"hang: another node's history explains nothing", "lbsync/follow/history.go", "if isSameNode(after, upTo) ||", "if true ||"},
	{"hang: an old removal ends the search in the history", "lbsync/follow/history.go", "case at > m[c.Key]:", "default:"},
	{"hang: a restarted node's leases count as new", "lbsync/follow/ledger.go", "at = min(at, writtenAt(n.Value, found.index))", "_ = at"},
	{"hang: an old tombstone removes a route", "lbsync/follow/ledger.go", "known.At > tombstone.At", "false"},
	{"hang: an old deletion removes a route", "lbsync/follow/ledger.go", "momentOf(c.Index) < known.At {", "false {"},
	{"hang: an undrain in a slow history waits a minute", "lbsync/follow/drains.go", "isLedger && l.isUnsettled()", "false"},
	{"hang: a node that was just cut off undoes drains", "lbsync/follow/ledger.go", "found.outdated = 1 ", "found.outdated = 0 "},
	{"hang: a write may have passed a hanging handshake", "registry/client/failover.go", "wanted.Load() && !got.Load()", "false"},
	{"hang: a write overtakes an overdue one", "internal/base/stall/stall.go", "case earlier != nil:", "case false:"},
	{"hang: a slow disk is never written", "internal/base/stall/stall.go", "2*slow[w]", "0*slow[w]"},
	{"hang: a file is trusted while it may be replaced", "lbsync/configfile/file.go", "opReplace); err != nil {", "opReplace); false {"},
}

var hangTests = [][]string{{"./internal/base/stall", "./lbsync/configfile", "./registry/client", "./registry/httpapi", "./lbsync/follow"}}
