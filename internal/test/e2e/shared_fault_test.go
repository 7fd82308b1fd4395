package e2e

import (
	"fmt"
	"net/http"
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
	s := newJoinedSite(t)
	var pages []string
	for range 3 {
		pages = append(pages, s.addHost(t, defaultService, "").name)
	}
	sticky := s.addBalancer(t, testsite.BalancerOptions{Name: "sticky"}, "services: {web: {cookie: SRV}}")
	s.addBalancer(t, testsite.BalancerOptions{Name: "imported"}, obeysChecks)
	// The imported server has no agent, and so reports no fault. The end of its hold would be another reason for a reload.
	nginx := s.addBalancer(t, withNginx, "services: {web: {loss_window: 10m}}").balancer
	s.awaitPages(t, s.hosts...)
	for _, length := range []time.Duration{time.Second, 2 * time.Second} {
		var clients []stickyClient
		for range s.hosts {
			clients = append(clients, newStickyClient(t, sticky.port))
		}
		ask := func(port string, visitor int) string {
			if port == sticky.port {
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
			if wrong := answers.wrong(0, pages...); len(wrong) > 0 {
				t.Errorf("fault of %v, %s: of %d answers, these were wrong: %v", length, one.balancer.Name, len(answers), wrong)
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
func (s *joinedSite) failAllChecks(t *testing.T, length time.Duration) {
	t.Helper()
	const lag = 100 * time.Millisecond
	setAll := func(c hostCondition) {
		for _, h := range s.hosts {
			h.set(t, c)
			time.Sleep(lag)
		}
	}
	over := time.After(length)
	setAll(hostFailsCheck)
	<-over
	setAll(hostHealthy)
}

// A stickyClient has a session at the host that answered its first request.
type stickyClient struct {
	client     *http.Client
	port, host string
}

func newStickyClient(t *testing.T, port string) stickyClient {
	t.Helper()
	jar, err := cookiejar.New(nil)
	must(t, err)
	c := stickyClient{client: visitorClient(0), port: port}
	c.client.Jar = jar
	c.host = getPage(c.client, port, splitRoute{})
	return c
}

// ask returns the page if it is from the client's host.
func (c stickyClient) ask() string {
	page := getPage(c.client, c.port, splitRoute{})
	if page != c.host {
		return fmt.Sprint(page, " in place of ", c.host)
	}
	return page
}

// Only the primary passes the agents' check. When the role moves, all hosts may fail it for a moment. Requests follow the role as quickly as
// behind a static HAProxy, and none reaches a host that never had it.
func TestAgentsCheckSelectsRole(t *testing.T) {
	runsLight(t)
	s := newJoinedSite(t)
	for _, c := range []hostCondition{hostHealthy, hostFailsCheck, hostFailsCheck} {
		s.addHostIn(t, c, defaultService, "")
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
			previous.set(t, hostFailsCheck)
			time.Sleep(election)
			next.set(t, hostHealthy)
			time.Sleep(agentDetection.answering) // A host that fails again sooner is flapping, and gets slower checks.
		})
		for one, answers := range got {
			if wrong := answers.wrong(settled, next.name); len(wrong) > 0 {
				t.Errorf("election of %v, %s: wrong answers after %v: %v", election, one.balancer.Name, settled, wrong)
			}
			if n := answers.count(standby.name); n > 0 {
				t.Errorf("election of %v, %s: the standby got %d requests", election, one.balancer.Name, n)
			}
		}
	}
}
