package e2e

import (
	"context"
	"net/http/cookiejar"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// obeysChecks is what "registry lbsync init" writes for an imported backend.
const obeysChecks = "services: {web: {fail_open: false}}"

// All hosts fail their check for a moment, as when their database restarts. Their pages work. No sticky client moves, nginx does not reload,
// and a backend that never fails open loses nothing.
func TestShortSharedFaultChangesNothing(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	var pages []string
	for range 3 {
		pages = append(pages, s.addHost(t, defaultService, "").Name)
	}
	sticky := s.addBalancer(t, testsite.BalancerOptions{Name: "sticky"}, "services: {web: {cookie: SRV}}")
	s.addBalancer(t, testsite.BalancerOptions{Name: "imported"}, obeysChecks)
	// The imported server has no agent, and so reports no fault. The end of its hold would be another reason for a reload.
	nginx := s.addBalancer(t, withNginx, "services: {web: {loss_window: 10m}}")
	s.awaitPages(t, s.hosts...)
	for _, length := range []time.Duration{time.Second, 2 * time.Second} {
		var clients []stickyClient
		for range s.hosts {
			clients = append(clients, newStickyClient(t, sticky.Port))
		}
		ask := func(port string, visitor int) testsite.Visit {
			if port == sticky.Port {
				return clients[visitor%len(clients)].ask()
			}
			return askAsVisitor(port, visitor)
		}
		before := reloadsBegun(t, nginx)
		got := s.visitDuring(ask, func() {
			s.failAllChecks(t, length)
			time.Sleep(agentDetection.answering) // Hosts that fail again sooner are flapping, and get slower checks.
		})
		for one, answers := range got {
			if wrong := answers.Wrong(0, pages...); len(wrong) > 0 {
				t.Errorf("fault of %v, %s: of %d answers, these were wrong: %v", length, one.Name, len(answers), wrong)
			}
		}
		if reloads := reloadsBegun(t, nginx) - before; reloads > 0 {
			t.Errorf("fault of %v: nginx reloaded %d times", length, reloads)
		}
	}
}

// reloadsBegun returns how many reloads the lbsync of a serving load balancer has begun. The metric counts a reload only when its result is
// known, and the new workers answer visitors before that.
func reloadsBegun(t *testing.T, b *testsite.Balancer) int {
	t.Helper()
	log, err := os.ReadFile(b.Lbsync.LogFile)
	must(t, err)
	begun := strings.Count(string(log), `"msg":"reload"`)
	if begun == 0 {
		t.Fatalf("the log of %s lacks the reload that brought its first hosts", b.Name)
	}
	return begun
}

// failAllChecks has each host fail its check for some time, a little later than the previous host.
func (s *site) failAllChecks(t *testing.T, length time.Duration) {
	t.Helper()
	const lag = 100 * time.Millisecond
	setAll := func(c testsite.Condition) {
		for _, h := range s.hosts {
			h.set(t, c)
			time.Sleep(lag)
		}
	}
	over := time.After(length)
	setAll(testsite.FailsCheck)
	<-over
	setAll(testsite.Healthy)
}

// A stickyClient has a session at the host that answered its first request.
type stickyClient struct {
	visitor    testsite.Visitor
	port, host string
}

func newStickyClient(t *testing.T, port string) stickyClient {
	t.Helper()
	jar, err := cookiejar.New(nil)
	must(t, err)
	c := stickyClient{visitor: numberedVisitor(0), port: port}
	c.visitor.Jar = jar
	c.host = c.visitor.Visit(t.Context(), port).Result
	return c
}

// ask returns a visit whose result is the page only if that is from the client's host.
func (c stickyClient) ask() testsite.Visit {
	v := c.visitor.Visit(context.Background(), c.port)
	if v.Result != c.host {
		v.Result += " in place of " + c.host
	}
	return v
}

// Only the primary passes the agents' check. When the role moves, all hosts may fail it for a moment. Requests follow the role as quickly as
// behind a static HAProxy, and none reaches a host that never had it.
func TestAgentsCheckSelectsRole(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	for _, c := range []testsite.Condition{testsite.Healthy, testsite.FailsCheck, testsite.FailsCheck} {
		h := startNumbered(t, len(s.hosts), defaultService)
		h.set(t, c)
		s.add(t, h, "")
	}
	s.addBalancer(t, withHAProxy, obeysChecks)
	s.addBalancer(t, withNginx, obeysChecks)
	s.awaitPages(t, s.hosts[0])
	for i, election := range []time.Duration{0, time.Second} {
		previous := s.hosts[i]
		next := s.hosts[i+1]
		standby := s.hosts[(i+2)%len(s.hosts)]
		settled := election + haproxyDetection.answering + schedulingSlack
		got := s.visitDuring(askAsVisitor, func() {
			previous.set(t, testsite.FailsCheck)
			time.Sleep(election)
			next.set(t, testsite.Healthy)
			time.Sleep(agentDetection.answering) // A host that fails again sooner is flapping, and gets slower checks.
		})
		for one, answers := range got {
			if wrong := answers.Wrong(settled, next.Name); len(wrong) > 0 {
				t.Errorf("election of %v, %s: wrong answers after %v: %v", election, one.Name, settled, wrong)
			}
			if n := answers.Count(standby.Name); n > 0 {
				t.Errorf("election of %v, %s: the standby got %d requests", election, one.Name, n)
			}
		}
	}
}
