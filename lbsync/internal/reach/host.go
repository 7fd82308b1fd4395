package reach

import (
	"errors"
	"net"
	"syscall"
	"time"

	"rollcall/lbsync/internal/procs"
)

const (
	// maxFailures is how many probes in a row a host must fail to be unreachable.
	maxFailures = 3
	// busyTime is how long a host with a full accept queue may take to accept any connection.
	busyTime = 8 * time.Second
)

// A verdict is what the probes of a host amount to.
type verdict int

const (
	reachable verdict = iota // or nothing is proved
	unchecked
	suspect
	unreachable
)

// A host has the evidence about one [Subject].
type host struct {
	Subject
	verdict    verdict
	probedAt   time.Time // zero before the first result
	wasReached bool

	// The rest is about the probes that have failed in a row.
	failures     int
	failingSince time.Time
	timedOut     bool                 // whether the latest one has
	conns        map[procs.Inode]bool // the load balancer's connections to it; nil before the first look
	acceptedAt   time.Time            // when a new one was seen last
}

// record takes the result of a probe. An error of lbsync's own process, such as too many open files, proves nothing.
func (h *host) record(now time.Time, err error) {
	netErr, isNetErr := errors.AsType[net.Error](err)
	h.timedOut = isNetErr && netErr.Timeout()
	h.probedAt = now
	h.wasReached = h.wasReached || err == nil
	isRefused := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
	// A firewall's rejection over IPv6 has the same error as a security policy that never lets lbsync connect.
	isProhibited := h.wasReached && errors.Is(err, syscall.EACCES)
	hasFailed := isRefused || isProhibited || h.timedOut
	if !hasFailed || h.isExempt() {
		h.failures = 0
		h.conns = nil
		return
	}
	if h.failures == 0 {
		h.failingSince = now
	}
	h.failures++
}

func (h *host) isExempt() bool { return h.MayDiffer && !h.wasReached || h.MayBeBusy && h.timedOut }

// witness takes the load balancer's connections to the host. Only a new one proves anything: a firewall lets the earlier ones continue.
func (h *host) witness(now time.Time, open []procs.Inode) {
	previous := h.conns
	h.conns = make(map[procs.Inode]bool, len(open))
	for _, inode := range open {
		h.conns[inode] = true
		if previous != nil && !previous[inode] {
			h.acceptedAt = now
		}
	}
}

func (h *host) judge() verdict {
	switch {
	case h.isExempt():
		return reachable
	case h.probedAt.IsZero():
		return unchecked
	case h.failures == 0, h.probedAt.Sub(h.acceptedAt) < busyTime:
		return reachable
	case h.verdict == unreachable:
		return unreachable
	case h.failures < maxFailures, h.timedOut && h.probedAt.Sub(h.failingSince) < busyTime:
		return suspect
	}
	return unreachable
}

// dueAt returns the time of the next probe.
func (h *host) dueAt(interval time.Duration) time.Time {
	if h.verdict == suspect {
		return h.probedAt.Add(retryInterval)
	}
	return h.probedAt.Add(interval)
}
