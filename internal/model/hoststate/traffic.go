package hoststate

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/traffic"
)

// Traffic is what the balancers that count requests have counted in the last minute, together.
type Traffic struct {
	// IsCounted is false if nothing is known.
	IsCounted bool

	counts    traffic.Counts
	perSecond float64
}

func (t *Traffic) add(c traffic.Counts, seconds int) {
	t.IsCounted, t.counts = true, t.counts.Plus(c)
	t.perSecond += float64(c.Requests) / float64(max(seconds, 1))
}

// PerSecond returns the rate of requests.
func (t Traffic) PerSecond() float64 { return t.perSecond }

// HasErrors reports whether at least one per cent of the requests have failed.
func (t Traffic) HasErrors() bool {
	return t.counts.Failed > 0 && 100*t.counts.Failed >= t.counts.Requests
}

// Rate returns the requests per second in words; empty for unknown.
func (t Traffic) Rate() string {
	if !t.IsCounted {
		return ""
	}
	return FormatRate(t.perSecond)
}

// FormatRate returns a text such as 12/s.
func FormatRate(perSecond float64) string {
	switch {
	case perSecond == 0:
		return "0/s"
	case perSecond < 0.1:
		return "<0.1/s"
	case perSecond < 10:
		return fmt.Sprintf("%.1f/s", perSecond)
	}
	return fmt.Sprintf("%.0f/s", perSecond)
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
func (b *Balancer) IsCounted() bool { return b.Runs() && b.Traffic.Verdict != "" }

// CountVerdicts returns how many balancers that run have one of these verdicts on the service. The empty one is that of a balancer that does
// not count.
func (s *Service) CountVerdicts(verdicts ...traffic.Verdict) int {
	return s.Count(func(b *Balancer) bool { return b.Runs() && slices.Contains(verdicts, b.Traffic.Verdict) })
}

// Add adds what a balancer has counted for a whole service.
func (t *Traffic) Add(b *Balancer) {
	if b.IsCounted() {
		t.add(b.Traffic.Counts, b.Traffic.Seconds)
	}
}

// Traffic returns that of the whole service.
func (s *Service) Traffic() (sum Traffic) {
	for b := range s.Reporting {
		sum.Add(b)
	}
	return sum
}

// TrafficOf returns that of a host. It has no figures if some balancer had no room for the host's: a part would pass for the whole.
func (s *Service) TrafficOf(h *Summary) (sum Traffic) {
	if _, isKnown := h.countedAddress(); !isKnown {
		return Traffic{}
	}
	for b := range s.Reporting {
		switch one, listed := b.Traffic.Hosts[b.AddressOf(h)]; {
		case !b.IsCounted():
		case !listed && b.Traffic.Partial:
			return Traffic{}
		default:
			sum.add(one.Counts, b.Traffic.Seconds)
		}
	}
	return sum
}

// FailedCheckOf returns why a host has failed the health check of some balancer; empty for unknown.
func (s *Service) FailedCheckOf(h *Summary) (check string) {
	_, isKnown := h.countedAddress()
	for b := range s.Reporting {
		if isKnown && b.IsCounted() {
			check = max(check, b.Traffic.Hosts[b.AddressOf(h)].Check)
		}
	}
	return check
}

// countedAddress returns the one by which balancers count for the host. That of a rejected entry may be another's.
func (h *Summary) countedAddress() (addr netip.AddrPort, isKnown bool) {
	addr, err := netip.ParseAddrPort(h.Addr)
	return addr, err == nil && h.State != WordRejected
}

// hangs reports whether some load balancer takes a host with a failed check for hung. One without visitors sees no answers, so any
// other one overrules it.
func (h *Summary) hangs(all []Balancer, check healthcheck.Failure) bool {
	isDisputed := slices.ContainsFunc(all, func(b Balancer) bool {
		return b.Runs() && b.Traffic.Hosts[b.AddressOf(h)].Progress == traffic.Pausing
	})
	return slices.ContainsFunc(all, func(b Balancer) bool {
		return b.Runs() && b.Traffic.Hangs(b.AddressOf(h), check) && (b.Traffic.Requests > 0 || !isDisputed)
	})
}
