package status

import (
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/traffic"
)

// A Condition is the verdict on one host, for the page and the metrics.
type Condition int

// The conditions.
const (
	HostIdle    Condition = iota // It gets no requests, and that is no fault.
	HostHealthy                  // A running load balancer has it in service, and it has no fault.
	HostDrained                  // It is out of service on purpose.
	HostFaulty                   // It has a fault, or load balancers differ about it.
	HostFailing                  // It has a part in an outage.
	HostUnknown                  // Its load balancers do not say.
	HostPast                     // It is replaced, or only its drain is left.
)

// ConditionOf judges one of the service's hosts.
func (v *Service) ConditionOf(h *hoststate.Summary, now time.Time) Condition {
	isReplaced := h.State == hoststate.WordMissing && v.Of.Missing[h.Name].IsReplaced
	hasFault := Fault(v.Of, h, now) != ""
	switch {
	case isReplaced, h.State == hoststate.WordGone && h.IsDrained && h.Addr == "":
		return HostPast
	case hasFault && v.IsUnused && v.Worst == OK:
		return HostIdle
	case v.Worst == Outage && (hasFault || v.failsVisitors(h)):
		return HostFailing
	case hasFault:
		return HostFaulty
	case h.Word() == string(hoststate.Unknown):
		return HostUnknown
	case h.IsDrained, h.State == hoststate.WordDrain:
		return HostDrained
	case !IsFollowed(v.Of, h, now):
		return HostFaulty
	case h.State == hoststate.WordUp && v.IsServed(h):
		return HostHealthy
	}
	return HostIdle
}

// IsServed reports whether some running load balancer has a host in service.
func (v *Service) IsServed(h *hoststate.Summary) bool {
	return v.Of.Count(func(b *hoststate.Balancer) bool { return b.Runs() && b.Has(h.Name) }) > 0
}

// failsVisitors reports whether requests to a host fail during an outage. Without figures of its own, it shares those of the service.
func (v *Service) failsVisitors(h *hoststate.Summary) bool {
	return v.Of.Count(func(b *hoststate.Balancer) bool {
		counted, isListed := b.Traffic.Hosts[b.AddressOf(h)]
		hasFailed := b.Traffic.Verdict == traffic.Hanging || counted.Failed > 0 || !isListed && b.Traffic.Partial
		return b.Runs() && b.Traffic.FailsNow() && b.Has(h.Name) && hasFailed
	}) > 0
}
