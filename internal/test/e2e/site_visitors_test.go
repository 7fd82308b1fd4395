package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// pageGap is the usual time between two requests to a load balancer.
const pageGap = 100 * time.Millisecond

// numberedVisitor has an address of its own, and asks for [routedName].
func numberedVisitor(number int) testsite.Visitor {
	return testsite.Visitor{IP: testsite.VisitorIP(number), Name: routedName}
}

func askAsVisitor(port string, number int) testsite.Visit {
	return numberedVisitor(number).Visit(context.Background(), port)
}

// waitAsVisitor is askAsVisitor for one who outwaits any queue.
func waitAsVisitor(port string, number int) testsite.Visit {
	v := numberedVisitor(number)
	v.Timeout = time.Minute
	return v.Visit(context.Background(), port)
}

// sendVisitors returns the visits of some numbered visitors to a load balancer.
func sendVisitors(b *testsite.Balancer, count int, gap time.Duration) testsite.Visits {
	return testsite.Visitors{Gap: gap, Send: askAsVisitor}.For(time.Duration(count)*gap, b.Port)[b.Port]
}

// visitDuring sends visitors to all load balancers while something happens.
func (s *site) visitDuring(send func(port string, number int) testsite.Visit, happen func()) map[*testsite.Balancer]testsite.Visits {
	var ports []string
	for _, b := range s.balancers {
		ports = append(ports, b.Port)
	}
	byPort := testsite.Visitors{Gap: pageGap / 2, Send: send}.During(s.owner.Context(), happen, ports...)
	got := map[*testsite.Balancer]testsite.Visits{}
	for _, b := range s.balancers {
		got[b] = byPort[b.Port]
	}
	return got
}

// awaitPages waits until exactly these hosts answer at each load balancer.
func (s *site) awaitPages(t *testing.T, hosts ...*host) {
	t.Helper()
	want := map[string]bool{}
	for _, h := range hosts {
		want[h.Name] = true
	}
	for _, b := range s.balancers {
		pollSlowly(t, time.Minute, fmt.Sprint(b.Name, " serves ", slices.Sorted(maps.Keys(want))), func() bool {
			got := map[string]bool{}
			for number := range 3 * len(s.hosts) {
				got[askAsVisitor(b.Port, number).Result] = true
			}
			return maps.Equal(got, want)
		})
	}
}

// post sends a request that no load balancer repeats, and that a host takes some time for.
func post(ctx context.Context, b *testsite.Balancer, lasts time.Duration) {
	v := testsite.Visitor{Method: http.MethodPost, Path: "/?for=" + lasts.String(), Timeout: time.Hour}
	v.Visit(ctx, b.Port)
}

// reaches sends up to 40 requests to a load balancer, and reports whether one succeeds while a host counts a request. Those of concurrent
// calls count too, because one caller can take all turns of a host in the round robin.
func reaches(t *testing.T, b *testsite.Balancer, h *host) bool {
	t.Helper()
	v := testsite.Visitor{Method: http.MethodPost, Path: "/?tag=" + b.Name, Timeout: time.Hour}
	before := h.Tagged(b.Name)
	var results []string
	for range 40 {
		visit := v.Visit(t.Context(), b.Port)
		after := h.Tagged(b.Name)
		if after > before && visit.Status == http.StatusOK {
			return true
		}
		before = after
		results = append(results, visit.Result)
	}
	t.Logf("the requests to %s have missed %s: %q", b.Name, h.Name, results)
	if b.RuntimeSocket != "" {
		t.Log(askSocket(b.RuntimeSocket, "show stat -1 6 -1"))
	}
	return false
}

// sampleSize is how many requests [site.sample] sends.
const sampleSize = 12

// sample sends requests for a name to the first load balancer. It returns how many have failed, and the hosts that have counted some.
func (s *site) sample(t *testing.T, name string, hosts ...*host) (failed int, reached []*host) {
	t.Helper()
	before := map[*host]int64{}
	for _, h := range hosts {
		before[h] = h.Visits.Load()
	}
	for range sampleSize {
		v := testsite.Visitor{Name: name, Timeout: 2 * time.Second}.Visit(t.Context(), s.balancers[0].Port)
		if v.Status != http.StatusOK {
			t.Logf("a request for %q failed: %s", name, v.Result)
			failed++
		}
	}
	return failed, slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return h.Visits.Load() == before[h] })
}

// wantServed fails the test unless all requests for a name succeed, and each of the hosts gets some.
func (s *site) wantServed(t *testing.T, name string, hosts ...*host) {
	t.Helper()
	if failed, reached := s.sample(t, name, hosts...); failed > 0 || len(reached) < len(hosts) {
		t.Errorf("%d requests for %q fail, and %d of %d hosts get some", failed, name, len(reached), len(hosts))
	}
}

// wantOutage fails the test unless all requests for [shopRoute] fail.
func (s *site) wantOutage(t *testing.T) {
	t.Helper()
	if failed, _ := s.sample(t, shopRoute); failed < sampleSize {
		t.Errorf("only %d of %d requests fail", failed, sampleSize)
	}
}
