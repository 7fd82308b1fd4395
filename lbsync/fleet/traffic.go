package fleet

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"rollcall/internal/fleet/traffic"
)

// Traffic is what the balancers that count requests have counted in the last minute, together.
type Traffic struct {
	// IsCounted is false if nothing is known.
	IsCounted bool
	// Check is the output of a host's health check if that fails.
	Check string

	counts    traffic.Counts
	perSecond float64
}

func (t *Traffic) add(c traffic.Counts, seconds int) {
	t.IsCounted, t.counts = true, t.counts.Plus(c)
	t.perSecond += float64(c.Requests) / float64(max(seconds, 1))
}

// Rate returns the requests per second in words; empty for unknown.
func (t Traffic) Rate() string {
	switch {
	case !t.IsCounted:
		return ""
	case t.perSecond == 0:
		return "0/s"
	case t.perSecond < 0.1:
		return "<0.1/s"
	case t.perSecond < 10:
		return fmt.Sprintf("%.1f/s", t.perSecond)
	}
	return fmt.Sprintf("%.0f/s", t.perSecond)
}

// ErrorShare returns the share of requests that have failed in words; empty without requests. Some may have begun before the minute.
func (t Traffic) ErrorShare() string {
	all := max(t.counts.Requests, t.counts.Failed)
	switch {
	case all <= 0:
		return ""
	case t.counts.Failed > 0 && 100*t.counts.Failed < all:
		return "<1%"
	}
	return strconv.FormatInt(100*t.counts.Failed/all, 10) + "%"
}

// IsCounted reports whether the balancer runs, and says what it has counted for the service.
func (r Report) IsCounted() bool { return !r.Stopped && r.Traffic.Verdict != "" }

// CountVerdicts returns how many balancers that run have one of these verdicts on the service. The empty one is that of a balancer that does
// not count.
func (s Service) CountVerdicts(verdicts ...traffic.Verdict) (n int) {
	for _, r := range s.Reports {
		if !r.Stopped && slices.Contains(verdicts, r.Traffic.Verdict) {
			n++
		}
	}
	return n
}

// Traffic returns that of the whole service.
func (s Service) Traffic() (sum Traffic) {
	for _, r := range s.Reports {
		if r.IsCounted() {
			sum.add(r.Traffic.Counts, r.Traffic.Seconds)
		}
	}
	return sum
}

// TrafficOf returns that of a host. It has no figures if some balancer had no room for the host's: a part would pass for the whole.
func (s Service) TrafficOf(h Host) (sum Traffic) {
	addr, err := netip.ParseAddrPort(h.Addr)
	if err != nil || h.State == StateRejected { // Its address may be that of another entry.
		return Traffic{}
	}
	isWhole := true
	for _, r := range s.Reports {
		if r.IsCounted() {
			one, listed := r.Traffic.Hosts[addr]
			sum.add(one.Counts, r.Traffic.Seconds)
			sum.Check, isWhole = max(sum.Check, one.Check), isWhole && (listed || !r.Traffic.Partial)
		}
	}
	if !isWhole {
		return Traffic{Check: sum.Check}
	}
	return sum
}

// failsRequests reports whether a balancer that serves a host has found it failing, while none says that of the whole service.
func (s Service) failsRequests(h Host) bool {
	addr, err := netip.ParseAddrPort(h.Addr)
	found := func(r Report) bool { return r.IsCounted() && r.Traffic.Hosts[addr].Failing && r.serves(h.Key) }
	return err == nil && slices.ContainsFunc(s.Reports, found) && s.CountVerdicts(traffic.Failing, traffic.Hanging) == 0
}
