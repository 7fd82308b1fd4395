package lbsyncd

import (
	"context"
	"maps"
	"slices"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
)

// reviewGap is the time between two reviews of the empty directories of a prefix. Each may cost a reload.
const reviewGap = time.Hour

// reviews say when the empty directories of each prefix may be retired.
type reviews struct {
	gap  time.Duration
	next map[string]time.Time
	due  map[string]bool
}

// isReviewDue records a listing, and reports whether a review is due. After the start and after an empty listing, hosts get time to register:
// there may have been a power failure, or the registry may have lost its data.
func (d *directories) isReviewDue(prefix string, isEmpty bool, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &d.reviews
	if r.next == nil {
		r.next, r.due = map[string]time.Time{}, map[string]bool{}
	}
	if next, known := r.next[prefix]; isEmpty || !now.Before(next) {
		r.next[prefix], r.due[prefix] = now.Add(r.gap), known && !isEmpty
	}
	return r.due[prefix]
}

// takeDue returns the empty directories of the prefixes whose review is due.
func (d *directories) takeDue() record {
	d.mu.Lock()
	defer d.mu.Unlock()
	empty := record{}
	for prefix, isDue := range d.reviews.due {
		names := maps.Clone(d.names[prefix])
		if maps.DeleteFunc(names, func(_ string, gone time.Time) bool { return gone.IsZero() }); isDue && len(names) > 0 {
			empty[prefix] = names
		}
	}
	clear(d.reviews.due)
	return empty
}

// retire forgets those of some directories that are not in use and have been empty for long, and returns their names.
func (d *directories) retire(empty record, isUsed func(name string) bool, now time.Time) (retired []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.used == nil {
		d.used = map[string]bool{}
	}
	for prefix := range empty {
		names := maps.Clone(d.names[prefix])
		for name := range empty[prefix] {
			dir, gone := prefix+"/"+name, names[name] // A host may have registered meanwhile.
			if delete(d.used, dir); isUsed(name) {
				d.used[dir] = true
			} else if !gone.IsZero() && now.Sub(gone) > directoryAge {
				delete(names, name)
				delete(d.removed, dir)
				retired = append(retired, name)
			}
		}
		d.names[prefix] = names
	}
	if len(retired) == 0 {
		return nil, nil
	}
	slices.Sort(retired)
	return retired, d.files.save(d.names)
}

// retireServices makes the reviews that are due.
func (s *Supervisor) retireServices(ctx context.Context) {
	empty := s.directories.takeDue()
	if len(empty) == 0 {
		return
	}
	used, err := s.current.uses(ctx)
	if err != nil {
		s.log.WarnContext(ctx, "cannot tell whether services without hosts are still in use; keeping them", "error", err)
		return
	}
	retired, err := s.directories.retire(empty, used.has, time.Now())
	if err != nil {
		s.log.WarnContext(ctx, "failed to save service names", "error", err)
	}
	if len(retired) > 0 {
		s.log.InfoContext(ctx, "retired services", "services", retired)
	}
}

// uses returns the names of the services that have hosts, or that a route or a load balancer's configuration refers to.
func (in instance) uses(ctx context.Context) (*mentions, error) {
	used, err := readMentions(in.cfg)
	if err != nil {
		return nil, err
	}
	for _, s := range in.syncer.Status().Services {
		if mayHaveHosts(s) || s.Remote != nil && mayHaveHosts(s.Remote.ServiceStatus) {
			used.add(s.Name)
		}
	}
	if len(in.cfg.Routes) == 0 {
		return used, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	routes, err := in.source.List(ctx, dirs.Routes)
	for _, e := range routes.Entries {
		used.add(e.Value)
	}
	return used, err
}

func mayHaveHosts(s follow.ServiceStatus) bool {
	return !s.Reachable || slices.ContainsFunc(s.Hosts, func(h guard.HostStatus) bool {
		return h.Verdict != guard.VerdictOut && h.Verdict != guard.VerdictFallback
	})
}
