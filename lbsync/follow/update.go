package follow

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
)

// ErrNeedsSuccessor is returned by [Follower.SetServices] for a change that only a new Follower can make: a second site that no previous
// service had, or a name that has moved to another prefix.
var ErrNeedsSuccessor = errors.New("the change of services needs a reload of lbsync")

// SetServices has a running Follower follow the services of a configuration that differs from its own only in the directories of
// wildcards. The other services continue undisturbed. New ones appear in [Follower.All] when their pools are known, or
// after the delay StartWait. They begin with the saved pools, as at the start. One goroutine at a time may call it.
func (f *Follower) SetServices(ctx context.Context, cfg *config.Config, saved ...map[string]configfile.SavedPool) error {
	for name, conf := range cfg.Services {
		s := f.Service(name)
		if s != nil && s.conf.Prefix != conf.Prefix || conf.Remote != nil && f.options.sites[siteName(conf.Remote)] == nil {
			return ErrNeedsSuccessor
		}
	}
	next, added, err := f.servicesOf(cfg, saved)
	if err != nil {
		return err
	}
	previous := f.All()
	f.publish(previous, added)
	awaitPools(ctx, added, f.options.Timing.StartWait)
	f.publish(next, nil)
	for _, s := range previous {
		if f.Service(s.Name) == nil {
			s.leave()
		}
	}
	return nil
}

// servicesOf returns those of a configuration, sorted by name, and the ones among them that it had to make.
func (f *Follower) servicesOf(cfg *config.Config, saved []map[string]configfile.SavedPool) (all, added []*Service, err error) {
	for _, name := range slices.Sorted(maps.Keys(cfg.Services)) {
		s := f.Service(name)
		if s == nil {
			if s, err = newServiceWithRemote(name, cfg, f.options); err != nil {
				return nil, nil, err
			}
			for _, pools := range saved {
				s.UseSaved(pools)
			}
			s.join()
			added = append(added, s)
		}
		all = append(all, s)
	}
	return all, added, nil
}

func (f *Follower) publish(services, starting []*Service) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Services, f.starting = services, starting
	notify.Wake(f.changed)
}

// awaitPools waits until the pools of the services are known, for a limited time.
func awaitPools(ctx context.Context, services []*Service, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	changed := make(chan struct{}, 1)
	for _, s := range services {
		s.Watch(changed)
		for !s.ownSnapshot().Known && ctx.Err() == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// join adds a service to all that it shares with others. From then on a listing may reach it.
func (s *Service) join() {
	s.drains.add(s)
	if s.wildcard != nil {
		s.mirror.partOf.add(s.mirror)
	}
	if s.remote != nil {
		s.remote.join()
	}
}

// leave takes a service out of all that it shares with others.
func (s *Service) leave() {
	s.drains.remove(s)
	if s.wildcard != nil {
		s.mirror.partOf.remove(s.mirror)
	}
	if s.remote != nil {
		s.remote.leave()
	}
}
