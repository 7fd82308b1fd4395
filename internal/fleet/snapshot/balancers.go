package snapshot

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

// reported is what a registry has below the directories of the reports.
type reported struct {
	byPrefix map[string][]hoststate.Balancer
	// others are the files in the directories that are about no service, such as ":members", by the names of those.
	others   map[string][]File
	roster   hoststate.Roster
	machines reports.Machines
	index    uint64

	hasFullNames bool
}

// in returns the files of a directory that is about no service.
func (r *reported) in(dir func(root string) string) []File { return r.others[dir("")] }

// parseAll leaves out the files that it cannot parse.
func parseAll[T any](files []File, parse func(string) (T, error)) (all []T) {
	for _, f := range files {
		if one, err := parse(f.Value); err == nil {
			all = append(all, one)
		}
	}
	return all
}

func (s Source) newReported() *reported {
	return &reported{byPrefix: map[string][]hoststate.Balancer{}, others: map[string][]File{}, hasFullNames: s.FullNames}
}

// add takes the files of a listing at or below a directory of reports. An unreadable report gets the prefix if there is one.
func (r *reported) add(store *Store, root, prefix string, l listing) {
	r.index = cmp.Or(r.index, l.index)
	for _, f := range l.files {
		dir := strings.TrimPrefix(path.Dir(f.Key), root)
		if strings.HasPrefix(dir, "/:") {
			r.others[dir] = append(r.others[dir], f)
			continue
		}
		b, err := store.decode(f.Value)
		if err != nil && dir == "" {
			continue
		} else if err != nil {
			b = hoststate.UnreadableBalancer(path.Base(f.Key))
			b.Prefix = cmp.Or(prefix, strings.ReplaceAll(dir, ":", "/")) // "/a:b" and "/a/b" share a directory.
		}
		b.Key, b.Prefix = f.Key, path.Clean("/"+b.Prefix)
		if prefix == "" || prefix == b.Prefix {
			r.byPrefix[b.Prefix] = append(r.byPrefix[b.Prefix], b)
		}
	}
}

func (r *reported) enroll() *reported {
	for _, f := range slices.Concat(r.in(reports.MemberDir), r.in(reports.AbsenceDir)) {
		r.roster.Add(f.Key, f.Value)
	}
	if !r.hasFullNames {
		r.shortenNames()
	}
	return r
}

// shortenNames leaves the file out of the name of each load balancer whose machine has no other.
func (r *reported) shortenNames() {
	r.machines = reports.Machines{}
	for _, e := range r.roster {
		r.machines.Add(e.Name, e.Config, false)
	}
	for _, balancers := range r.byPrefix {
		for i := range balancers {
			r.machines.Add(balancers[i].Name, balancers[i].Config, balancers[i].Ended)
		}
	}
	for i := range r.roster {
		r.machines.ShortenMember(&r.roster[i].Member)
	}
	for _, balancers := range r.byPrefix {
		for i := range balancers {
			r.machines.Shorten(&balancers[i].Report)
		}
	}
}

// of returns the load balancers of some services, the silent ones too.
func (r *reported) of(prefixes ...string) (all []hoststate.Balancer) {
	for _, prefix := range prefixes {
		all = append(all, r.roster.Complete(prefix, r.byPrefix[prefix])...)
	}
	return all
}

