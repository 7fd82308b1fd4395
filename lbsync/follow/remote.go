package follow

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
)

// The second site of a service is a service of its own, with its own registry, view and guard. Only a Snapshot joins the two pools.
// lbsync never waits for the second site.

const (
	// shareTime is how long enough own hosts must be alive before the remote ones are backups again. Each change costs HAProxy a
	// command for every remote host, and nginx a reload.
	shareTime = 30 * time.Second
	// remoteTimeout is how long a single round waits for the second site.
	remoteTimeout = 2 * time.Second
	// savedRemote is added to the name of a service under which the pool of its second site is saved. No service has it in its name.
	savedRemote = " remote"
)

// newServiceWithRemote makes a service of the configuration and, if it has one, its second site.
func newServiceWithRemote(name string, cfg *config.Config, o Options) (*Service, error) {
	conf := cfg.Services[name]
	s := newService(name, conf, o)
	s.isPlaceholder = isPlaceholder(name, cfg)
	s.agentDir = agentDir(cfg)
	if conf.Remote == nil {
		return s, nil
	}
	site, err := o.secondSite(cfg, conf.Remote)
	if err != nil {
		return nil, fmt.Errorf("remote of service %s: %w", name, err)
	}
	conf.Prefix = cmp.Or(conf.Remote.Prefix, conf.Prefix)
	if conf.OnEmpty == guard.OnEmptyFallback { // The fallback servers are the service's own.
		conf.OnEmpty, conf.Fallback = guard.OnEmptyEmpty, nil
	}
	conf.Remote = nil
	s.remote = newService(name, conf, *site)
	s.remote.Watch(s.dirty)
	return s, nil
}

// secondSite returns the options for the services of a second site. They share its client, its drain marks and its wildcards.
func (o Options) secondSite(cfg *config.Config, remote *config.Remote) (_ *Options, err error) {
	name := siteName(remote)
	if site := o.sites[name]; site != nil {
		return site, nil
	}
	o.Logger = o.Logger.With("site", "remote")
	second := *cfg
	second.Endpoints = remote.Endpoints
	if o.Source, err = ConfiguredSource(&second, o.Logger); err != nil {
		return nil, err
	}
	o.drains = newDrains(o, "")
	o.wildcards = map[string]*wildcard{}
	o.back = nil
	o.isRemote = true
	o.sites[name] = &o
	return &o, nil
}

func siteName(remote *config.Remote) string { return strings.Join(remote.Endpoints, ",") }

// RemoteSite returns a name for the registry of the service's second site, the service's prefix there, and that registry. The name is empty
// without a second site.
func (s *Service) RemoteSite() (site, prefix string, source Source) {
	if s.remote == nil {
		return "", "", nil
	}
	return siteName(s.conf.Remote), s.remote.conf.Prefix, s.remote.mirror.source
}

// decideWithRemoteLocked returns the guard's decision, and whether the second site now takes another part.
func (s *Service) decideWithRemoteLocked(now time.Time, balancers balancer) (d guard.Decision, shareChanged bool) {
	if s.remote == nil {
		s.guard.SetReplaceable(false) // The former configuration may have had one.
		return s.guard.Decide(now), false
	}
	s.guard.SetReplaceable(s.remote.passes())
	d = s.guard.Decide(now)
	// The second site does not fail open while the first one works.
	s.remote.SetBalancer("", balancers.backend.Join(guard.Backend{Fallback: d.Passes}), balancers.failing)
	shareChanged = s.share.update(now, d.Alive, s.conf.Remote.Below)
	d.Next = earlier(d.Next, s.share.next())
	return d, shareChanged
}

func (s *Service) passes() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.decided.Passes
}

func (s *Service) remoteStats(share bool) *RemoteStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &RemoteStats{Reachable: s.contact.reachable, Alive: s.decided.Alive, Share: share}
}

// A remoteShare says whether remote hosts are ordinary servers, which share the traffic, or backups.
type remoteShare struct {
	on     bool
	enough time.Time // since when enough own hosts are alive, while on; zero: they are not
}

// update takes the number of own hosts that are alive, and returns whether on has changed.
func (r *remoteShare) update(now time.Time, alive, below int) (changed bool) {
	was := r.on
	switch {
	case alive == 0: // Remote hosts serve in either way. A change would only disturb them.
		r.enough = time.Time{}
	case alive < below:
		r.on, r.enough = true, time.Time{}
	case r.on && r.enough.IsZero():
		r.enough = now
	case r.on && !now.Before(r.next()):
		r.on, r.enough = false, time.Time{}
	}
	return r.on != was
}

// next returns when time alone may change something; zero is never.
func (r *remoteShare) next() time.Time {
	if r.enough.IsZero() {
		return r.enough
	}
	return r.enough.Add(shareTime)
}
