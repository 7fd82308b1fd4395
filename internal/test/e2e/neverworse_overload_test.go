package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// A rush is more visitors than the hosts can serve.
type rush struct {
	load   float64 // as a share of what the hosts can serve
	length time.Duration
}

// rushPage is how long a page occupies a worker during a rush.
const rushPage = 500 * time.Millisecond

// testRush compares Rollcall with a static HAProxy that has a TCP check. Each side has its own hosts, so its choices decide how long their
// queues get. An idle canary has a share of 0.
func testRush(t *testing.T) {
	s := startSite(t, twoServices)
	for range sharedHosts {
		s.addHost(t, defaultService, "")
	}
	hosts := s.hosts
	s.addHost(t, nextService, "")
	rollcall := s.addBalancer(t, withHAProxy)
	s.awaitPages(t, hosts...)
	s.mustRun(t, append(split(0).command(), "--wait=1m")...)
	rush{load: 1.4, length: 20 * time.Second}.compare(t, rollcall, hosts)
}

// compare sends the rush to some hosts behind Rollcall, and to their twins behind a static HAProxy.
func (r rush) compare(t *testing.T, rollcall *testsite.Balancer, hosts []*host) {
	t.Helper()
	var pages, twins []string
	for i, h := range hosts {
		twin := startNumbered(t, i, "")
		twin.SetPageTime(rushPage)
		h.SetPageTime(rushPage)
		pages = append(pages, h.Name)
		twins = append(twins, twin.Addr())
	}
	static := startStaticSide(t, "http", defaultService, staticBackend(defaultService, "timeout server 50s", twins))
	pollSlowly(t, time.Minute, "the static side answers", func() bool { return askAsVisitor(static, 0).Result == pages[0] })

	gap := time.Duration(float64(rushPage) / r.load / float64(len(hosts)*workersPerHost))
	got := testsite.Visitors{Gap: gap, Send: waitAsVisitor}.For(r.length, static, rollcall.Port)
	ours := got[rollcall.Port]
	theirs := got[static]
	result := fmt.Sprintf("Rollcall: %v; static: %v", ours, theirs)
	if len(ours.Wrong(0, pages...)) > len(theirs.Wrong(0, pages...)) || ours.Slowest() > theirs.Slowest()*5/4 {
		t.Error("WORSE:", result)
	} else {
		t.Log(result)
	}
}

// judgeOverload compares a side with the static one that has a TCP check, while all hosts are overloaded. That needs a running lbsync.
func (s *comparedSite) judgeOverload(one *side, answers map[string]testsite.Visits, settled time.Duration) error {
	if s.current.lbsyncDead {
		return nil
	}
	rollcall := answers[one.port]
	static := answers[s.staticTCP.port]
	right := s.rightAnswers()
	from := max(settled, one.lbsyncBack+checkInterval)
	if s.followsCalm() {
		from = 0
		right = append(right, s.pages(s.previous, testsite.Healthy, true)...) // The first visitors may get the previous route.
	}
	if got, want := rollcall.Wrong(from, right...), static.Wrong(from, right...); len(got) > len(want) {
		return fmt.Errorf("wrong answers of overloaded hosts after %v: %v, static with a TCP check %v", from, got, want)
	}
	if !s.followsCalm() { // A service that was broken has not passed a check since.
		return nil
	}
	return s.judgeShares(one, rollcall, static, checkInterval)
}

// takenForOverload returns the wrong answers that a side may give because hosts look overloaded. A static HAProxy with a TCP check gives them
// too. These are limits in docs/design/lbsync-decisions.md.
func (s *comparedSite) takenForOverload(one *side) (answers []string) {
	for _, service := range []string{defaultService, nextService} {
		hosts := s.hostsOf(service)
		mostHang := len(hosts[testsite.Hanging]) > len(hosts[testsite.Healthy])
		keepsShare := service == s.keepsLargerShare(one)
		if mostHang && s.current.route.leadsTo(service) && (one == s.byAgents || keepsShare) {
			answers = append(answers, testsite.NoAnswer)
		}
		if keepsShare {
			answers = slices.Concat(answers, hosts[testsite.FailsCheck], []string{"429 Too Many Requests"})
		}
	}
	return answers
}

// keepsLargerShare returns the service that may keep the larger share of the route without a healthy host, because one looks overloaded.
func (s *comparedSite) keepsLargerShare(one *side) string {
	service := s.current.route.largerSide()
	hosts := s.hostsOf(service)
	looksBusy := len(hosts[testsite.Hanging]) > 0 || one == s.byAgents && len(hosts[testsite.Standby]) > 0
	if !looksBusy || len(hosts[testsite.Healthy]) > 0 {
		return ""
	}
	return service
}

// hostsOf returns the names of a service's hosts by their present condition.
func (s *comparedSite) hostsOf(service string) map[testsite.Condition][]string {
	hosts := map[testsite.Condition][]string{}
	for i, c := range s.current.hosts {
		if s.layout.service(i) == service {
			hosts[c] = append(hosts[c], s.hosts[i].Name)
		}
	}
	return hosts
}
