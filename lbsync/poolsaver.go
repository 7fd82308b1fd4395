package lbsync

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/stall"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
)

// saveGap is the shortest time between two writes of a poolSaver.
const saveGap = time.Second

// A poolSaver keeps the pools that only the feeds serve over a restart, as a target keeps its own.
type poolSaver struct {
	file     configfile.PoolsFile
	services atomic.Pointer[[]*follow.Service]
	log      *slog.Logger
	changed  chan struct{} // one slot: some pool has changed
	loaded   atomic.Pointer[map[string]configfile.SavedPool]
	err      error // of the latest write
}

func newPoolSaver(file configfile.PoolsFile, services []*follow.Service, log *slog.Logger) *poolSaver {
	p := &poolSaver{file: file, log: log, changed: make(chan struct{}, 1)}
	p.loaded.Store(new(map[string]configfile.SavedPool))
	p.setServices(services)
	return p
}

// setServices may be called at any time.
func (p *poolSaver) setServices(services []*follow.Service) {
	for _, s := range services {
		s.Watch(p.changed)
	}
	p.services.Store(&services)
	notify.Wake(p.changed)
}

// load gives the services the pools of an earlier run.
func (p *poolSaver) load() {
	saved, err := p.file.Load()
	if err != nil {
		p.log.Warn("failed to load saved pools", "error", err)
	}
	for _, s := range *p.services.Load() {
		s.UseSaved(saved)
	}
	p.loaded.Store(&saved)
}

// wasEmpty reports whether an earlier run has saved a service without hosts. Such a service must not keep the feeds from answering while
// the registry is unreachable. p may be nil.
func (p *poolSaver) wasEmpty(service string) bool {
	if p == nil {
		return false
	}
	saved, found := (*p.loaded.Load())[service]
	return found && len(saved.Hosts) == 0
}

// run saves the pools when they change, and when ctx ends.
func (p *poolSaver) run(ctx context.Context) {
	for ctx.Err() == nil {
		p.save()
		sleep.For(ctx, saveGap)
		if p.err == nil || errors.Is(p.err, stall.ErrStalled) { // A stalled disk gets the pools without a retry.
			select {
			case <-p.changed:
			case <-ctx.Done():
			}
		}
	}
	if !errors.Is(context.Cause(ctx), ErrSucceeded) { // The next configuration begins with it.
		p.save()
	}
}

// save writes the pools. One that is not known yet stays as it was loaded.
func (p *poolSaver) save() {
	if len(*p.services.Load()) == 0 { // A wildcard may bring some.
		return
	}
	pools := map[string]configfile.SavedPool{}
	for _, s := range *p.services.Load() {
		if snap := s.Snapshot(); snap.Known {
			snap.Save(pools)
		} else if saved, found := (*p.loaded.Load())[s.Name]; found {
			pools[s.Name] = saved
		}
	}
	err := p.file.Save(pools)
	if err != nil && p.err == nil {
		p.log.Warn("failed to save last good state", "error", err)
	}
	p.err = err
}
