package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// A troublePeriod is what went wrong from one time to another.
type troublePeriod struct {
	text         string
	began, ended time.Time // ended is zero while it lasts.
}

// begin notes that something goes wrong until end is called.
func (s *troubleSite) begin(format string, args ...any) (end func()) {
	p := &troublePeriod{text: fmt.Sprintf(format, args...), began: time.Now()}
	fmt.Fprintf(s.log, "%v begins: %s\n", p.began.Format(time.StampMilli), p.text)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.troubles = append(s.troubles, p)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		p.ended = time.Now()
		fmt.Fprintf(s.log, "%v is over: %s\n", p.ended.Format(time.StampMilli), p.text)
	}
}

// noteKill notes that a host was killed between a time and now.
func (s *troubleSite) noteKill(began time.Time) { s.allowFailures(began, time.Now()) }

func (s *troubleSite) allowFailures(from, until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kills = append(s.kills, [2]time.Time{from, until})
}

// endUnread is how long HAProxy may not have read yet that the host of a kept connection has ended. It answers a request on such a connection
// by ending the client's, which tries it again if it is no POST.
const endUnread = 20 * time.Millisecond

// isAllowed tells whether a host was killed during a request, or just before it.
func (s *troubleSite) isAllowed(f lbtest.Failure) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.kills, func(kill [2]time.Time) bool {
		return !f.Began.After(kill[1].Add(endUnread)) && !f.Ended.Before(kill[0])
	})
}

// broken returns the requests that should not have failed, and says how many might.
func (s *troubleSite) broken() (failures []lbtest.Failure, allowed int) {
	all := s.load.Failures()
	failures = slices.DeleteFunc(slices.Clone(all), s.isAllowed)
	allowed = len(all) - len(failures)
	if s.lane != nil {
		routed, _ := s.lane.failures()
		failures = append(failures, routed...)
	}
	return failures, allowed
}

// holds tells whether the promise has been kept so far.
func (s *troubleSite) holds() bool {
	failures, _ := s.broken()
	return len(failures) == 0 && !slices.ContainsFunc(s.hosts, func(h *troubleHost) bool { return h.Unexpected.Load() > 0 })
}

// verify ends the load and checks the promise: no request fails, unless the host was killed that had it. A released host gets none. HAProxy
// is still the same process.
func (s *troubleSite) verify(t *testing.T) {
	t.Helper()
	s.load.Stop()
	requests := s.load.Done()
	if s.lane != nil {
		s.lane.stop()
		_, routed := s.lane.failures()
		requests += routed
	}
	failures, allowed := s.broken()
	for _, f := range failures[:min(len(failures), 10)] {
		t.Errorf("a request from %s to %s has failed: %s%s", s.clock(f.Began), s.clock(f.Ended), f.Text, s.during(f))
	}
	for _, h := range s.hosts {
		if n := h.Unexpected.Load(); n > 0 {
			t.Errorf("%s got %d requests after it was released", h.Name, n)
		}
	}
	if s.balancer.Proxy.HasEnded() {
		t.Error("HAProxy has ended")
	}
	if now := workerOf(s.balancer); now != s.worker && !s.reloaded.Load() {
		t.Errorf("HAProxy's worker is %q, at the start %q", now, s.worker)
	}
	t.Logf("%d requests, %d of them failed, %d more were at hosts that were killed; %d troubles within %s",
		requests, len(failures), allowed, len(s.troubles), s.clock(time.Now()))
}

// clock says when something was, from the beginning.
func (s *troubleSite) clock(at time.Time) string {
	return at.Sub(s.began).Round(time.Millisecond).String()
}

// during lists what went wrong at the time of a failure and shortly before.
func (s *troubleSite) during(f lbtest.Failure) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var text strings.Builder
	for _, p := range s.troubles {
		if p.began.After(f.Ended) || !p.ended.IsZero() && p.ended.Before(f.Began.Add(-5*time.Second)) {
			continue
		}
		end := "now"
		if !p.ended.IsZero() {
			end = s.clock(p.ended)
		}
		fmt.Fprintf(&text, "\n\t%s to %s: %s", s.clock(p.began), end, p.text)
	}
	return text.String()
}
