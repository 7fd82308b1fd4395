package page

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
)

// maxGone is how many hosts of a service are shown that are replaced, or of which only a drain is left.
const maxGone = 20

// A service is the verdict on a service, with the condition of each host.
type service struct {
	*status.Service
	conditions []status.Condition // in the order of the hosts
	hosts      status.HostCount
}

func newService(of *status.Service, now time.Time) *service {
	s := &service{Service: of, conditions: make([]status.Condition, len(of.Of.Hosts))}
	for i := range of.Of.Hosts {
		s.conditions[i] = of.ConditionOf(&of.Of.Hosts[i], now)
		if s.conditions[i] == status.HostHealthy {
			s.hosts.Healthy++
		}
		if s.conditions[i] != status.HostPast {
			s.hosts.All++
		}
	}
	return s
}

var hostTones = map[status.Condition]tone{
	status.HostIdle: toneIdle, status.HostHealthy: toneOK, status.HostDrained: toneDrain, status.HostFaulty: toneWarn,
	status.HostFailing: toneOutage, status.HostUnknown: toneUnknown, status.HostPast: toneIdle,
}

// search returns the indexes of the hosts whose key, address, state, zone or machine has a lower-case text.
func (s *service) search(query string) (found []int) {
	has := func(text string) bool { return strings.Contains(strings.ToLower(text), query) }
	for i := range s.Of.Hosts {
		h := &s.Of.Hosts[i]
		if query == "" || has(s.Of.Key(h.Name)) || has(h.Addr) || has(h.Word()) || has(h.Zone) || has(h.Machine) {
			found = append(found, i)
		}
	}
	return found
}

// mostUrgent returns at most so many of some hosts, in their order. Those with a fault are left out last, and those of [maxGone]
// first, beginning with the oldest.
func (s *service) mostUrgent(hosts []int, most int) []int {
	var faulty, drained, others, past []int
	for _, i := range hosts {
		switch s.conditions[i] {
		case status.HostPast:
			past = append(past, i)
		case status.HostFaulty, status.HostFailing:
			faulty = append(faulty, i)
		case status.HostDrained:
			drained = append(drained, i)
		default:
			others = append(others, i)
		}
	}
	slices.SortStableFunc(past, func(a, b int) int { return s.Of.Hosts[b].Since.Compare(s.Of.Hosts[a].Since) })
	hosts = slices.Concat(faulty, drained, others, past[:min(len(past), maxGone)])
	hosts = hosts[:min(len(hosts), most)]
	slices.Sort(hosts)
	return hosts
}

// A tile is what the page shows of a host.
type tile struct {
	figures
	Path, Key, Machine string // Key is below the prefix.
	Tone               tone
	State, Note        string // a word, and what there is to say of it
	Addr, Since, Zone  string
	// Weight is empty for the default. Check is the output of a failed check.
	Weight, Expiry, Check string
	// Balancers says which load balancers serve it. IsFollowed is false if that is not what the registry asks.
	Balancers  string
	IsFollowed bool
	// IsFree is true if it is drained, and no load balancer uses it any more.
	IsDrained, IsFree bool
	// IsSinceOfState is true if Since says when the state began, and not only when the entry got its value.
	IsSinceOfState bool
	IsOutlier      bool
	// Load is its rate of requests, in per cent of the busiest host's.
	Load int

	perSecond float64
}

// A renderedTile is kept, so that only tiles that have changed are rendered again.
type renderedTile struct {
	tile
	element
}

func (l *look) tileOf(s *status.Service, h *hoststate.Summary) tile {
	t := tile{
		Path: s.Of.Key(h.Name), Key: h.Name, Machine: h.Machine, Addr: h.Addr, Zone: h.Zone,
		Tone: hostTones[s.ConditionOf(h, l.at)], State: h.Word(), Note: noteOf(h), Since: text.Clock(h.Since, l.at),
		Expiry: expiry(s.Of.Entries[h.Name]), Check: h.Check,
		Balancers: h.ServedBy, IsFollowed: status.IsFollowed(s.Of, h, l.at),
		IsDrained: h.IsDrained, IsOutlier: h.IsOutlier,
	}
	t.IsSinceOfState = h.IsSilent || t.State == hoststate.WordDown || t.State == hoststate.WordRejected
	t.IsFree = h.IsDrained && l.snap.IsSafeToStop(t.Path)
	if s.IsServed(h) { // The figures of any other are those of requests that it no longer gets.
		counted := s.Of.TrafficOf(h)
		t.figures = newFigures(counted)
		t.perSecond = counted.PerSecond()
	}
	if h.Weight > 0 && h.Weight != pool.DefaultWeight {
		t.Weight = strconv.Itoa(h.Weight)
	}
	if h.ServedBy == "" && s.Reporting > 0 {
		t.Balancers = "none"
	}
	return t
}

func noteOf(h *hoststate.Summary) string {
	rest, isOfDrain := strings.CutPrefix(h.Note, "drained ")
	switch {
	case isOfDrain && h.Word() == hoststate.WordDrain:
		return rest // "drain by anna"
	case h.Note != "":
		return "(" + h.Note + ")"
	case h.State == hoststate.WordHeld:
		return "(no longer registered)"
	}
	return ""
}

// expiry warns of an entry whose TTL has mostly passed. It is empty for any other.
func expiry(e hoststate.Entry) string {
	if e.TTL == 0 || e.Left > e.TTL/3 {
		return ""
	}
	return "expires in " + text.Span(e.Left) + " without a heartbeat"
}

// tilesOf returns the tiles of some hosts, with their loads.
func (l *look) tilesOf(s *service, hosts []int) []tile {
	all := make([]tile, len(hosts))
	busiest := 0.0
	for i, host := range hosts {
		all[i] = l.tileOf(s.Service, &s.Of.Hosts[host])
		busiest = max(busiest, all[i].perSecond)
	}
	for i := range all {
		if all[i].perSecond > 0 {
			all[i].Load = max(1, int(100*all[i].perSecond/busiest))
		}
	}
	return all
}
