// Package feedsettings decides which settings of services go into Traefik's feed, and reports what the readers of the feeds get.
package feedsettings

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/publish"
	"rollcall/lbsync/internal/settings"
)

// readerAge is how long a reader counts after its latest poll. A look with curl must not leave a problem in the status.
const readerAge = time.Minute

// Settings resolves and reports the settings for one lbsync's feeds. It is safe for concurrent use.
type Settings struct {
	registry *follow.Settings
	cfg      atomic.Pointer[config.Config]
	reporter *settings.Reporter
	isAlone  bool
	changed  chan struct{} // one slot
	polls    *polls
}

// polls say who reads the feeds. They outlast a reload of lbsync.
type polls struct {
	traefik, envoy atomic.Pointer[time.Time]
	anyFeed        atomic.Bool
	// needReport never turns false: without a reader, the report has no services.
	needReport atomic.Bool
}

// New is called before the follower runs. isAlone is true for an lbsync without targets.
func New(name string, registry *follow.Settings, cfg *config.Config, isAlone bool) *Settings {
	s := &Settings{
		registry: registry, isAlone: isAlone, changed: make(chan struct{}, 1), polls: &polls{},
		reporter: settings.NewReporter(reports.Header{Name: name, Kind: reports.KindFeed}),
	}
	s.cfg.Store(cfg)
	registry.Watch(s.changed)
	return s
}

// Inherit continues where those of the previous configuration have stopped. Call it before any other method.
func (s *Settings) Inherit(previous *Settings) {
	s.polls = previous.polls
	s.reporter.Inherit(previous.reporter)
}

// SetServices takes a configuration with other directories of wildcards. Call it before their pools are in the feeds.
func (s *Settings) SetServices(cfg *config.Config) {
	s.cfg.Store(cfg)
	notify.Wake(s.changed)
}

// ForTraefik records a poll, and returns the values for its feed by service. Services that nobody has given a setting are left out.
func (s *Settings) ForTraefik() map[string]setting.Values {
	s.polls.traefik.Store(new(time.Now()))
	s.BeginReport()
	wanted := s.registry.Snapshot().Values
	all := map[string]setting.Values{}
	for name, own := range s.cfg.Load().Services {
		if len(wanted[name]) == 0 && own.Protocol == "" && own.RetryOn == "" && own.ResponseTimeout == 0 {
			continue
		}
		all[name] = setting.Values{}
		for key, state := range newService(name, own, wanted[name]).atTraefik(true) {
			all[name][key] = state.Value
		}
	}
	return all
}

// NoteEnvoy records a poll of Envoy.
func (s *Settings) NoteEnvoy() {
	s.polls.envoy.Store(new(time.Now()))
	s.BeginReport()
}

// NoteReader records a request for any feed.
func (s *Settings) NoteReader() {
	s.polls.anyFeed.Store(true)
	notify.Wake(s.changed)
}

// BeginReport has an lbsync with targets report about its feeds too.
func (s *Settings) BeginReport() {
	s.polls.needReport.Store(true)
	notify.Wake(s.changed)
}

// readers expects Traefik at an lbsync that has only feeds, until somebody reads one.
func (s *Settings) readers() readers {
	isRecent := func(poll *time.Time) bool { return poll != nil && time.Since(*poll) < readerAge }
	return readers{
		traefik:    isRecent(s.polls.traefik.Load()) || s.isAlone && !s.polls.anyFeed.Load(),
		envoy:      isRecent(s.polls.envoy.Load()),
		hasRouters: len(s.cfg.Load().Routes) > 0,
	}
}

// Run reports until ctx ends. The reporter may be nil.
func (s *Settings) Run(ctx context.Context, to *publish.Reporter) {
	for !s.isAlone && !s.polls.needReport.Load() {
		select {
		case <-s.changed:
		case <-ctx.Done():
			return
		}
	}
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { s.reporter.Run(ctx, to) })
	for ctx.Err() == nil {
		s.planFor(ctx, s.readers(), s.cfg.Load())
	}
}

// planFor keeps the report up to date until the readers or the services change.
func (s *Settings) planFor(ctx context.Context, r readers, cfg *config.Config) {
	var names []string
	if r.traefik || r.envoy {
		names = slices.Collect(maps.Keys(cfg.Services))
	}
	planner := settings.NewPlanner(r, "", names, cfg)
	for ctx.Err() == nil && r == s.readers() && cfg == s.cfg.Load() {
		s.reporter.Observe(settings.Observation{Plan: planner.Plan(s.registry.Snapshot())})
		select {
		case <-s.changed:
		case <-time.After(readerAge / 10):
		case <-ctx.Done():
		}
	}
}
