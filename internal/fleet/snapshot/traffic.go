package snapshot

import (
	"context"

	"rollcall/internal/model/traffic"
)

// AddTraffic gives the load balancers of a snapshot what they have counted, as far as the caller may read it.
func (s Source) AddTraffic(ctx context.Context, snap *Snapshot) error {
	counted, denied, err := s.ReadTraffic(ctx)
	snap.Denied = append(snap.Denied, denied...)
	snap.Mismatches = map[string]traffic.Mismatch{}
	for _, one := range snap.Services {
		for b := range one.Reporting {
			b.Traffic = counted.At(b.Name, b.Config, b.Member)[b.Service]
			if m := counted[[3]string{b.Name, b.Config, b.Member}].Mismatch; m != (traffic.Mismatch{}) {
				snap.Mismatches[b.Key] = m
			}
		}
	}
	return err
}

// Traffic is what the load balancers have counted.
type Traffic map[[3]string]traffic.Summary

// At returns the services of one load balancer, by their names in lbsync.yaml.
func (t Traffic) At(name, config, member string) map[string]traffic.Service {
	return t[[3]string{name, config, member}].Services
}

// ReadTraffic returns the counters, and the directories of those that the caller's access rule does not cover.
func (s Source) ReadTraffic(ctx context.Context) (counted Traffic, denied []string, err error) {
	counted = Traffic{}
	for _, root := range s.Roots() {
		l, err := s.treeIfAllowed(ctx, traffic.Dir(root))
		if err != nil {
			return nil, nil, err
		}
		for _, f := range l.files {
			if summary, err := traffic.Parse(f.Value); err == nil {
				counted[[3]string{summary.Name, summary.Config, summary.Member}] = summary
			}
		}
		denied = append(denied, l.denied...)
	}
	return counted, denied, nil
}
