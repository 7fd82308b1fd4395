package routes

import (
	"cmp"
	"context"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

// lacksCheck says which service with a share has no host that has passed a health check since the wait began; empty if each has one. A load
// balancer's report may rest on a check of the previous release.
func (w *waiter) lacksCheck(ctx context.Context) (reason string, err error) {
	if w.Wait == 0 || w.wanted.Target.First == "" || w.wanted.Name.IsChallenge() {
		return "", nil
	}
	if len(w.serving) == 0 {
		all, err := w.AllBalancers(ctx)
		if err != nil {
			return "", err
		}
		w.serving = slices.DeleteFunc(all, func(b hoststate.Balancer) bool { return !b.Runs() || w.wanted.Target.ShareOf(b.Service) == 0 })
	}
	snap, err := w.ReadServices(ctx, w.serving)
	if snapshot.IsDenied(err) { // The hosts are secret. The reports have to do.
		return "", nil
	}
	if err != nil {
		return "", err
	}
	for _, s := range snap.Services {
		up := s.Wanting(nil, snap.At)
		if len(up) == 0 && (len(s.Entries) == 0 || hasUnlistedHosts(s)) { // Only the load balancers know its health.
			continue
		}
		w.checks.ForgetDrained(&s.Service, snap.At)
		lack, err := w.checks.LackAmong(ctx, &s.Service, up, 1)
		if err != nil {
			return "", err
		}
		reason = cmp.Or(reason, lack)
	}
	w.WakeAt(w.checks.Due())
	return reason, nil
}

// hasUnlistedHosts reports whether a load balancer serves hosts without an entry here: held ones, or those of a second site.
func hasUnlistedHosts(s *snapshot.Service) bool {
	isUnlisted := func(h reports.Host) bool {
		_, isListed := s.Entries[h.Key]
		return h.Serves() && !isListed
	}
	return s.Count(func(b *hoststate.Balancer) bool { return slices.ContainsFunc(b.Hosts, isUnlisted) }) > 0
}
