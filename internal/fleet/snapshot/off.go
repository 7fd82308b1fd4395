package snapshot

import (
	"context"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/model/hoststate"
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

// off also has those that no node has recorded yet.
func (r *reported) off(present []Balancer) []OffBalancer {
	byName := r.lastReports()
	for _, f := range r.in(hoststate.ShutdownDir) {
		if record, err := hoststate.ParseShutdown(f.Value); err == nil {
			byName[record.Name] = OffBalancer{record, append(byName[record.Name].Keys, f.Key)}
		}
	}
	for _, b := range present {
		delete(byName, b.Name)
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b OffBalancer) int { return strings.Compare(a.Name, b.Name) })
}

// offPrefixes returns what the load balancers that are off have followed.
func (r *reported) offPrefixes() (prefixes []string) {
	for _, b := range r.off(nil) {
		prefixes = append(prefixes, b.Prefixes...)
	}
	return prefixes
}

// lastReports returns the load balancers whose reports say that they have shut down, by their names.
func (r *reported) lastReports() map[string]OffBalancer {
	byName := map[string]OffBalancer{}
	for _, prefix := range slices.Sorted(maps.Keys(r.byPrefix)) {
		for i := range r.byPrefix[prefix] {
			if report := &r.byPrefix[prefix][i]; report.Ended && report.Stopped {
				b := byName[report.Name]
				b.Name = report.Name
				b.Since = report.Report.At
				b.Prefixes = append(b.Prefixes, prefix)
				b.Keys = append(b.Keys, report.Key)
				byName[b.Name] = b
			}
		}
	}
	return byName
}
