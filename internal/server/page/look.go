package page

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/route"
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
	snap     *snapshot.Snapshot
	status   *status.Status
	summary  summary
	problems problems
	services []*service // sorted by prefix
	frames   []frame
	events   []event
	// balancers has no items if there are none.
	balancers, nodes block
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

//nolint:contextcheck,nolintlint // A store never blocks, and all viewers share the result.
func (p *Page) newLook(now time.Time) *look {
	l := &look{id: strconv.FormatUint(rand.Uint64(), 36), at: now, snap: &snapshot.Snapshot{At: now, Routes: &snapshot.Routes{}}}
	notReady := p.opts.Ready()
	source := p.source()
	if notReady == nil {
		l.snap, _ = source.Read(context.Background()) // A store never fails.
		l.frames = p.history.until(context.Background(), now, source.Elsewhere)
		l.events = p.recentEvents(l.snap)
	}
	previous := func(name route.Name) route.Target { return source.PreviousTarget(context.Background(), name) }
	l.status = p.judge.StatusWithRollbacks(l.snap, p.cluster(notReady), previous)
	for _, s := range l.status.Services {
		l.services = append(l.services, newService(s, now))
	}
	incidents := l.status.Incidents()
	l.summary = newSummary(l, incidents, notReady != nil)
	l.problems = newProblems(incidents)
	l.balancers = p.balancerBlock(l)
	l.nodes = p.nodeBlock(l)
	return l
}

func (p *Page) source() snapshot.Source {
	src := snapshot.Source{Store: p.store, Reports: string(p.opts.Reports), WithHTTPS: true}
	if p.opts.Elsewhere != nil {
		src.Elsewhere = p.opts.Elsewhere()
	}
	return src
}

func (p *Page) cluster(notReady error) status.Cluster {
	if p.opts.Cluster != nil {
		return p.opts.Cluster()
	}
	own := status.Node{Name: p.opts.Name}
	if notReady != nil {
		own.Readiness.Failures = []string{notReady.Error()}
	}
	return status.Cluster{Nodes: []status.Node{own}}
}

// host returns the host of a key and its service; nil if there is no such host.
func (l *look) host(key string) (*snapshot.Service, *hoststate.Summary) {
	if s, name := l.snap.ServiceOf(key); s != nil && s.Host(name) != nil {
		return s, s.Host(name)
	}
	return nil, nil
}

// service returns the verdict on a service of the snapshot.
func (l *look) service(of *snapshot.Service) *status.Service {
	return l.status.Services[slices.Index(l.snap.Services, of)]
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
	p.latest, p.views, p.store, p.judge = nil, nil, snapshot.NewStore(p.opts.Store, p.opts.Secret), status.Judge{}
}
