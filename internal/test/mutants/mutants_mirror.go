package main

// mirrorMutants break how lbsync follows a prefix: in bursts, in the history and at an outdated node.
var mirrorMutants = []mutant{
	{"mirror: deletions after a node's crash are missed", "lbsync/follow/history.go", "!h.skipToOldest(err, upTo)", "true"},
	{"mirror: an outdated older node undoes drains", "lbsync/follow/record.go", "return !t.isOutdated && ", "return "},
	{"mirror: an older node that was just cut off undoes drains", "lbsync/follow/record.go", " && !isRecent", " && (true || isRecent)"},
	{"mirror: an older node's restarted leases count as new", "lbsync/follow/version.go", "n.ModifiedIndex <= outdated", "false"},
	{"mirror: an older node's lead counts", "lbsync/follow/version.go", "estimatedVersion(time.Now()))", "\"z\")"},
	{"mirror: an old deletion removes a route", "lbsync/follow/record.go", "return v < known.Version", "return false"},
	{"mirror: a forgotten undrain never arrives", "lbsync/follow/record.go", "case t.fate.IsReplaced && shown.Removed:",
		"case t.fate.IsReplaced:\nreturn known\ncase false:"},
	{"mirror: another cluster's changes are kept", "lbsync/follow/ledger.go", "len(r.Endpoints) == 0 ||", "true ||"},
	{"mirror: an old tombstone removes a route", "lbsync/follow/routes.go", "known.Version > tombstone", "false"},
	{"mirror: a route's missed deletion is a loss", "lbsync/follow/routes.go", "needsCause = isRouteKey", "needsCause = nil"},
	{"mirror: a lost route is removed", "lbsync/follow/routes.go", "cause != guard.CauseUnknown", "cause >= guard.CauseUnknown"},
	{"mirror: another node's history explains nothing", "lbsync/follow/history.go", "if isSameNode(after, upTo) ||", "if true ||"},
	{"mirror: an old removal is certain", "lbsync/follow/history.go", "momentOf(c.Index) > existed {", "momentOf(c.Index) > 0*existed {"},
	{"mirror: the history is read again from its start", "lbsync/follow/history.go", "h.after = c.Index", "h.after++"},
	{"mirror: a slow link brings no history", "lbsync/follow/history.go", "time.Duration(1+h.silences) * silenceTimeout", "silenceTimeout"},
	{"mirror: an interrupted search waits a minute", "lbsync/follow/search.go", "pause(1+s.history.silences)", "time.Hour"},
	{"mirror: a late cause removes a key that is back", "lbsync/follow/mirror.go", "m.searches.drop(c.Key)", ""},
	{"mirror: a ledger never learns of an undrain", "lbsync/follow/ledger.go", "l.recordLocked(key, factOfEvent(removal))", ""},
	{"mirror: a reload ends the searches", "lbsync/follow/mirror.go", "slices.Clone(previous.searches)", "nil"},
	{"mirror: no listing overtakes a slow watch", "lbsync/follow/mirror.go", " || behind.isTooLong()", ""},
	{"mirror: each change costs a request", "registry/client/poll.go", "w.unread != nil", "false"},
	{"mirror: a batch ignores the access rules", "registry/httpapi/watch.go", "!events.permits(n)", "false"},
	{"mirror: a batch has no limit", "registry/httpapi/watch.go", "size > maxBacklog", "size < 0"},
}

var mirrorTests = [][]string{
	{"./lbsync/follow", "-failfast", "-parallel", "8", "-skip", "AtEtcd"},
	{"./registry/httpapi", "-run", "^TestBatch$"},
}
