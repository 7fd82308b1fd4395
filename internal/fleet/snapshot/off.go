package snapshot

import (
	"context"
	"slices"

	"rollcall/internal/fleet/hoststate"
)

// An OffBalancer has shut down in good order, and has not returned.
type OffBalancer struct {
	hoststate.Shutdown
	// Keys are its last reports, and then the record that nodes make from them.
	Keys []string
}

// OffBalancers returns all of them, sorted by name.
func (s Source) OffBalancers(ctx context.Context) ([]OffBalancer, error) {
	r, err := s.readAllReports(ctx)
	return r.off(r.balancers()), err
}

func (r *reported) off(present []Balancer) (all []OffBalancer) {
	for _, f := range r.in(hoststate.ShutdownDir) {
		record, err := hoststate.ParseShutdown(f.Value)
		if err != nil || slices.ContainsFunc(present, func(b Balancer) bool { return b.Name == record.Name }) {
			continue
		}
		all = append(all, OffBalancer{record, append(r.lastReports(record), f.Key)})
	}
	return all
}

func (r *reported) lastReports(of hoststate.Shutdown) (keys []string) {
	for _, prefix := range of.Prefixes {
		for i := range r.byPrefix[prefix] {
			if b := &r.byPrefix[prefix][i]; b.Name == of.Name {
				keys = append(keys, b.Key)
			}
		}
	}
	return keys
}