// prefixes returns those that some load balancer follows, sorted.
func (r *reported) prefixes() []string {
	var all []string
	for prefix, balancers := range r.byPrefix {
		if slices.ContainsFunc(balancers, func(b hoststate.Balancer) bool { return !b.Ended || !b.Stopped }) {
			all = append(all, prefix)
		}
	}
	for _, e := range r.roster {
		for _, prefix := range e.Prefixes {
			all = append(all, path.Clean("/"+prefix))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// servicesIn returns the names that load balancers have for the services in some directories, sorted.
func (r *reported) servicesIn(dirs []string) (names []string) {
	for prefix, balancers := range r.byPrefix {
		for i := 0; isInAny(prefix, dirs) && i < len(balancers); i++ {
			names = append(names, balancers[i].Service)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// readAllReports needs one request for any number of services. After an error, the result is empty.
func (s Source) readAllReports(ctx context.Context) (*reported, error) {
	r := s.newReported()
	s.Store.beginReports()
	for _, root := range s.Roots() {
		l, err := s.read(ctx, root, true)
		if err != nil {
			return s.newReported(), err
		}
		r.add(s.Store, root, "", l)
	}
	return r.enroll(), nil
}

// maxSingleReads is how many directories of reports are read one by one.
const maxSingleReads = 16

// readReports reads those about some services. Its cost does not depend on the number of the others.
func (s Source) readReports(ctx context.Context, prefixes ...string) (*reported, error) {
	if len(prefixes) > maxSingleReads {
		if r, err := s.readAllReports(ctx); !IsDenied(err) { // A caller may have access to some directories only.
			return r, err
		}
	}
	r := s.newReported()
	s.Store.beginReports()
	for _, root := range s.Roots() {
		for _, prefix := range prefixes {
			l, err := s.read(ctx, path.Clean(reports.Dir(root, prefix)), false)
			if err != nil {
				return s.newReported(), err
			}
			r.add(s.Store, root, prefix, l)
		}
	}
	if err := s.readOthers(ctx, r, reports.MemberDir, reports.AbsenceDir); err != nil {
		return s.newReported(), err
	}
	return r.enroll(), nil
}

// readOthers adds some directories that are about no service.
func (s Source) readOthers(ctx context.Context, r *reported, dirs ...func(root string) string) error {
	for _, root := range s.Roots() {
		for _, dir := range dirs {
			l, err := s.read(ctx, dir(root), false)
			if err != nil {
				return err
			}
			r.add(s.Store, root, "", l)
		}
	}
	return nil
}

// BalancersOf returns the load balancers of the services with some prefixes, the silent ones too.
func (s Source) BalancersOf(ctx context.Context, prefixes ...string) ([]hoststate.Balancer, error) {
	r, err := s.readReports(ctx, prefixes...)
	return r.of(prefixes...), err
}

// AllBalancers is [Source.BalancersOf] for all services, sorted by prefix.
func (s Source) AllBalancers(ctx context.Context) ([]hoststate.Balancer, error) {
	r, err := s.readAllReports(ctx)
	return r.of(r.prefixes()...), err
}

// HasEnded reports whether the member with a label has lately ended, or was forgotten.
func (s Source) HasEnded(ctx context.Context, label string) bool {
	return slices.ContainsFunc(s.Roots(), func(root string) bool {
		f, _, _ := s.Get(ctx, path.Join(reports.MemberDir(root), label)) // Without an answer, nobody knows.
		m, err := reports.ParseMember(f.Value)
		return err == nil && m.Ended
	})
}

// A Balancer is one load balancer with all its services.
type Balancer struct {
	// ID is its name and a number, such as lb1.0a1b2c3d. One of an older lbsync has none while it reports.
	ID         string   `json:"id,omitempty"`
	Name       string   `json:"name"`
	Config     string   `json:"config"`
	InstanceID string   `json:"instance_id,omitempty"`
	Prefixes   []string `json:"prefixes"`
	// Silent is true if it does not report.
	Silent bool `json:"silent"`

	// Kind and Stopped are from its reports. Since is the time of the latest one, if a node has recorded that they have ceased.
	Kind    string    `json:"-"`
	Stopped bool      `json:"-"`
	Since   time.Time `json:"-"`
	// SettingsFault says which of its settings lbsync cannot use.
	SettingsFault string `json:"-"`
	// Rules, Newer and MoreNewer are copied from its [reports.Member].
	Rules     *reports.Rules   `json:"-"`
	Newer     []reports.Change `json:"-"`
	MoreNewer int              `json:"-"`
	// Keys say that it exists. Its reports come last.
	Keys []string `json:"-"`

	member string // the id in its reports, if the roster lacks it
	name   string // for people
}

// String returns the name that people know it by.
func (b Balancer) String() string { return cmp.Or(b.name, b.Name) }

// Balancers returns all that have not ended, sorted by name and file.
func (s Source) Balancers(ctx context.Context) ([]Balancer, error) {
	r, err := s.readAllReports(ctx)
	return r.balancers(), err
}

func (r *reported) balancers() []Balancer {
	all := make([]Balancer, len(r.roster))
	for i, e := range r.roster {
		all[i] = Balancer{
			ID: path.Base(e.Key), Name: e.Name, Config: e.Config, InstanceID: e.InstanceID, Prefixes: e.Prefixes, Silent: true, Since: e.Since, Keys: []string{e.Key},
			SettingsFault: e.SettingsFault, Newer: e.Newer, MoreNewer: e.MoreNewer, Rules: e.Rules, name: e.Balancer(),
		}
		all[i].Keys = append(all[i].Keys, r.topicKeys(e.Member)...)
	}
	for _, prefix := range slices.Sorted(maps.Keys(r.byPrefix)) {
		for i := range r.byPrefix[prefix] {
			if b := &r.byPrefix[prefix][i]; b.Reports() && !b.Ended {
				all = r.addReport(all, b)
			}
		}
	}
	for _, off := range r.off(nil) { // What is left of its last shutdown would bring a forgotten one back.
		if i := slices.IndexFunc(all, func(b Balancer) bool { return b.Name == off.Name && b.Silent }); i >= 0 {
			all[i].Keys = append(all[i].Keys, off.Keys...)
		}
	}
	slices.SortStableFunc(all, func(a, b Balancer) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Config, b.Config)) })
	return all
}

// topicKeys returns the keys of a member's reports on all topics.
func (r *reported) topicKeys(m reports.Member) (keys []string) {
	for _, topic := range reports.Topics {
		own := topic.Key("", reports.HeaderOf(m))
		for _, f := range r.in(topic.Dir) {
			if strings.HasSuffix(f.Key, own) {
				keys = append(keys, f.Key)
			}
		}
	}
	return keys
}

// addReport adds a report to its load balancer. The first ones are those of the roster.
func (r *reported) addReport(all []Balancer, report *hoststate.Balancer) []Balancer {
	i := slices.IndexFunc(r.roster, func(e hoststate.Enrolled) bool { return e.Wrote(report.Report) })
	if i < 0 {
		isOwn := func(b Balancer) bool {
			isSame := b.ID == "" && b.Name == report.Name && b.Config == report.Config && b.member == report.Member
			// Clones of an older lbsync have no ids, but each has one report for a service.
			return isSame && (b.member != "" || !slices.Contains(b.Prefixes, report.Prefix))
		}
		if i = slices.IndexFunc(all, isOwn); i < 0 {
			i, all = len(all), append(all, Balancer{Name: report.Name, Config: report.Config, member: report.Member, name: report.Balancer()})
		}
		all[i].Prefixes = slices.Compact(append(all[i].Prefixes, report.Prefix))
	}
	b := &all[i]
	b.Silent, b.Kind, b.Stopped, b.Keys = false, report.Kind, b.Stopped || report.Stopped, append(b.Keys, report.Key)
	return all
}
