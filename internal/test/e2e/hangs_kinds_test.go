//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/test/testsite"
)

// The times that the manual promises.
const (
	hangLimit      = 5 * time.Second
	isolationLimit = 15 * time.Second
	stallLimit     = 10 * time.Second
)

// A hangKind is one way in which something hangs.
type hangKind struct {
	name  string
	begin func(*hangingSite) (end func())
	// shows waits for more that has to happen before the end. It gets the time of the changes.
	shows func(*hangingSite, time.Time)
	limit time.Duration // Default: hangLimit.

	ofNode       bool // It hits the node that clients try first.
	needsLbsyncs bool // Both have to be at that node.
	passesNodes  int  // how many nodes the changes pass over
	blinds       int  // how many load balancers cannot follow before the end
	withCurl     bool // Clients that only close their connections give up on writes too.
}

// Each run begins with the first.
var hangKinds = []hangKind{
	{name: "node is stopped", ofNode: true, withCurl: true, begin: func(s *hangingSite) func() { return s.pause(s.site.Nodes[s.first].Service) }},
	{name: "node drops packets", ofNode: true, begin: func(s *hangingSite) func() { return s.unplug(s.nodes[s.first]) }},
	{name: "node is isolated", ofNode: true, passesNodes: 1, limit: isolationLimit, begin: (*hangingSite).isolate},
	// Until the node notices, it accepts changes that only its own lbsyncs see. They have to keep them when they move.
	{
		name: "node is isolated and takes changes", ofNode: true, needsLbsyncs: true, limit: isolationLimit, begin: (*hangingSite).isolate,
		shows: func(s *hangingSite, changed time.Time) { s.watchFor(time.Until(changed.Add(isolationLimit))) },
	},
	{name: "lbsync is stopped", blinds: 1, begin: func(s *hangingSite) func() { return s.pause(s.site.balancers[0].Lbsync) }},
	{name: "lbsync drops packets", blinds: 1, begin: func(s *hangingSite) func() { return s.cutOff(s.balancerNet) }},
	{name: "HAProxy is stopped", blinds: 1, begin: func(s *hangingSite) func() { return s.pause(s.site.balancers[0].Proxy) }},
	{name: "agent is stopped", begin: func(s *hangingSite) func() { s.excuseBystander(); return s.pause(s.bystander.Agent) }},
	{name: "agent drops packets", begin: func(s *hangingSite) func() { s.excuseBystander(); return s.cutOff(s.hostNet) }},
	{name: "disk is frozen", begin: (*hangingSite).freeze, shows: (*hangingSite).awaitStall},
}

// pause stops a service with its workers, and returns when none of its own threads runs.
func (s *hangingSite) pause(service *testsite.Service) (end func()) {
	pid := service.PID()
	must(s.t, syscall.Kill(-pid, syscall.SIGSTOP))
	pollSlowly(s.t, hangPatience, "the process has stopped", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // The pattern is valid.
		return !slices.ContainsFunc(threads, func(path string) bool {
			stat, err := os.ReadFile(path)
			return err == nil && (strings.Contains(string(stat), ") R ") || strings.Contains(string(stat), ") S "))
		})
	})
	return func() { noError(s.t, syscall.Kill(-pid, syscall.SIGCONT)) }
}

// unplug drops all packets to and from a machine.
func (s *hangingSite) unplug(n *labNode) (end func()) { return s.separate(n, s.subnet+".0/24") }

// cutOff drops those between a machine and the nodes.
func (s *hangingSite) cutOff(n *labNode) (end func()) {
	return s.separate(n, s.nodes[0].addr+"-"+s.nodes[len(s.nodes)-1].addr)
}

func (s *hangingSite) isolate() (end func()) { return s.cutOff(s.nodes[s.first]) }

// separate drops packets at the bridge, so that neither side gets an error.
func (s *hangingSite) separate(n *labNode, others string) (end func()) {
	s.ip("netns", "exec", s.prefix, "nft", fmt.Sprintf(`table bridge hang {
		chain between { type filter hook forward priority 0
			ip saddr %[1]s ip daddr %[2]s drop
			ip saddr %[2]s ip daddr %[1]s drop
		}
	}`, n.addr, others))
	return func() { s.ip("netns", "exec", s.prefix, "nft", "delete table bridge hang") }
}

// excuseBystander allows that it gets no requests: its lease may expire.
func (s *hangingSite) excuseBystander() {
	for _, v := range s.views {
		v.excuse(s.bystander.Name)
	}
}

// freeze blocks all writes to HAProxy's files and to the state of its lbsync.
func (s *hangingSite) freeze() (end func()) {
	thawFiles, thawState := s.filesDisk.Freeze(s.t), s.stateDisk.Freeze(s.t)
	return func() { thawFiles(); thawState() }
}

func (s *hangingSite) awaitStall(changed time.Time) {
	pollSlowly(s.t, hangPatience, "/readyz fails", func() bool { return s.readiness(s.site.balancers[0]) == http.StatusServiceUnavailable })
	s.noteTime(hangRow{"disk is frozen", "/readyz", stallLimit}, hangTime{time.Since(changed), "not ready", s.rounds})
}

// readiness returns the status of an lbsync's /readyz, or 0 without a response.
func (s *hangingSite) readiness(b *testsite.Balancer) int {
	resp, err := (&http.Client{Transport: s.client.Transport, Timeout: labPatience}).Get("http://" + b.Status + "/readyz")
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}
