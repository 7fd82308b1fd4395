package e2e

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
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
	s := newJoinedSite(t)
	for range sharedHosts {
		s.addHost(t, defaultService, "")
	}
	hosts := s.hosts
	s.addHost(t, nextService, "")
	rollcall := s.addBalancer(t, withHAProxy, "")
	s.awaitPages(t, hosts...)
	s.mustRun(t, append(split(0).command(), "--wait=1m")...)
	rush{load: 1.4, length: 20 * time.Second}.compare(t, rollcall, hosts)
}

// compare sends the rush to some hosts behind Rollcall, and to their twins behind a static HAProxy.
func (r rush) compare(t *testing.T, rollcall *side, hosts []joinedHost) {
	t.Helper()
	var pages, twins []string
	for i, h := range hosts {
		twin := newSharedHost(t, i)
		twin.pageTime.Store(int64(rushPage))
		h.pageTime.Store(int64(rushPage))
		pages = append(pages, h.name)
		twins = append(twins, twin.addr)
	}
	static := startStaticSide(t, "http", defaultService, staticBackend(defaultService, "timeout server 50s", twins))
	pollSlowly(t, time.Minute, "the static side answers", func() bool { return askAsVisitor(static.port, 0) == pages[0] })

	var mu sync.Mutex // guards slowest
	slowest := map[string]time.Duration{}
	ask := func(port string, visitor int) string {
		began := time.Now()
		page := waitForPage(port, visitor, splitRoute{})
		mu.Lock()
		defer mu.Unlock()
		slowest[port] = max(slowest[port], time.Since(began))
		return page
	}
	gap := time.Duration(float64(rushPage) / r.load / float64(len(hosts)*workersPerHost))
	got := askSides(r.length, gap, ask, static, rollcall)
	ours := got[rollcall].wrong(0, pages...)
	theirs := got[static].wrong(0, pages...)
	result := fmt.Sprintf("wrong answers of %d: %v, static %v; slowest answer: %.1f s, static %.1f s",
		len(got[static]), ours, theirs, slowest[rollcall.port].Seconds(), slowest[static.port].Seconds())
	if len(ours) > len(theirs) || slowest[rollcall.port] > slowest[static.port]*5/4 {
		t.Error("WORSE:", result)
	} else {
		t.Log(result)
	}
}

// judgeOverload compares a side with the static one that has a TCP check, while all hosts are overloaded. That needs a running lbsync.
func (s *comparedSite) judgeOverload(one *side, answers map[*side]sideAnswers, settled time.Duration) error {
	if s.current.lbsyncDead {
		return nil
	}
	rollcall := answers[one]
	static := answers[s.staticTCP]
	right := s.rightAnswers()
	from := max(settled, one.lbsyncBack+checkInterval)
	if s.followsCalm() {
		from = 0
		right = append(right, s.pages(s.previous, hostHealthy, true)...) // The first visitors may get the previous route.
	}
	if got, want := rollcall.wrong(from, right...), static.wrong(from, right...); len(got) > len(want) {
		return fmt.Errorf("wrong answers of overloaded hosts after %v: %v, static with a TCP check %v", from, got, want)
	}
	if !s.followsCalm() { // A service that was broken has not passed a check since.
		return nil
	}
	return s.judgeShares(one, rollcall, static, checkInterval)
}

// takenForOverload returns the wrong answers that a side may give because hosts look overloaded. A static HAProxy with a TCP check gives them
// too. These are limits in docs/lbsync-decisions.md.
func (s *comparedSite) takenForOverload(one *side) (answers []string) {
	for _, service := range []string{defaultService, nextService} {
		hosts := s.hostsOf(service)
		mostHang := len(hosts[hostHanging]) > len(hosts[hostHealthy])
		keepsShare := service == s.keepsLargerShare(one)
		if mostHang && s.current.route.leadsTo(service) && (one == s.byAgents || keepsShare) {
			answers = append(answers, "no answer")
		}
		if keepsShare {
			answers = slices.Concat(answers, hosts[hostFailsCheck], []string{"429 Too Many Requests"})
		}
	}
	return answers
}

// keepsLargerShare returns the service that may keep the larger share of the route without a healthy host, because one looks overloaded.
func (s *comparedSite) keepsLargerShare(one *side) string {
	service := s.current.route.largerSide()
	hosts := s.hostsOf(service)
	looksBusy := len(hosts[hostHanging]) > 0 || one == s.byAgents && len(hosts[hostStandby]) > 0
	if !looksBusy || len(hosts[hostHealthy]) > 0 {
		return ""
	}
	return service
}

// hostsOf returns the names of a service's hosts by their present condition.
func (s *comparedSite) hostsOf(service string) map[hostCondition][]string {
	hosts := map[hostCondition][]string{}
	for i, c := range s.current.hosts {
		if s.layout.service(i) == service {
			hosts[c] = append(hosts[c], s.hosts[i].name)
		}
	}
	return hosts
}
