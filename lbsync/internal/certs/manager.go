package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/route"
	"rollcall/internal/security/sitekeys"
	"rollcall/lbsync/internal/publish"
	"rollcall/lbsync/timing"
	"rollcall/registry/client"
)

// tokenInterval is how often the token of rollcall-https is read.
const tokenInterval = time.Second

// A Registry is [follow.Certificates].
type Registry interface {
	Watch(changed chan<- struct{})
	State() (*https.State, error)
	Routes() (all route.Entries, isKnown bool)
	OpenKeys(ctx context.Context, keys []string) ([]client.SiteKey, error)
}

// Options are what a [Manager] needs.
type Options struct {
	Dir      Dir
	Registry Registry
	// IsOff is true if lbsync.yaml says "https: false". Then only a load balancer that already uses the files takes part.
	IsOff  bool
	Delays timing.Delays
	Log    *slog.Logger
}

// A Manager keeps the certificates of one machine. Its goroutine turns the registry's keys into files and a plan. Each [Balancer] has
// another one that applies the plan, so neither delays a change of hosts.
type Manager struct {
	o         Options
	balancers []*Balancer
	changed   chan struct{} // one slot
	store     *store        // nil before the first round
	token     sitekeys.Token

	plan atomic.Pointer[plan] // nil without HTTPS
	// These say whether the registry shows HTTPS. Both are false until it answers.
	isUsed, isUnused atomic.Bool
}

// NewManager touches no file.
func NewManager(o Options) *Manager {
	m := &Manager{o: o, changed: make(chan struct{}, 1)}
	o.Registry.Watch(m.changed)
	return m
}

// Inherit continues the work of the previous configuration. Neither manager may be running.
func (m *Manager) Inherit(previous *Manager) {
	if m.o.Dir != previous.o.Dir || m.o.IsOff != previous.o.IsOff {
		return
	}
	m.store = previous.store
	m.plan.Store(previous.plan.Load())
	for _, b := range m.balancers {
		for _, before := range previous.balancers {
			if b.o.Report.Config == before.o.Report.Config && b.o.Report.Kind == before.o.Report.Kind {
				b.inherit(before)
			}
		}
	}
}

// Run works until ctx ends. It writes no reports if to is nil. An error means that the process has to be restarted.
func (m *Manager) Run(ctx context.Context, to *publish.Reporter) error {
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, b := range m.balancers {
		group.Go(func() { b.run(ctx) })
		group.Go(func() { b.publisher.Run(ctx, to) })
	}
	for ctx.Err() == nil {
		began := time.Now()
		m.update(ctx)
		if m.store != nil && m.store.isLockedOut {
			return fmt.Errorf("%s was deleted; lbsync exits, because systemd creates that directory only at a start", m.o.Dir)
		}
		rest(ctx, began)
		m.await(ctx)
	}
	return nil
}

// rest lets a burst of changes share the next round.
func rest(ctx context.Context, began time.Time) {
	sleep.For(ctx, min(3*time.Since(began), 250*time.Millisecond))
}

// await returns when the next round is due.
func (m *Manager) await(ctx context.Context) {
	var review, readToken <-chan time.Time
	if p := m.plan.Load(); p != nil && !p.isIdle {
		review = time.After(time.Until(p.reviewAt))
		readToken = time.Tick(tokenInterval)
	}
	for {
		select {
		case <-readToken:
			isDeleted := m.store.hasDir && stampOf(m.o.Dir.Certs()) == stamp{}
			if m.o.Dir.token() == m.token && !isDeleted {
				continue
			}
		case <-m.changed:
		case <-review:
		case <-ctx.Done():
		}
		return
	}
}

// Once installs what the registry has listed, in place of Run. The second pass uses what the first has learnt from the load balancers.
func (m *Manager) Once(ctx context.Context) {
	for range 2 {
		m.update(ctx)
		for _, b := range m.balancers {
			b.update(ctx)
		}
	}
}

// update makes the next plan. Without HTTPS it makes none.
func (m *Manager) update(ctx context.Context) {
	state, refusal := m.o.Registry.State()
	isUsed := state != nil && state.IsUsed()
	m.isUsed.Store(isUsed)
	m.isUnused.Store(!isUsed && (state != nil || refusal != nil))
	if m.o.IsOff && loadMemory(m.o.Dir).saved == "" {
		if isUsed {
			m.publish(&plan{isIdle: true})
		}
		return
	}
	r := m.newRound(state)
	if r == nil {
		return
	}
	p := r.run(ctx)
	if refusal != nil {
		p.err = fmt.Errorf("lbsync cannot read %s: %w", dirs.HTTPS, refusal)
	}
	m.publish(p)
}

// newRound returns nil if neither the registry nor an earlier run has HTTPS. The state is nil for unknown.
func (m *Manager) newRound(state *https.State) *round {
	if m.store == nil {
		m.store = openStore(m.o.Dir)
	}
	r := &round{store: m.store, registry: m.o.Registry, balancers: m.balancers, log: m.o.Log, faults: map[https.Name]string{}}
	r.now = time.Now()
	r.isOff = m.o.IsOff
	r.isKnown = state != nil
	var routes route.Entries
	if r.isKnown && state.IsUsed() {
		routes, r.isKnown = m.o.Registry.Routes()
	}
	if !r.isKnown {
		state = &https.State{}
	}
	isFirst := r.memory.saved == "" && m.plan.Load() == nil
	if isFirst && !state.IsUsed() {
		return nil
	}
	m.token = m.o.Dir.token()
	r.token = m.token
	r.scan()
	if isFirst && r.token != "" {
		r.adoptRedirects()
	}
	r.state = r.memory.merge(state)
	r.sites = r.state.Sites(routes, r.now)
	return r
}

func (m *Manager) publish(p *plan) {
	m.plan.Store(p)
	for _, b := range m.balancers {
		notify.Wake(b.changed)
	}
}

// Served returns the certificate that each expected name gets, and of several the one that expires first. It returns nil unless lbsync
// installs them on this machine. NotAfter is the end of the whole chain.
func (m *Manager) Served() (all map[string]*x509.Certificate) {
	for _, b := range m.balancers {
		seen := b.seen.Load()
		if seen == nil || seen.report.IsExempt {
			continue
		}
		if all == nil {
			all = map[string]*x509.Certificate{}
		}
		for name, leaf := range seen.leaves {
			if other := all[name]; other == nil || leaf.NotAfter.Before(other.NotAfter) {
				all[name] = leaf
			}
		}
	}
	return all
}
