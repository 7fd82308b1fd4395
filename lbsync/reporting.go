package lbsync

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/publish"
)

// ErrSucceeded is the cause with which to end the context of [Syncer.Run] if another Syncer continues. Then no balancer leaves.
var ErrSucceeded = publish.ErrSucceeded

// reporting tells registries what the balancers serve: the own one, and those of second sites, whose hosts get requests from here, too.
type reporting struct {
	bySite      map[string]*publish.Reporter // see [follow.Service.RemoteSite]; "" is the own registry
	dropped     []*publish.Reporter          // of the previous configuration, for registries that get no reports any more
	changed     chan struct{}
	signals     []chan struct{} // of the reporters
	endsForGood bool
}

func (s *Syncer) newReporting(cfg *config.Config, o Options) reporting {
	all := reporting{bySite: map[string]*publish.Reporter{}, changed: o.servedChanged, endsForGood: o.EndsForGood}
	if cfg.Report == config.ReportOff {
		return all
	}
	sources := map[string]follow.Source{"": s.follower.Source}
	for _, svc := range s.follower.All() {
		if site, _, source := svc.RemoteSite(); site != "" {
			sources[site] = source
		}
	}
	for site, source := range sources {
		changed := make(chan struct{}, 1)
		r := &publish.Reporter{
			Root: cmp.Or(cfg.Report, dirs.Reports), Put: source.Put, Reports: s.reportsFor(site),
			Name: s.name, InstanceID: o.InstanceID, Identities: map[string]publish.Identity{}, Changed: changed, Log: o.Logger,
			List: func(ctx context.Context, dir string) ([]pool.Entry, error) {
				listing, err := source.List(ctx, dir)
				return listing.Entries, err
			},
		}
		if site == "" {
			r.Back, r.Routed = s.follower.Back, map[string]bool{}
			r.HTTPS = map[string]bool{}
			r.Rules = map[string]func() *reports.Rules{}
			r.Newer = s.follower.Newer
			s.follower.WatchNewer(changed)
			for _, t := range s.targets {
				r.Routed[t.conf.Config] = t.router != nil
				r.HTTPS[t.conf.Config] = t.loop.certs.installer != nil
				r.Rules[t.conf.Config] = t.driver.rules.Load
			}
		} else {
			r.Log = r.Log.With("site", "remote")
		}
		if renewer, can := source.(follow.Renewer); can {
			r.Renew = renewer.Renew
		}
		for _, t := range s.targets {
			r.Identities[t.conf.Config] = t.file.Identity(site)
		}
		all.bySite[site], all.signals = r, append(all.signals, changed)
	}
	return all
}

// own returns the reporter for the own registry; nil if reports are off.
func (r *reporting) own() *publish.Reporter { return r.bySite[""] }

// run reports until ctx ends.
func (r *reporting) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	for _, one := range r.dropped {
		group.Go(func() { one.LeaveAll(context.WithoutCancel(ctx)) })
	}
	r.dropped = nil
	for _, one := range r.bySite {
		group.Go(func() { one.Run(ctx) })
	}
	for {
		select {
		case <-r.changed:
			for _, signal := range r.signals {
				notify.Wake(signal)
			}
		case <-ctx.Done():
			return
		}
	}
}

// leave ends the membership of the balancers that end with lbsync. Any other stays a member: it serves on without its lbsync.
func (r *reporting) leave(ctx context.Context, targets []*target) {
	if len(r.bySite) == 0 || errors.Is(context.Cause(ctx), ErrSucceeded) {
		return
	}
	ctx, began := context.WithoutCancel(ctx), time.Now()
	for _, t := range targets {
		if t.hasEnded(ctx, began, r.endsForGood) {
			for _, one := range r.bySite {
				one.Leave(ctx, t.conf.Config)
			}
		}
	}
}

func (r *reporting) succeed(previous reporting) {
	for site, before := range previous.bySite {
		if one := r.bySite[site]; one != nil {
			one.Succeed(before)
		} else {
			r.dropped = append(r.dropped, before)
		}
	}
}

// failure says why a registry does not have the latest reports, the own one first; empty if all have.
func (r *reporting) failure() string {
	for _, site := range slices.Sorted(maps.Keys(r.bySite)) {
		if failure := r.bySite[site].Failure(); failure != "" {
			return strings.TrimPrefix(site+": "+failure, ": ")
		}
	}
	return ""
}

// prefixAt returns the prefix of a service at a second site. The service may have left.
func (s *Syncer) prefixAt(site, service string) (prefix string, isThere bool) {
	svc := s.follower.Service(service)
	if svc == nil {
		return "", false
	}
	remote, prefix, _ := svc.RemoteSite()
	return prefix, remote == site
}

// reportsFor returns a function that makes one report for each service of each balancer that was seen, for the registry of a site. Each call
// overwrites the result of the previous one.
func (s *Syncer) reportsFor(site string) func() []reports.Report {
	var all []reports.Report
	byTarget := make([][]reports.Report, len(s.targets))
	return func() []reports.Report {
		all = all[:0]
		for n, t := range s.targets {
			byTarget[n] = t.reports.fill(byTarget[n], s.name)
			for _, r := range byTarget[n] {
				if site == "" {
					r.Confirmed = idsOf(r.Confirmed, false)
					r.Inherited = inheritedAt(r.Inherited, false)
					all = append(all, r)
				} else if prefix, isThere := s.prefixAt(site, r.Service); isThere {
					all = append(all, forSecondSite(r, prefix))
				}
			}
		}
		return all
	}
}

// idsOf returns those of the second site, or the others.
func idsOf(all []string, remote bool) (ids []string) {
	for _, one := range all {
		if id, isRemote := strings.CutPrefix(one, reports.RemoteKey); isRemote == remote {
			ids = append(ids, id)
		}
	}
	return ids
}

// forSecondSite returns a report as the second site needs it: with its hosts under their keys there, and without those of this site.
func forSecondSite(r reports.Report, prefix string) reports.Report {
	all, kept := r.Hosts, map[netip.AddrPort]bool{}
	r.Prefix, r.Rejected, r.Duplicates, r.Dead, r.Hosts = prefix, nil, nil, nil, []reports.Host{}
	r.Confirmed = idsOf(r.Confirmed, true)
	r.Inherited = inheritedAt(r.Inherited, true)
	for _, h := range all {
		if key, isRemote := strings.CutPrefix(h.Key, reports.RemoteKey); isRemote || key == reports.Unknown {
			h.Key, kept[h.Addr] = key, true
			r.Hosts = append(r.Hosts, h)
		}
	}
	for _, list := range []*[]netip.AddrPort{&r.Failing, &r.Replicas, &r.CheckFailed, &r.Unchecked, &r.Standby, &r.Probation, &r.Unproven} {
		*list = slices.DeleteFunc(*list, func(addr netip.AddrPort) bool { return !kept[addr] })
	}
	return r
}

// inheritedAt returns the hosts of the second site under their keys there, or the others.
func inheritedAt(all map[netip.AddrPort]string, remote bool) map[netip.AddrPort]string {
	if len(all) == 0 {
		return nil
	}
	hosts := map[netip.AddrPort]string{}
	for addr, name := range all {
		if key, isRemote := strings.CutPrefix(name, reports.RemoteKey); isRemote == remote {
			hosts[addr] = key
		}
	}
	return hosts
}
