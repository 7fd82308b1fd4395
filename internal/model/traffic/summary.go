package traffic

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/healthcheck"
)

// TTL is the time to live of a [Summary] in the registry.
const TTL = 15 * time.Second

// Dir is the directory of all summaries, below that of the reports. Its name hides it from listings and watches of that one.
func Dir(root string) string { return root + dirs.Traffic }

// A Verdict says what the counters of a service prove. Readers take one that they do not know for [Unclear].
type Verdict string

// The verdicts.
const (
	Idle       Verdict = "idle"       // There are no requests.
	Unclear    Verdict = "unclear"    // There are requests, and too few outcomes to tell.
	Answering  Verdict = "answering"  // Hosts answer.
	Connecting Verdict = "connecting" // Hosts accept TCP connections. Nobody knows whether they answer.
	Degraded   Verdict = "degraded"   // Some requests fail.
	Failing    Verdict = "failing"    // Most requests fail.
	Hanging    Verdict = "hanging"    // Requests wait, and none is answered.
	Unrouted   Verdict = "unrouted"   // No frontend leads to the backend, and frontends refuse requests.
)

// IsOutage reports whether most visitors get no answer.
func (v Verdict) IsOutage() bool { return v == Failing || v == Hanging || v == Unrouted }

// Counts are requests that have begun, and requests that have failed.
type Counts struct {
	Requests int64 `json:"n,omitempty"`
	Failed   int64 `json:"failed,omitempty"`
}

// Plus returns the sum.
func (c Counts) Plus(o Counts) Counts { return Counts{c.Requests + o.Requests, c.Failed + o.Failed} }

// A Summary is what one balancer publishes of its traffic. It has no field "v", so that no program takes it for a report.
type Summary struct {
	Version int `json:"traffic"`
	// Name, Config and Member are as in the balancer's reports.
	Name   string `json:"name"`
	Config string `json:"config"`
	Member string `json:"member,omitempty"`
	// Services are by their names in lbsync.yaml. Nothing is known of one that is missing.
	Services map[string]Service `json:"services"`
	// Mismatch is zero unless a frontend refuses all requests of a proxy.
	Mismatch Mismatch `json:"mismatch,omitzero"`
}

// A Service has the present verdict, and the figures of the last Seconds, about a minute.
type Service struct {
	Verdict Verdict `json:"is"`
	Counts
	Seconds int `json:"seconds,omitempty"`
	// LeftOver is true if the verdict is about old requests, and no new ones come: they go elsewhere, or all clients wait.
	LeftOver bool `json:"left_over,omitempty"`
	// Past is true for an outage that has ended. Only an older lbsync sets it: its verdict lasts for a minute.
	Past bool `json:"past,omitempty"`
	// Hosts are those with requests or a failed check. Partial is true if some of them are left out.
	Hosts   map[netip.AddrPort]Host `json:"hosts,omitempty"`
	Partial bool                    `json:"partial,omitempty"`
}

// FailsNow reports whether most requests fail or hang at present.
func (s Service) FailsNow() bool { return (s.Verdict == Failing || s.Verdict == Hanging) && !s.Past }

// Hangs reports whether a host with a failed check hangs.
func (s Service) Hangs(addr netip.AddrPort, check healthcheck.Failure) bool {
	progress := s.Hosts[addr].Progress
	return progress.Hangs(check) || progress == 0 && s.Verdict == Hanging && !s.Past && check.IsTimeout()
}

// HasFailed reports whether many requests of the last minute have failed, whatever the verdict is now.
func (s Service) HasFailed() bool { return exceeds(s.Failed, s.Requests-s.Failed, degradedShare) }

// A Host has the figures of one host of a service. They count attempts, so they include failures that a retry has hidden from the visitor.
type Host struct {
	Counts
	// Check is the output of its latest health check if that has failed.
	Check string `json:"check,omitempty"`
	// Failing is true if it is in service and fails most of its recent requests, while the service has no outage.
	// It is also true for an outlier, so that readers without the next field name the host.
	Failing bool `json:"failing,omitempty"`
	// Outlier says why the balancer has lowered its weight; empty if it has not.
	Outlier Symptom `json:"outlier,omitempty"`
	// Progress is [Hung] or [Pausing] while its check times out. An older lbsync does not set it.
	Progress Progress `json:"progress,omitempty"`
}

func (h Host) urgency() int {
	switch {
	case h.Failing, h.Progress == Hung:
		return 2
	case h.Failed > 0 || h.Check != "" || h.Progress != 0:
		return 1
	}
	return 0
}

const (
	version = 1
	// maxText is the longest summary in bytes, and maxCheck the longest output of a check.
	maxText, maxCheck = 16 << 10, 120
)

// Parse reads a summary from the registry.
func Parse(text string) (s Summary, err error) {
	if err = json.Unmarshal([]byte(text), &s); err == nil && s.Version != version {
		err = errors.New("unsupported traffic summary version " + strconv.Itoa(s.Version))
	}
	return s, err
}

// Text returns the summary as it is written into the registry. If not all fits, services come before hosts, and of each those with a fault.
func (s Summary) Text() string {
	all := s.Services
	s.Version, s.Services = version, map[string]Service{}
	room := maxText - len(toJSON(s))
	fits := func(key, value any) bool {
		size := len(toJSON(key)) + len(toJSON(value)) + len(":,")
		if size > room {
			return false
		}
		room -= size
		return true
	}
	names := slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(all[b].urgency()-all[a].urgency(), strings.Compare(a, b))
	})
	for _, name := range names {
		one := all[name]
		one.Hosts, one.Partial = map[netip.AddrPort]Host{}, len(one.Hosts) > 0
		if !fits(name, one) {
			break
		}
		if s.Services[name] = one; one.Partial {
			room -= len(`,"hosts":{}`)
		}
	}
	for _, urgency := range []int{2, 1, 0} {
		for _, name := range names[:len(s.Services)] {
			one := s.Services[name]
			one.addHosts(all[name].Hosts, urgency, fits)
			s.Services[name] = one
		}
	}
	return toJSON(s)
}

// addHosts adds the hosts of one urgency while they fit.
func (s *Service) addHosts(all map[netip.AddrPort]Host, urgency int, fits func(key, value any) bool) {
	for _, addr := range slices.SortedFunc(maps.Keys(all), netip.AddrPort.Compare) {
		h := all[addr]
		if h.urgency() != urgency {
			continue
		}
		if h.Check = strings.ToValidUTF8(h.Check[:min(len(h.Check), maxCheck)], ""); !fits(addr, h) {
			break
		}
		s.Hosts[addr] = h
	}
	s.Partial = len(s.Hosts) < len(all)
}

func (s Service) urgency() int {
	switch {
	case s.Verdict.IsOutage():
		return 3
	case s.Verdict == Degraded, len(s.failingHosts()) > 0:
		return 2
	case s.Verdict != Idle:
		return 1
	}
	return 0
}

func (s Service) failingHosts() (found []netip.AddrPort) {
	for addr, h := range s.Hosts {
		if h.Failing || h.Progress == Hung {
			found = append(found, addr)
		}
	}
	return found
}

func toJSON(v any) string { return text.MustJSON("traffic summary", v) }
