package fleet

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/traffic"
	"rollcall/lbsync/pool"
)

// followTime is how long after a change balancers may differ: one is always the first.
const followTime = 2 * time.Second

// Serving returns how many balancers send requests to a host.
func (s Service) Serving(h Host) int {
	n := 0
	for _, r := range s.Reports {
		if r.serves(h.Key) {
			n++
		}
	}
	return n
}

// running returns how many balancers run.
func (s Service) running() int {
	n := 0
	for _, r := range s.Reports {
		if !r.Stopped {
			n++
		}
	}
	return n
}

// IsFollowed tells whether all balancers do with a host what the registry asks, or have not had the time yet.
func (s Service) IsFollowed(h Host, now time.Time) bool {
	wanted := 0
	if h.State == string(pool.Up) {
		wanted = s.running()
	}
	return s.Serving(h) == wanted || now.Sub(h.Since) < followTime
}

// A Problem is something about a service that is not as it should be.
type Problem struct {
	Text string
	// IsOutage is true if visitors get no answers now.
	IsOutage bool
	// Host is the key of the host that it is about, below the service's prefix; empty if it is about all of the service.
	Host string
	// IsAbsence is true if it is about hosts whose heartbeats have stopped.
	IsAbsence bool
}

// Problems says whether visitors of the service get answers, as far as balancers tell, which hosts do not work, and which balancers do
// not do what the registry asks. The prefix is that of the service.
func (s Service) Problems(prefix string, hosts []Host, now time.Time) []Problem {
	return slices.Concat(s.outages(prefix), s.faults(prefix, hosts, now), s.differences(prefix, hosts, now))
}

// Fault says what is wrong with a host. It is empty for one that works, or is out of service on purpose.
func (s Service) Fault(h Host, now time.Time) string {
	switch {
	case h.IsDrained:
	case h.IsSilent:
		return "no heartbeat"
	case h.State == StateRejected:
		return "entry rejected: " + cmp.Or(pool.Reason(h.Note).Help(), h.Note)
	case h.Fails:
		return "the load balancer's health check fails"
	case h.State == string(pool.Down):
		return "down according to its own health check"
	case h.State == StateHeld && now.Sub(h.Since) >= followTime:
		return h.Note
	case h.State != string(pool.Up):
	case h.Note != "":
		return h.Note
	case s.Serving(h) == 0 && !s.IsFollowed(h, now):
		return "no load balancer reports that it sends requests there: " + s.Reports[0].why()
	case s.failsRequests(h):
		return traffic.HostFault
	}
	return ""
}

// faults names the hosts that do not work, those with the same fault together.
func (s Service) faults(prefix string, hosts []Host, now time.Time) (all []Problem) {
	with, first := map[string][]string{}, []Host{} // keys by their fault, and the first host with each fault
	var latest time.Time                           // of the heartbeats of silent hosts
	for _, h := range hosts {
		fault := s.Fault(h, now)
		if fault == "" {
			continue
		}
		if with[fault] = append(with[fault], h.Key); len(with[fault]) == 1 {
			first = append(first, h)
		}
		if h.IsSilent && h.Since.After(latest) {
			latest = h.Since
		}
	}
	for _, h := range first {
		fault := s.Fault(h, now)
		p := Problem{Text: some(prefix, with[fault]) + ": " + fault, Host: h.Key, IsAbsence: h.IsSilent}
		if h.IsSilent {
			p.Text += " since " + text.Clock(latest, now)
		}
		all = append(all, p)
	}
	return all
}

// differences says which balancers do not do what the registry asks, and why, if others do. There are none if all balancers of the
// service send requests to the same hosts.
func (s Service) differences(prefix string, hosts []Host, now time.Time) (all []Problem) {
	missing, extra := make([][]string, len(s.Reports)), make([][]string, len(s.Reports))
	for _, h := range hosts {
		if n := s.Serving(h); n == 0 || n == s.running() || s.IsFollowed(h, now) {
			continue
		}
		for i, r := range s.Reports {
			switch serves, wanted := r.serves(h.Key), h.State == string(pool.Up); {
			case r.Stopped:
			case wanted && !serves:
				missing[i] = append(missing[i], h.Key)
			case serves && !wanted:
				extra[i] = append(extra[i], h.Key)
			}
		}
	}
	for i, r := range s.Reports {
		if len(missing[i]) > 0 {
			all = append(all, Problem{Text: r.Balancer() + " does not serve " + some(prefix, missing[i]) + ": " + r.why(), Host: missing[i][0]})
		}
		if len(extra[i]) > 0 {
			all = append(all, Problem{Text: r.Balancer() + " still serves " + some(prefix, extra[i]) + ": " + r.why(), Host: extra[i][0]})
		}
	}
	return all
}

// some names the first few of a service's hosts.
func some(prefix string, names []string) string {
	const most = 3
	keys := make([]string, len(names))
	for i, name := range names {
		keys[i] = path.Join(prefix, name)
	}
	if len(keys) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(keys[:most-1], ", "), len(keys)-most+1)
	}
	return strings.Join(keys, ", ")
}

// why says why the balancer does not do what the registry asks.
func (r Report) why() string {
	switch {
	case r.IncompleteReason != "":
		return r.IncompleteReason
	case !r.InSync:
		return `it is not running its latest configuration; run "registry lbsync status" there for details`
	}
	return `run "registry lbsync explain" there for details`
}
