package lbsync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
)

// How a running Syncer takes other services.

// ErrNeedsSuccessor is returned by [Syncer.SetServices] for a change that only a new Syncer can make, see [Syncer.Succeed].
var ErrNeedsSuccessor = follow.ErrNeedsSuccessor

// SetServices gives a running Syncer the services of a configuration that differs from its own only in the directories of wildcards, see
// [config.Config.Expand]. The other services continue undisturbed. It returns when each target has taken its list, with the
// [Target].Clashes of all. A target that fails keeps its services. One goroutine at a time may call it, and ctx must end when Run does.
func (s *Syncer) SetServices(ctx context.Context, cfg *config.Config) (clashes map[string]string, err error) {
	if ctx.Err() != nil { // The targets may not have taken the previous change.
		return nil, ctx.Err()
	}
	changes := make([]*serviceChange, len(s.targets))
	for i, t := range s.targets {
		at := slices.IndexFunc(cfg.Targets, func(one config.Target) bool { file, _ := one.Paths(); return file == t.conf.Config })
		if at < 0 || t.conf.SetServices == nil {
			return nil, ErrNeedsSuccessor
		}
		changes[i] = &serviceChange{cfg: cfg, names: *cfg.Targets[at].ServiceNames(), follower: s.follower, done: make(chan error, 1)}
	}
	s.feeds.settings.SetServices(cfg)
	if err := s.follower.SetServices(ctx, cfg, s.savedPools()...); err != nil {
		return nil, err
	}
	for i, t := range s.targets {
		t.loop.serviceChanges <- changes[i]
	}
	clashes = map[string]string{}
	for _, c := range changes {
		select {
		case failure := <-c.done:
			err = errors.Join(err, failure)
			maps.Copy(clashes, c.clashes)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	s.feeds.setServices(cfg, s.follower.All(), s.servicesWithoutTarget())
	s.configured.Store(new(cfg.Services))
	return clashes, err
}

// savedPools reads those of all targets and of the feeds. A new service may have had hosts in an earlier run.
func (s *Syncer) savedPools() (all []map[string]configfile.SavedPool) {
	var files []configfile.PoolsFile
	for _, t := range s.targets {
		files = append(files, t.file.Pools())
	}
	if s.feeds.saver != nil {
		files = append(files, s.feeds.saver.file)
	}
	for _, file := range files {
		saved, _ := file.Load() // The start has logged a file that cannot be read.
		all = append(all, saved)
	}
	return all
}

// A serviceChange is handed to the goroutine of a target.
type serviceChange struct {
	cfg      *config.Config
	names    []string // of the target's services
	follower *follow.Follower

	done    chan error        // one slot
	clashes map[string]string // set before done
}

func (c *serviceChange) servicesOf(names []string) []*follow.Service {
	services := make([]*follow.Service, len(names))
	for i, name := range names {
		services[i] = c.follower.Service(name)
	}
	return services
}

func namesOf(services []*follow.Service) []string {
	names := make([]string, len(services))
	for i, s := range services {
		names[i] = s.Name
	}
	return names
}

// WithoutClashes returns the services without the directories whose names the load balancer has already: it would refuse the whole file.
// A service that the target lists stays, so that the load balancer's check reports the mistake. The clashes are for [Target].Clashes.
func (t Target) WithoutClashes(ctx context.Context, cfg *config.Config) (kept []string, clashes map[string]string) {
	if t.FindClashes == nil {
		return t.Services, nil
	}
	var written []string
	for _, one := range cfg.Targets {
		file, _ := one.Paths()
		written = append(written, file)
	}
	found, clashes := t.FindClashes(ctx, written), map[string]string{}
	return slices.DeleteFunc(slices.Clone(t.Services), func(name string) bool {
		if found[name] != "" {
			clashes[name] = found[name]
		}
		return found[name] != "" && (cfg.Services[name].Pattern != "" || cfg.Services[name].Covered)
	}), clashes
}
