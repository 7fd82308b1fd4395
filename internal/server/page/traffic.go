package page

import (
	"fmt"
	"strings"

	"rollcall/internal/fleet/traffic"
	"rollcall/registry"
)

// readTraffic adds to the services' reports what their balancers have counted.
func (r *reader) readTraffic(services []*service) {
	type balancer struct{ name, config, member string }
	summaries := map[balancer]traffic.Summary{}
	for file := range r.files(r.list(registry.Key(traffic.Dir(string(r.opts.Reports))))) {
		if s, err := traffic.Parse(file.Value); err == nil {
			summaries[balancer{s.Name, s.Config, s.Member}] = s
		}
	}
	for _, s := range services {
		for i, report := range s.Reports {
			s.Reports[i].Traffic = summaries[balancer{report.Name, report.Config, report.Member}].Services[report.Service]
		}
	}
}

// evidence is what the balancers' counters prove about the visitors of all services.
type evidence struct {
	services  int      // that have a balancer
	answering []string // the prefixes of those whose visitors are known to get answers at all balancers that have some

	// Whether some balancer counts, does not count, has requests, has TCP connections that hosts accept, and has requests that fail.
	counted, uncounted, busy, connecting, degraded bool
}

func (e *evidence) add(s *service) {
	running, uncounted := 0, s.CountVerdicts("")
	for _, r := range s.Reports {
		if !r.Stopped {
			running++
		}
	}
	if running == 0 {
		return
	}
	e.services++
	idle, answering := s.CountVerdicts(traffic.Idle), s.CountVerdicts(traffic.Answering)
	if answering > 0 && answering+idle == running {
		e.answering = append(e.answering, string(s.prefix))
	}
	e.counted, e.uncounted, e.busy = e.counted || uncounted < running, e.uncounted || uncounted > 0, e.busy || idle+uncounted < running
	e.connecting, e.degraded = e.connecting || s.CountVerdicts(traffic.Connecting) > 0, e.degraded || s.CountVerdicts(traffic.Degraded) > 0
}

// sentence says as much as is known, when no outage is.
func (e *evidence) sentence() string {
	const most = 3
	switch n := len(e.answering); {
	case e.degraded:
		return "Some requests have failed."
	case n > 0 && n == e.services:
		return "Requests succeed."
	case n > most:
		return fmt.Sprintf("Requests to %s and %d more succeed.", strings.Join(e.answering[:most-1], ", "), n-most+1)
	case n > 0:
		return "Requests to " + strings.Join(e.answering, ", ") + " succeed."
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
