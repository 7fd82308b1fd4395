package snapshot

import (
	"context"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

// Kept returns the latest changes that load balancers keep although their nodes lack them, by key. The registry may have later ones by now.
func (s Source) Kept(ctx context.Context) (map[string]reports.Change, error) {
	members, err := s.List(ctx, reports.MemberDir(s.Reports))
	kept := map[string]reports.Change{}
	for _, f := range members {
		m, _ := reports.ParseMember(f.Value) // An invalid one keeps nothing.
		for _, c := range m.Newer {
			if c.Version > kept[c.Key].Version {
				kept[c.Key] = c
			}
		}
	}
	return kept, err
}

// withKeptMarks returns the files of [dirs.Drains] with the changes that all of some load balancers keep. Those decide who gets requests.
func withKeptMarks(files []File, balancers []hoststate.Balancer) []File {
	if len(balancers) == 0 || len(balancers[0].Newer) == 0 {
		return files
	}
	kept := map[string][]reports.Change{} // A load balancer appears once for each service.
	for i := range balancers {
		kept[balancers[i].Label] = balancers[i].Newer
	}
	all := slices.Collect(maps.Values(kept))
	for _, c := range balancers[0].Newer {
		isLacking := func(changes []reports.Change) bool { return !slices.ContainsFunc(changes, c.SaysSame) }
		if !strings.HasPrefix(c.Key, dirs.Drains+"/") || slices.ContainsFunc(all, isLacking) {
			continue
		}
		files = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Key == c.Key })
		if !c.Deleted {
			files = append(files, File{Key: c.Key, Value: c.Value})
		}
	}
	return files
}
