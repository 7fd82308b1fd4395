//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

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
				return len(connectionsToNodes(t, s, h.Agent.PID())) == 1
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

// connectionsToNodes returns the sockets of a process that lead to a node's client port.
func connectionsToNodes(t *testing.T, s *site, pid int) procfs.NetTCP {
	t.Helper()
	fs, err := procfs.NewDefaultFS()
	must(t, err)
	process, err := fs.Proc(pid)
	must(t, err)
	files, errFiles := process.FileDescriptorTargets()
	sockets, errSockets := fs.NetTCP()
	must(t, errFiles, errSockets)
	var found procfs.NetTCP
	for _, socket := range sockets {
		isOwn := slices.Contains(files, fmt.Sprintf("socket:[%d]", socket.Inode))
		if isOwn && slices.Contains(s.Endpoints(), fmt.Sprintf("https://%s:%d", socket.RemAddr, socket.RemPort)) {
			found = append(found, socket)
		}
	}
	return found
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
		return err == nil && len(connectionsToNodes(t, s, h.Agent.PID())) == 1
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
