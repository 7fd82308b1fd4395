package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

const (
	// schedulingSlack is for a busy machine. Two identical HAProxys already differ by a check interval, as their checks are out of phase.
	schedulingSlack = time.Second
	// lateFailover is the limit in docs/design/lbsync-decisions.md:
	// how much longer a failover to a backup takes if lbsync dies while failing open.
	lateFailover = 3500 * time.Millisecond
	// overloadRecovery is another limit there: how long the last slow hosts of an overload have to recover.
	overloadRecovery = 5 * time.Second
	// lbsyncProbeTime is how long lbsync waits for the answer of a host that fails its check.
	lbsyncProbeTime = 3 * time.Second
)

func (s *comparedSite) play(t *testing.T, plan []situation) {
	t.Helper()
	for _, next := range plan {
		got := s.live(t, next)
		right := s.rightAnswers()
		t.Logf("wrong answers of %d: static %d, HAProxy's checks %d, agents' checks %d", len(got[s.static.port]),
			len(got[s.static.port].Wrong(0, right...)), len(got[s.byHAProxy.port].Wrong(0, right...)), len(got[s.byAgents.port].Wrong(0, right...)))
		if err := s.judge(s.byHAProxy, got, haproxyDetection); err != nil {
			t.Errorf("WORSE with HAProxy's checks: %v", err)
		}
		if err := s.judge(s.byAgents, got, agentDetection); err != nil && !next.lbsyncDead {
			t.Errorf("WORSE with agents' checks: %v", err)
		}
	}
}

// pages returns those of the hosts in a condition that the route leads to, with or without the reserves.
func (s *comparedSite) pages(in situation, c testsite.Condition, withReserves bool) (names []string) {
	for i, h := range s.hosts {
		if in.hosts[i] == c && in.route.leadsTo(s.layout.service(i)) && (withReserves || !s.layout.isReserve(i)) {
			names = append(names, h.Name)
		}
	}
	return names
}

// rightAnswers returns the pages that a client may get now.
func (s *comparedSite) rightAnswers() []string {
	for _, withReserves := range []bool{false, true} {
		if names := s.pages(s.current, testsite.Healthy, withReserves); len(names) > 0 {
			return names
		}
	}
	overloaded := s.pages(s.current, testsite.Overloaded, true)
	if s.layout.rule != "" {
		return append(overloaded, sorryPage)
	}
	return append(overloaded, s.pages(s.current, testsite.FailsCheck, true)...)
}

// judge compares the answers of one of Rollcall's sides with those of the static side.
func (s *comparedSite) judge(one *side, answers map[string]testsite.Visits, d detectionTimes) error {
	rollcall, static := answers[one.port], answers[s.static.port]
	right := s.rightAnswers()
	accepted := slices.Concat(right, s.takenForOverload(one))
	settled := s.current.settledAfter(d)
	if one == s.byHAProxy && s.keepsLargerShare(one) != "" {
		settled += lbsyncProbeTime // Until then, a host that hangs keeps the share for its broken siblings too.
	}
	if got, want := rollcall.Wrong(settled, accepted...), static.Wrong(settled, right...); len(got) > len(want) {
		return fmt.Errorf("wrong answers after %v: %v, static %v", settled, got, want)
	}
	delay := checkInterval
	if s.failsOverLate() {
		delay = lateFailover
	}
	if one == s.byAgents && s.previous.isOverload() {
		delay += overloadRecovery
	}
	allowed := settled - s.current.settledAfter(haproxyDetection) + delay + schedulingSlack
	tolerance := int(allowed / pageGap)
	if got, want := rollcall.Wrong(0, accepted...), static.Wrong(0, right...); len(got) > len(want)+tolerance {
		return fmt.Errorf("wrong answers in all: %v, static %v, tolerance %d", got, want, tolerance)
	}
	if s.current.isOverload() {
		return s.judgeOverload(one, answers, settled)
	}
	return cmp.Or(s.judgeShares(one, rollcall, static, settled), s.judgeFailingOpen(rollcall, max(settled, one.lbsyncBack+checkInterval)))
}

