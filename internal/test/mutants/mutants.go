// Mutants breaks the program on purpose, one way at a time, and runs the tests that must fail: for the replication the
// simulation and the merge laws, for systemd and the configuration the tests of the command, and for lbsync those of its
// parts. If no test fails, one is missing.
//
//	go run ./internal/test/mutants            # all of them: make mutants
//	go run ./internal/test/mutants grace      # those with "grace" in their name
//	go run ./internal/test/mutants -check     # only check that all still apply: make check
//
// The broken sources are laid over the real ones, which are not touched. The output of the failed tests is in .cache/mutants.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// mutant replaces one piece of a file, which must occur exactly once.
type mutant struct {
	name, file string
	old, new   string
}

var mutants = []mutant{
	{"no tombstones", "registry/merge.go",
		"	s.tombstones.add(r, s.leases.instant(now.Add(keep)))\n",
		"	r.retire()\n"},
	{"an expiry as a plain newer write", "registry/write.go",
		"		return s.replicate(&record{key: n.Key, time: ended.time, node: ended.node, kind: k, action: Expire})\n",
		"		return s.replicate(&record{key: n.Key, time: s.clock.next(time.Now(), 0), node: s.self.id, kind: k, action: Expire})\n"},
	{"a fresh grace for late joiners", "registry/merge.go",
		"		left = min(left, in.residual)\n",
		"		left = ttl * 4\n"},
	{"no grace: orphans end with their owner", "registry/orphan.go",
		"			s.lease(now, &node, at.node, node.grant.requestedTTL())\n",
		"			s.leaseUntil(&node, at.node, node.grant.requestedTTL(), now)\n"},
	{"orphans never end", "registry/orphan.go",
		"			s.lease(now, &node, at.node, node.grant.requestedTTL())\n",
		"			s.leaseUntil(&node, at.node, node.grant.requestedTTL(), now.Add(time.Hour))\n"},
	{"what expired while its owner was away stays away", "registry/orphan.go",
		"	if a.incomplete {\n",
		"	if false {\n"},
	{"no objection to the expiry of a lease that is renewed here", "registry/objection.go",
		"	return in.kind == kindExpire &&",
		"	return false && in.kind == kindExpire &&"},
	{"heartbeats elsewhere are dropped", "registry/renewal.go",
		"	to.heartbeats = append(to.heartbeats, &p)\n	s.stats",
		"	_ = to\n	delete(s.pending, p.rec.key)\n	s.stats"},
	{"heartbeats elsewhere do not reach a new owner", "registry/renewal.go",
		"		last = *p\n",
		""},
	{"heartbeats elsewhere undo a removal", "registry/renewal.go",
		"		p.passive = true\n",
		""},
	{"no takeover when the owner does not answer", "registry/renewal.go",
		"			s.takeOver(now, key, p)\n			taken++\n",
		"			delete(s.pending, key)\n			taken++\n"},
	{"a takeover is as new as its moment, not as its heartbeat", "registry/renewal.go",
		"max(p.rec.time+1, s.clock.wall(p.since))",
		"s.clock.next(now, 0)"},
	{"the lower version wins", "registry/record.go",
		"	if c := r.version().compare(held.version()); c != 0 {\n		return c > 0\n",
		"	if c := r.version().compare(held.version()); c != 0 {\n		return c < 0\n"},
	{"a subtree tombstone does not remove what arrives later and is older", "registry/merge.go",
		"		if removed.subtree != nil && v.isBelow(removed.subtree.version()) {\n",
		"		if false {\n"},
	{"a file and what is below it both live", "registry/merge.go",
		"	if r.kind == kindFile && r.version().isBelow(s.newestBelow(r.key)) {\n",
		"	if false {\n"},
	{"a file that became a directory removes nothing any more", "registry/merge.go",
		"	case r.kind.isFile() && held.kind == kindDir:\n",
		"	case false:\n"},
	{"the version vector covers gaps", "registry/record.go",
		"	if s.from > a.have {\n		a.received = addSpan(a.received, s)\n		return\n	}\n",
		""},
	{"nothing is repaired", "registry/replication.go",
		"		if from, wanted := s.wants(a, m, listed); wanted && !p.full() {\n",
		"		if from, wanted := s.wants(a, m, listed); wanted && !p.full() && a == s.self && false {\n"},
	{"records of others are no events here", "registry/merge.go",
		"	s.tellNewOwner(now, node, at.node)\n	if !hidden {\n",
		"	s.tellNewOwner(now, node, at.node)\n	if !hidden && r.author == s.self {\n"},
	{"a clock that is ahead takes the others along and wins for ever", "registry/clock.go",
		"	stamp := max(c.last, floor+1)\n",
		"	stamp := c.last\n"},
	{"after a jump of the clock the stamps stay in the future", "registry/clock.go",
		"		return wall\n",
		"		return c.last\n"},
	{"a node with a wrong clock begins to serve", "gossip/readiness.go",
		"	case s.synced && s.clock != nil:\n",
		"	case false:\n"},
	{"a recorded message counts again", "gossip/replay.go",
		"	if known || number <= s.floor {\n",
		"	if known && false {\n"},
	{"a false death lasts", "gossip/follow.go", "			n.joiner.rejoin(s.meta.author)\n", ""},
	{"two clusters become one", "gossip/cluster_id.go",
		"	return id == 0 || id == k.clusterID, taken\n",
		"	return true, taken\n"},
}

