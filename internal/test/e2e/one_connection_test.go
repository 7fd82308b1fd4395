//go:build linux

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A joined agent holds one connection, however many entries it has, and still hears a question long before its next heartbeat.
func TestAgentHoldsOneConnection(t *testing.T) {
	for _, services := range [][]string{{"web"}, {"web", "api", "shop"}} {
		t.Run(strings.Join(services, ","), func(t *testing.T) {
			runsLight(t)
			s := startSite(t, testsite.Options{Nodes: 3, Services: services})
			h := joinWebHost(t, s, "fe1")
			must(t, h.Configure("{ttl: 5m}"))
			for _, service := range services[1:] {
				also, err := s.JoinService(t.Context(), h, service)
				must(t, err)
				must(t, also.Configure("{ttl: 5m}"))
			}
			must(t, h.Agent.Start())
			lbtest.Eventually(t, 10*time.Second, "all entries are registered", func() bool {
				return !slices.ContainsFunc(services, func(service string) bool {
					_, err := s.Client.Get(t.Context(), s.Prefix(service)+"/fe1", client.GetOptions{})
					return err != nil
				})
			})
			lbtest.Eventually(t, 10*time.Second, "the agent holds one connection", func() bool {
				return connectionsToNodes(t, s, h.Agent.PID()) == 1
			})
			for _, service := range services {
				awaitNewCheck(t, s, s.Prefix(service)+"/fe1")
			}
		})
	}
}

// awaitNewCheck asks once, and wants the answer within a small part of the time between two heartbeats.
func awaitNewCheck(t *testing.T, s *site, entry string) {
	t.Helper()
	key := healthcheck.Key(entry)
	_, err := s.Client.Set(t.Context(), key, healthcheck.Message{Question: "q"}.Value(), client.SetOptions{TTL: healthcheck.TTL})
	must(t, err)
	lbtest.Eventually(t, 8*time.Second, "the agent answers for "+entry, func() bool {
		resp, err := s.Client.Get(t.Context(), key, client.GetOptions{})
		return err == nil && slices.Contains(healthcheck.Parse(resp.Node.Value).Passed, "q")
	})
}

// connectionsToNodes counts the sockets of a process that lead to a node's client port.
func connectionsToNodes(t *testing.T, s *site, pid int) (n int) {
	t.Helper()
	sockets, err := exec.CommandContext(t.Context(), "ss", "-tnpH", "state", "established").Output()
	must(t, err)
	for line := range strings.Lines(string(sockets)) {
		peer := strings.Fields(line)[3]
		if strings.Contains(line, fmt.Sprintf("pid=%d,", pid)) && slices.Contains(s.Endpoints(), "https://"+peer) {
			n++
		}
	}
	return n
}

// An agent that is slow to come back, as in an overload, is still an agent. A wait must not take its entry's word instead.
func TestWaitKnowsOfWokenAgent(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	h := joinWebHost(t, s, "fe1")
	must(t, h.Configure("{ttl: 5m}"))
	must(t, h.Agent.Start())
	lbtest.Eventually(t, 10*time.Second, "the entry is registered, and the agent holds one connection", func() bool {
		_, err := s.Client.Get(t.Context(), h.Key, client.GetOptions{})
		return err == nil && connectionsToNodes(t, s, h.Agent.PID()) == 1
	})
	source := snapshot.Source{Client: s.Client}
	checks := wait.NewChecks(source, 2*time.Second) // It would trust the entry after a second.
	lack := func() string {
		entry, err := source.ReadRegistration(t.Context(), h.Key)
		must(t, err)
		reason, err := checks.Lacks(t.Context(), h.Key, entry)
		must(t, err)
		return reason
	}
	must(t, h.Agent.Signal(syscall.SIGSTOP))
	for began := time.Now(); time.Since(began) < 2*time.Second; time.Sleep(100 * time.Millisecond) {
		if lack() == "" {
			t.Error("the wait has passed without a check")
			break
		}
	}
	must(t, h.Agent.Signal(syscall.SIGCONT))
	lbtest.Eventually(t, 8*time.Second, "the wait passes", func() bool { return lack() == "" })
}
