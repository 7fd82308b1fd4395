package page

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/fleet/routehealth"
	"rollcall/lbsync/fleet"
	"rollcall/registry"
)

const (
	// interval is the time between two looks at the registry while somebody has the page open.
	interval = 500 * time.Millisecond
	// keepFor is how long a look is kept when nobody asks for it.
	keepFor = 10 * time.Second
)

// A look is what the registry has at one time. All viewers share it, and each sees a [view] of it.
type look struct {
	id       string
	at       time.Time
	next     time.Time // when it is too old
	summary  summary
	services []*service // those with a problem first
	absences []absence
	nodes    table
	routes   routehealth.List
	routed   routehealth.Services // empty without routes
}

// look returns what the registry has now.
func (p *Page) look() *look {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, last := time.Now(), p.latest
	if last != nil && now.Before(last.next) {
		return last
	}
	l := p.newLook(now)
	l.next = now.Add(interval)
	if last != nil { // The first look decodes all reports, later ones only those that have changed.
		l.next = now.Add(max(interval, 10*time.Since(now))) // In a large registry this takes a tenth of a processor at most.
	}
	p.latest = l
	p.forget.Reset(time.Until(l.next) + keepFor)
	return l
}

func (p *Page) newLook(now time.Time) *look {
	l := &look{id: strconv.FormatUint(rand.Uint64(), 36), at: now, routed: routehealth.Services{}}
	var sum summary
	if err := p.opts.Ready(); err != nil {
		sum.add(problem{Problem: fleet.Problem{Text: "This node is not ready: " + err.Error()}, Link: "#nodes"})
		sum.isBlind = true
	} else {
		l.services, l.absences = p.reader.services(now), p.reader.absences()
		p.reader.readTraffic(l.services)
		l.routes = p.reader.readRoutes()
	}
	for _, a := range l.absences {
		sum.add(a.problem(now))
	}
	l.nodes = p.nodes(&sum, now)
	for _, s := range l.services {
		s.hosts = s.Hosts(now)
		s.urgency = sum.addService(s, l.routes, now)
		sum.isBlind = sum.isBlind || len(l.absences) > 0 && len(s.Reports) == 0
		if len(l.routes.Routes) > 0 {
			l.routed.Add(string(s.prefix), s.Service, s.hosts)
		}
	}
	sum.addRoutes(l, p.opts.Reports)
	slices.SortStableFunc(l.services, func(a, b *service) int { return int(b.urgency - a.urgency) })
	sum.sort()
	l.summary = sum
	return l
}

// serviceOf returns the service that a key is below, the nearest of several; nil if there is none.
func (l *look) serviceOf(key registry.Key) (found *service) {
	for _, s := range l.services {
		if key.IsBelow(s.prefix) && (found == nil || s.prefix.IsBelow(found.prefix)) {
			found = s
		}
	}
	return found
}

// host returns the host of a key and its service; nil if there is no such host.
func (l *look) host(key registry.Key) (*service, fleet.Host) {
	if s := l.serviceOf(key); s != nil {
		if i, there := slices.BinarySearchFunc(s.hosts, s.name(key), func(h fleet.Host, name string) int { return strings.Compare(h.Key, name) }); there {
			return s, s.hosts[i]
		}
	}
	return nil, fleet.Host{}
}

// lookAgain has the next look show what a viewer has just changed.
func (p *Page) lookAgain() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latest = nil
}

// forgetAll frees the memory when nobody has looked for a while.
func (p *Page) forgetAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latest, p.views, p.reader = nil, nil, reader{opts: p.opts}
}
