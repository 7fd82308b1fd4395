package page

import (
	"maps"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/catalog"
	"rollcall/internal/fleet/hoststate"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
	"rollcall/registry"
)

// A service is what the registry has about one.
type service struct {
	fleet.Service
	prefix registry.Key
	leases map[string]string // of the entries, in words

	hosts   []fleet.Host
	urgency urgency
}

// A reader reads services from the store. It keeps the reports, which are large and seldom change.
type reader struct {
	opts    Options
	reports map[registry.Key]decodedReport
	routes  judgedRoutes
}

type decodedReport struct {
	text     string
	balancer hoststate.Balancer
}

// services returns all services, sorted by prefix.
func (r *reader) services(now time.Time) []*service {
	var followed []string
	reporting, roster := map[registry.Key][]hoststate.Balancer{}, r.readRoster()
	for _, b := range r.readReports() {
		if prefix, err := registry.ParseKey("/" + b.Prefix); err == nil && !r.isSecret(prefix) {
			followed = append(followed, string(prefix))
			reporting[prefix] = append(reporting[prefix], b)
		}
	}
	found := r.readEntries(followed, now)
	r.readMarks(found)
	for prefix, s := range found {
		for _, b := range roster.Complete(string(prefix), reporting[prefix]) {
			s.AddBalancer(b)
		}
	}
	r.readHistory(found, now)
	return slices.SortedFunc(maps.Values(found), func(a, b *service) int { return strings.Compare(string(a.prefix), string(b.prefix)) })
}

func (r *reader) readMarks(found map[registry.Key]*service) {
	services := map[string]*fleet.Service{}
	for prefix, s := range found {
		services[string(prefix)] = &s.Service
	}
	catalog.AddMarks(services, func(yield func(key, value string) bool) {
		r.files(r.list(drain.Dir))(func(mark *registry.Node) bool {
			return r.isSecret(registry.Key(strings.TrimPrefix(string(mark.Key), drain.Dir))) || yield(string(mark.Key), mark.Value)
		})
	})
}

// name returns the key of a host below the prefix.
func (s *service) name(key registry.Key) string {
	return strings.TrimPrefix(strings.TrimPrefix(string(key), string(s.prefix)), "/")
}

// isLeftEmpty tells whether some host of the service works, and none would without those that go.
func (s *service) isLeftEmpty(goes func(fleet.Host) bool) bool {
	works := func(h fleet.Host) bool {
		return !h.Fails && !h.IsDrained && (s.Serving(h) > 0 || len(s.Reports) == 0 && h.State == string(pool.Up))
	}
	return slices.ContainsFunc(s.hosts, works) && !slices.ContainsFunc(s.hosts, func(h fleet.Host) bool { return works(h) && !goes(h) })
}

// list returns the entries of a directory at all levels; none if it does not exist.
func (r *reader) list(dir registry.Key) []registry.Listing {
	found, err := r.opts.Store.Get(dir, registry.GetOptions{Recursive: true, Uncounted: true})
	if err != nil {
		return nil
	}
	return found.Entries
}

// files yields the files of a listing at all levels, without secret ones.
func (r *reader) files(entries []registry.Listing) func(yield func(*registry.Node) bool) {
	return func(yield func(*registry.Node) bool) {
		for _, e := range entries {
			switch {
			case r.isSecret(e.Key):
			case e.IsDir():
				for file := range r.files(e.Entries) {
					if !yield(file) {
						return
					}
				}
			case !yield(e.Node):
				return
			}
		}
	}
}

func (r *reader) isSecret(key registry.Key) bool {
	return slices.ContainsFunc(r.opts.Secret, func(secret registry.Key) bool { return key == secret || key.IsBelow(secret) })
}

// readReports returns the reports of all balancers, sorted by their keys.
func (r *reader) readReports() []hoststate.Balancer {
	var all []hoststate.Balancer
	decoded := map[registry.Key]decodedReport{}
	for file := range r.files(r.list(r.opts.Reports)) {
		known := r.reports[file.Key]
		if known.text != file.Value {
			report, err := reports.Parse(file.Value)
			if err != nil {
				continue
			}
			known = decodedReport{file.Value, hoststate.NewBalancer(report)}
		}
		decoded[file.Key] = known
		all = append(all, known.balancer)
	}
	r.reports = decoded
	return all
}

// readEntries returns all services with their entries. Followed are the prefixes of the load balancers.
func (r *reader) readEntries(followed []string, now time.Time) map[registry.Key]*service {
	values := func(yield func(key, value string) bool) {
		r.files(r.list(registry.Root))(func(file *registry.Node) bool { return yield(string(file.Key), file.Value) })
	}
	found := map[registry.Key]*service{}
	for _, prefix := range catalog.Prefixes(followed, values) {
		s := &service{prefix: registry.Key(prefix), leases: map[string]string{}, Service: fleet.NewService()}
		for file := range r.files(r.list(s.prefix)) {
			name := s.name(file.Key)
			s.Entries[name] = fleet.Entry{Value: file.Value, Since: file.Since()}
			s.leases[name] = lease(file, now)
		}
		found[s.prefix] = s
	}
	return found
}

// lease says how long an entry lasts without a heartbeat, such as 30s. Heartbeats renew it all the time, so the time left is told only
// when most of it has passed: 9s left of 30s. It is empty for an entry that never expires.
func lease(file *registry.Node, now time.Time) string {
	if !file.HasLease() {
		return ""
	}
	ttl, left := file.TTL(), time.Duration(max(file.TTLSeconds(now), 0))*time.Second
	if left > ttl/3 {
		return text.Span(ttl)
	}
	return text.Span(left) + " left of " + text.Span(ttl)
}