// replicationTests are the tests that must fail, the quick one first.
var replicationTests = [][]string{
	{"./gossip", "-run", "Replay|Cluster|Clock", "-count=1"},
	{"./registry", "-run", "TestClock|TestChange|TestJoin|TestLease|TestReset|TestMerge", "-count=1", "-rapid.checks=3000", "-rapid.nofailfile"},
	{"./internal/server/node", "-run", "TestSimulation", "-count=1", "-failfast", "-sim.seeds=300"},
}

// groups has the mutants, with the tests of which one must fail.
var groups = []struct {
	mutants []mutant
	tests   [][]string
}{
	{mutants, replicationTests},
	{commandMutants, commandTests},
	{guardMutants, guardTests},
	{planMutants, planTests},
	{waitMutants, waitTests},
	{initMutants, initTests},
	{churnMutants, churnTests},
	{includeMutants, includeTests},
	{restartMutants, restartTests},
	{joinMutants, joinTests},
	{podMutants, podTests},
	{joinedNginxMutants, joinedNginxTests},
	{sharedMutants, sharedTests},
	{ownRulesMutants, ownRulesTests},
	{remoteMutants, remoteTests},
	{uiMutants, uiTests},
	{pageMutants, pageTests},
	{startingMutants, startingTests},
	{strayMutants, strayTests},
	{selfIssuedMutants, selfIssuedTests},
	{monthsMutants, monthsTests},
	{hangMutants, hangTests},
	{podBalancerMutants, podBalancerTests},
	{mirrorMutants, mirrorTests},
	{simMutants, simTests},
	{routeMutants, routeTests},
	{fastCheckMutants, fastCheckTests},
	{realIPMutants, realIPTests},
	{loopbackMutants, loopbackTests},
	{deployerMutants, deployerTests},
	{remarkMutants, remarkTests},
	{successorMutants, successorTests},
	{retryMutants, retryTests},
	{trafficMutants, trafficTests},
	{fleetMutants, fleetTests},
	{settingMutants, settingTests},
	{httpsMutants, httpsTests},
	{outlierMutants, outlierTests},
	{evidenceMutants, evidenceTests},
	{stormMutants, stormTests},
}

func main() {
	only := strings.Join(os.Args[1:], " ")
	check(applicable())
	if only == "-check" {
		return
	}
	dir, err := os.MkdirTemp("", "mutants")
	check(err)
	run, caught := 0, 0
	for _, group := range groups {
		for _, m := range group.mutants {
			if strings.Contains(m.name, only) {
				run++
				caught += m.try(dir, group.tests)
			}
		}
	}
	os.RemoveAll(dir)
	fmt.Printf("%d of %d mutants caught\n", caught, run)
	if caught < run || run == 0 {
		os.Exit(1)
	}
}

// try prints what came of a mutant, and returns 1 when it was caught.
func (m mutant) try(dir string, tests [][]string) int {
	start, overlay := time.Now(), m.write(dir)
	result, caught := "NOT CAUGHT", 0
	for _, args := range tests {
		out, err := runTests(overlay, args)
		if err == nil {
			continue
		}
		m.keep(out)
		switch {
		case strings.Contains(out, "[build failed]") || strings.Contains(out, "[setup failed]"):
			result = "DOES NOT COMPILE"
		case strings.Contains(out, "panic: test timed out") && !strings.Contains(out, "--- FAIL: "): // A busy machine does that too.
			result = "TIMED OUT"
		default:
			result, caught = "caught by "+failedTests(out), 1
		}
		break
	}
	fmt.Printf("%-70s %s (%v)\n", m.name, result, time.Since(start).Round(time.Second))
	return caught
}

// write lays the broken file over the real one and returns the overlay's description.
func (m mutant) write(dir string) string {
	source, err := os.ReadFile(m.file)
	check(err)
	broken := filepath.Join(dir, "broken.go")
	check(os.WriteFile(broken, []byte(strings.Replace(string(source), m.old, m.new, 1)), 0o600))
	real, err := filepath.Abs(m.file)
	check(err)
	text, err := json.Marshal(map[string]map[string]string{"Replace": {real: broken}})
	check(err)
	overlay := filepath.Join(dir, "overlay.json")
	check(os.WriteFile(overlay, text, 0o600))
	return overlay
}

// failedTest finds the tests and packages that failed.
var failedTest = regexp.MustCompile(`(?m)^(?:--- FAIL: |FAIL\t)(\S+)`)

func failedTests(out string) string {
	var names []string
	for _, found := range failedTest.FindAllStringSubmatch(out, -1) {
		names = append(names, found[1])
	}
	return strings.Join(names, " ")
}

// lessGC makes compiler and linker faster, as in the Makefile.
const lessGC = "-toolexec=env GOGC=off GOMEMLIMIT=1GiB"

func runTests(overlay string, args []string) (string, error) {
	args = append([]string{"test", "-timeout=5m", "-failfast", "-parallel=8", "-vet=off", lessGC}, args...)
	cmd := exec.CommandContext(context.Background(), "go", args...)
	cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay) // Also for the tests that build the command themselves.
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// keep saves the output of the tests, which shows whether they have failed because of the mutant.
func (m mutant) keep(out string) {
	const dir = ".cache/mutants"
	check(os.MkdirAll(dir, 0o755))
	check(os.WriteFile(filepath.Join(dir, strings.ReplaceAll(m.name, "/", "_")+".log"), []byte(out), 0o644))
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}
