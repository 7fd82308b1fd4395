package main

// simMutants break the order of changes and the evidence of waits. The simulation alone must catch them.
var simMutants = []mutant{
	{"simulation: indexes count as times", "lbsync/follow/version.go",
		"case n.Version != \"\":\n\t\treturn version(n.Version)", "case true:\n\t\treturn estimatedVersion(momentOf(n.ModifiedIndex).time())"},
	{"simulation: a node that was just cut off takes a setting back", "lbsync/follow/ledger.go",
		"\t\tif l.isWorthKeeping(", "\t\tif !isOutdated && l.dir == \"/_service-settings\" {\n\t\t\tf = shown\n\t\t}\n\t\tif l.isWorthKeeping("},
	{"simulation: an outdated node undoes changes", "lbsync/follow/record.go",
		"case t.fate.IsReplaced:", "case t.isOutdated, t.fate.IsReplaced:"},
	{"simulation: an undrain at the next node is missed", "lbsync/follow/record.go", `case t.fate.Removal != "":`, "case false:"},
	{"simulation: a restart of lbsync forgets the versions", "lbsync/follow/ledger.go", "\tl.load()\n", ""},
	{"simulation: a drain is not put back", "lbsync/follow/drains.go", "putsBack:        true", "putsBack:        false"},
	{"simulation: a restore brings back an ended drain", "lbsync/follow/record.go", "!isKnown && r.hasSeenEndOf(shown)", "false"},
	{"simulation: a second restore undoes changes", "lbsync/follow/record.go", "known.Beats = digestOf(shown.Value)", "_ = shown"},
	{"simulation: an agent trusts a report without its host", "internal/fleet/wait/hostevidence.go", " || w.mayBeOlder(s, &b))", ")"},
	{"simulation: a restore undoes no deletion", "lbsync/follow/routes.go",
		"yieldsToRestore: isDeletion", "yieldsToRestore: drainRules.yieldsToRestore"},
	{"simulation: a restore brings back a stopped host", "lbsync/follow/source.go", "l.restored[key] = true", "_ = key"},
	{"simulation: a node without a peer yet forgets its deletes", "internal/server/node/node.go", "len(n.cfg.Gossip.Join) > 0", "false"},
	{"simulation: a lost disk brings back a stopped host", "lbsync/follow/deletions.go", " || one.isRecentDeregistration()", ""},
	{"simulation: newer changes are not reported", "lbsync/reporting.go", "r.Newer = s.follower.Newer", ""},
	{"simulation: an undrain overlooks a kept drain", "internal/ops/drains/marks.go", "|| !isKept ||", "|| true || !isKept ||"},
	{"simulation: a stranded drain returns", "internal/ops/drains/stranded.go", "if areServed {", "if areServed && false {"},
	{"simulation: a stranded drain ends without proof", "internal/ops/drains/stranded.go", "if areServed {", "if areServed || true {"},
	{"simulation: a stranded drain fails a wait", "internal/ops/drains/stranded.go", "s.isUnsure && s.remove", "false && s.remove"},
	{"simulation: a stranded drain of the next deploy ends", "internal/ops/drains/stranded.go", "!d.At.After(began)", "!began.IsZero()"},
	{"simulation: a drain overlooks a silent load balancer", "internal/model/hoststate/roster.go", "if e.serves[", "if false && e.serves["},
	{"simulation: an empty node confirms for unknown load balancers", "internal/fleet/wait/answers.go", "src.Client.IsAtEmptyNode()", "false"},
	{"simulation: a wait overlooks a silent load balancer", "internal/fleet/wait/tally.go",
		"tally.Answers = append(tally.Answers, Silent(m))", "_ = m"},
	{"simulation: a route's wait needs no answer", "internal/ops/routes/judge.go",
		"return wait.Unanswered", "return wait.Answer{Outcome: wait.Met}"},
	{"simulation: the report of an earlier drain counts", "internal/model/hoststate/goal.go",
		`(h.Mark == "" || b.confirmed[h.Mark]`, `(true || b.confirmed[h.Mark]`},
}

var simTests = [][]string{{"./internal/test/sim", "-run", "^TestCases$"}, {"./internal/test/sim", "-run", "^TestSeeds$"}}