// failsOverLate reports whether lbsync has died while failing open, a host has started to hang, and only backups have recovered.
func (s *comparedSite) failsOverLate() bool {
	wasFailingOpen := !s.previous.lbsyncDead && s.layout.rule == "" && len(s.pages(s.previous, testsite.Healthy, true)) == 0
	startedHanging := slices.ContainsFunc(s.pages(s.current, testsite.Hanging, false), func(name string) bool {
		return !slices.Contains(s.pages(s.previous, testsite.Hanging, false), name)
	})
	needsBackup := len(s.pages(s.current, testsite.Healthy, false)) == 0 && len(s.pages(s.current, testsite.Healthy, true)) > 0
	return s.current.lbsyncDead && wasFailingOpen && startedHanging && needsBackup
}

// judgeShares demands that each visitor gets the service that the static side gives it.
func (s *comparedSite) judgeShares(one *side, rollcall, static testsite.Visits, settled time.Duration) error {
	services := map[string]string{}
	for i, h := range s.hosts {
		services[h.Name] = s.layout.service(i)
	}
	mayGain := []string{s.keepsAllShares(), s.keepsLargerShare(one)}
	var moved testsite.Visits
	for i, a := range rollcall {
		got := services[a.Result]
		want := services[static[i].Result]
		if a.At >= settled && got != "" && want != "" && got != want && !slices.Contains(mayGain, got) {
			moved = append(moved, a)
		}
	}
	if len(moved) > 0 {
		return fmt.Errorf("visitors got the other service after %v: %v", settled, moved)
	}
	return nil
}

// keepsAllShares returns the service that had all visitors when lbsync died, if it is dead.
// That is a limit in docs/design/lbsync-decisions.md.
func (s *comparedSite) keepsAllShares() string {
	rank := map[string]int{}
	for i, c := range s.lastLive.hosts {
		service := s.layout.service(i)
		rank[service] = max(rank[service], rankInSplit(c, service == s.lastLive.route.largerSide()))
	}
	switch {
	case !s.current.lbsyncDead || rank[defaultService] == rank[nextService]:
		return ""
	case rank[defaultService] > rank[nextService]:
		return defaultService
	}
	return nextService
}

// rankInSplit orders hosts as "Routes with two services" does there. The service with the best host gets all visitors.
func rankInSplit(c testsite.Condition, hasLargerShare bool) int {
	switch {
	case c == testsite.Healthy:
		return 3
	case c == testsite.Hanging && hasLargerShare: // It looks overloaded.
		return 2
	case c != testsite.Dead: // It fails open.
		return 1
	}
	return 0
}

// followsCalm reports whether all hosts were healthy in the previous situation, and lbsync has run since.
func (s *comparedSite) followsCalm() bool {
	return s.previous.hosts == allHostsAre(testsite.Healthy) && !s.previous.lbsyncDead && s.current.restart.signal == 0
}

// judgeFailingOpen demands more than the static side does when all checks fail and the pages work. That needs a running lbsync.
func (s *comparedSite) judgeFailingOpen(rollcall testsite.Visits, settled time.Duration) error {
	if s.current.hosts != allHostsAre(testsite.FailsCheck) || s.current.lbsyncDead || s.layout.rule != "" {
		return nil
	}
	if settled > rollcall[len(rollcall)-1].At {
		return fmt.Errorf("lbsync restarted so slowly that no request after %v is left to judge", settled)
	}
	lost := rollcall.Wrong(settled, s.rightAnswers()...)
	if len(lost) == 0 && s.followsCalm() {
		// No page has failed at any time. The first visitors may get the previous route.
		lost = rollcall.Wrong(0, slices.Concat(s.rightAnswers(), s.pages(s.previous, testsite.Healthy, true))...)
	}
	if len(lost) > 0 {
		return fmt.Errorf("all checks fail and the pages work, but requests failed: %v", lost)
	}
	return nil
}
