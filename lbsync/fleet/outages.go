package fleet

import (
	"fmt"
	"strings"

	"rollcall/internal/fleet/traffic"
)

// outages says which balancers answer no visitor of the service, or fail some, and why.
func (s Service) outages(prefix string) (all []Problem) {
	without, reasons := map[string][]string{}, []string{} // balancers without an answer, by the reason
	for _, r := range s.Reports {
		if reason := r.outage(len(s.Entries)); reason != "" {
			if without[reason] == nil {
				reasons = append(reasons, reason)
			}
			without[reason] = append(without[reason], r.Balancer())
		}
	}
	for _, r := range s.Reports {
		if r.Stopped {
			all = append(all, Problem{Text: r.Balancer() + " is not running"})
		}
	}
	if len(s.Reports) > 0 && s.running() == 0 {
		all = append(all, Problem{Text: "Requests to " + prefix + " fail: no load balancer is running", IsOutage: true})
	}
	for _, reason := range reasons {
		at := ""
		if len(without[reason]) < s.running() {
			at = " on " + strings.Join(without[reason], ", ")
		}
		all = append(all, Problem{Text: "Requests to " + prefix + " fail" + at + ": " + reason, IsOutage: true})
	}
	if len(reasons) == 0 && s.CountVerdicts(traffic.Degraded) > 0 {
		all = append(all, Problem{Text: prefix + ": " + s.Traffic().ErrorShare() + " of requests failed in the last minute"})
	}
	return all
}

// outage says why a balancer that runs answers no visitor; empty if it answers, or if nobody knows. The state of the hosts comes first: it
// names the cause, and is known without requests.
func (r Report) outage(registered int) string {
	serving, working := r.Serving()
	switch {
	case r.Stopped:
		return ""
	case working > 0 || serving == 0 && !r.Complete:
		return countedOutages[r.Traffic.Verdict]
	case serving == 1:
		return "the only host fails the load balancer's health check"
	case serving > 1:
		return fmt.Sprintf("all %d hosts fail the load balancer's health check", serving)
	case registered == 0:
		return "no host is registered"
	}
	return "no host is in service"
}

var countedOutages = map[traffic.Verdict]string{
	traffic.Failing:  "most requests end in a 5xx, a timeout or a failed connection",
	traffic.Hanging:  "requests hang and no host responds",
	traffic.Unrouted: "no frontend routes to its backend; add use_backend or default_backend to HAProxy's configuration",
}
