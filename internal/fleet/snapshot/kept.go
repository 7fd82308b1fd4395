package snapshot

import (
	"context"
	"slices"
	"strings"

	"rollcall/internal/fleet/hoststate"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/reports"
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

// withKeptMarks returns the files of [drain.Dir] with the changes that all load balancers keep, because those decide who gets requests.
func withKeptMarks(files []File, roster hoststate.Roster) []File {
	if len(roster) == 0 {
		return files
	}
	for _, c := range roster[0].Newer {
		isLacking := func(e hoststate.Enrolled) bool { return !slices.ContainsFunc(e.Newer, c.SaysSame) }
		if !strings.HasPrefix(c.Key, drain.Dir+"/") || slices.ContainsFunc(roster, isLacking) {
			continue
		}
		files = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Key == c.Key })
		if !c.Deleted {
			files = append(files, File{Key: c.Key, Entry: hoststate.Entry{Value: c.Value}})
		}
	}
	return files
}
