// Package catalog decides which directories are services and which hosts are missing, for the web page and the command line. It has no
// network.
package catalog

import (
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// Prefixes returns those of all services, sorted: the directories that load balancers follow, and outside of those the topmost ones in
// which some value is an IP address. Values are those of all files, by their keys.
func Prefixes(followed []string, values iter.Seq2[string, string]) []string {
	found := map[string]bool{}
	for _, prefix := range followed {
		found[prefix] = true
	}
	for key, value := range values {
		if dir := path.Dir(key); dir != "/" && !found[dir] && IsAddress(value) {
			found[dir] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(dir string) bool {
		return !slices.Contains(followed, dir) && slices.ContainsFunc(roster.Above(dir), func(above string) bool { return found[above] })
	})
}

// IsAddress reports whether a value is an entry with an IP address. A DNS name cannot be told from a setting.
func IsAddress(value string) bool {
	server, err := pool.ParseValue(value, 1)
	return err == nil && server.Host == ""
}

// AddMarks gives services, by their prefixes, the values of the keys below [drain.Dir]. They share the marks of machines.
func AddMarks(services map[string]*fleet.Service, marks iter.Seq2[string, string]) {
	machines := map[string]string{}
	for _, s := range services {
		s.Machines = machines
	}
	for key, value := range marks {
		drained := strings.TrimPrefix(key, drain.Dir)
		if strings.LastIndexByte(drained, '/') == 0 {
			machines[drained[1:]] = value
		}
		for i := range len(drained) {
			if drained[i] != '/' {
				continue
			}
			if s := services[drained[:max(i, 1)]]; s != nil {
				s.Drained[drained[i+1:]] = value
			}
		}
	}
}

// DismissalKey has the time up to which the missing hosts of a service are dismissed. Root is the directory of the reports.
func DismissalKey(root, prefix string) string { return reports.Dir(DismissalDir(root), prefix) }

// DismissalDir is the directory of each [DismissalKey].
func DismissalDir(root string) string { return reports.AbsenceDir(root) + "/:hosts" }

// AddChanges adds the missing hosts, the times of recent changes and conflicting registrations to a service that has its entries and
// drain marks. A host is missing if it expired without notice in the last day, after the value of the [DismissalKey].
func AddChanges(s *fleet.Service, prefix string, changes []client.HostChange, dismissal string, now time.Time) {
	dismissed, _ := time.Parse(time.RFC3339Nano, dismissal) // Another value dismisses nothing.
	dir := strings.TrimSuffix(prefix, "/") + "/"
	for _, c := range changes {
		name, isBelow := strings.CutPrefix(c.Key, dir)
		if !isBelow {
			continue
		}
		switch entry, exists := s.Entries[name]; {
		case exists && c.Ended.IsZero():
			entry.Since, entry.Rival = c.Since, c.Conflict
			s.Entries[name] = entry
		case !exists && c.Expired && c.Ended.After(dismissed) && now.Sub(c.Ended) <= reports.AbsenceTTL && !gaveNotice(s, c):
			s.Expired[name] = fleet.Entry{Value: c.Value, Since: c.Since}
		}
	}
}

func gaveNotice(s *fleet.Service, c client.HostChange) bool {
	server, _ := pool.ParseValue(c.Value, 1) // Changes have only valid values.
	_, leaves := s.Machines[drain.Machine(c.Key, server.InstanceID)]
	return leaves || server.State == pool.Drain
}
