package haproxy

import (
	"cmp"
	"net/netip"
	"time"

	"rollcall/internal/model/pool"
)

// departures are the servers of old workers that the serving worker no longer has in service. The map never changes.
type departures map[backendAddr]departure

type departure struct {
	seenAt time.Time
	// isReassigned is true if another backend has the address in service.
	isReassigned bool
}

// next returns the departures after a read of the serving worker's backends.
func (d departures) next(old []oldWorker, serving map[string]runningServers, readBy time.Time) departures {
	if len(old) == 0 {
		return nil
	}
	isUp := map[backendAddr]bool{}
	isUsed := map[netip.AddrPort]bool{}
	for _, servers := range serving {
		for _, s := range servers {
			if s.state == pool.Up {
				isUp[backendAddr{s.backend, s.addr}] = true
				isUsed[s.addr] = true
			}
		}
	}
	next := departures{}
	for _, w := range old {
		for _, s := range w.servers {
			if at := (backendAddr{s.backend, s.addr}); !isUp[at] {
				next[at] = departure{seenAt: cmp.Or(d[at].seenAt, readBy), isReassigned: isUsed[s.addr]}
			}
		}
	}
	return next
}

// usableBackends returns those in which an old worker's request ends at a host of the service. Retries skip some hosts that have stopped,
// but not many, and not an address at which another service answers.
func (d departures) usableBackends(w oldWorker) backendSet {
	surplus := map[string]int{} // of the hosts in service over the others
	hasReassigned := map[string]bool{}
	for _, s := range w.servers {
		one, hasLeft := d[backendAddr{s.backend, s.addr}]
		switch {
		case s.state != pool.Up, s.backup: // An old worker makes no checks, so it does not turn to a backup.
		case !hasLeft:
			surplus[s.backend]++
		case one.isReassigned:
			hasReassigned[s.backend] = true
		default:
			surplus[s.backend]--
		}
	}
	usable := backendSet{}
	for name, n := range surplus {
		usable[name] = n >= 0 && !hasReassigned[name]
	}
	return usable
}
