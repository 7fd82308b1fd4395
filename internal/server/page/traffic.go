package page

import (
	"fmt"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/traffic"
)

// maxNamed is how many services a sentence names.
const maxNamed = 3

// evidence is what the balancers' counters prove about the visitors of all services.
type evidence struct {
	services  int      // that have a balancer
	answering []string // the names of those whose visitors are known to get answers at all balancers that have some

	// Whether some balancer counts, does not count, has requests, has TCP connections that hosts accept, and has requests that fail.
	counted, uncounted, busy, connecting, degraded bool
}

func (e *evidence) add(s *snapshot.Service) {
	running, uncounted := s.Count((*hoststate.Balancer).Runs), s.CountVerdicts("")
	if running == 0 {
		return
	}
	e.services++
	idle, answering := s.CountVerdicts(traffic.Idle), s.CountVerdicts(traffic.Answering)
	if answering > 0 && answering+idle == running {
		e.answering = append(e.answering, s.Label())
	}
	e.counted, e.uncounted, e.busy = e.counted || uncounted < running, e.uncounted || uncounted > 0, e.busy || idle+uncounted < running
	e.connecting, e.degraded = e.connecting || s.CountVerdicts(traffic.Connecting) > 0, e.degraded || s.CountVerdicts(traffic.Degraded) > 0
}

// sentence says as much as is known, when no outage is. Where says at which load balancers; it is empty for all.
func (e *evidence) sentence(where string) string {
	switch n := len(e.answering); {
	case e.degraded:
		return "Some requests have failed."
	case n > 0 && n == e.services:
		return "Requests succeed" + where + "."
	case n > maxNamed:
		return fmt.Sprintf("Requests to %d services succeed%s, and no other is known to fail.", n, where)
	case n > 0:
		return "Requests to " + status.Some(e.answering) + " succeed" + where + "."
	case !e.counted:
		return "Requests are not counted."
	case e.uncounted:
		return "Not all requests are counted."
	case e.connecting:
		return "Hosts accept connections."
	case e.busy:
		return "Too few responses to judge host health."
	}
	return "No requests in the last minute."
}
