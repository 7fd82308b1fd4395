package roster

import (
	"context"
	"path"
	"slices"
	"strings"

	"rollcall/internal/fleet/hoststate"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// An Entry is one balancer with all its services.
type Entry struct {
	// ID is its name and a number, such as lb1.0a1b2c3d. One of an older lbsync has none while it reports.
	ID         string   `json:"id,omitempty"`
	Name       string   `json:"name"`
	Config     string   `json:"config"`
	InstanceID string   `json:"instance_id,omitempty"`
	Prefixes   []string `json:"prefixes"`
	// Silent is true if it does not report.
	Silent bool `json:"silent"`

	keys []string // that say that it exists; its reports come last
}

// List returns all balancers that have not ended, sorted by name and file.
func (r Registry) List(ctx context.Context) ([]Entry, error) {
	resp, err := r.Client.Get(ctx, r.Root, client.GetOptions{Recursive: true, Sorted: true, At: r.At})
	if client.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	roster, err := r.roster(ctx)
	all := make([]Entry, len(roster))
	for i, e := range roster {
		all[i] = Entry{path.Base(e.Key), e.Name, e.Config, e.InstanceID, e.Prefixes, true, []string{e.Key}}
	}
	for _, dir := range resp.Node.Nodes {
		for _, n := range dir.Nodes {
			if report, err := reports.ParseAbout(n.Value, ""); err == nil && !report.Ended && !strings.HasPrefix(path.Base(dir.Key), ":") {
				all = addReport(all, roster, report, n.Key)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Entry) int { return strings.Compare(a.Name+" "+a.Config, b.Name+" "+b.Config) })
	return all, err
}

// addReport adds a report to its balancer. The first entries are those of the roster.
func addReport(all []Entry, roster hoststate.Roster, report reports.Report, key string) []Entry {
	i := slices.IndexFunc(roster, func(e hoststate.Enrolled) bool { return e.Wrote(report) })
	if i < 0 {
		if i = slices.IndexFunc(all, func(e Entry) bool { return e.ID == "" && e.Name == report.Name && e.Config == report.Config }); i < 0 {
			i, all = len(all), append(all, Entry{Name: report.Name, Config: report.Config})
		}
		all[i].Prefixes = append(all[i].Prefixes, report.Prefix)
	}
	all[i].Silent, all[i].keys = false, append(all[i].keys, key)
	return all
}

// Forget removes a balancer and its reports, so that no wait needs it. If its lbsync runs, that enrols it again within seconds.
func (r Registry) Forget(ctx context.Context, e Entry) error {
	for _, key := range e.keys {
		if err := r.ForgetKey(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// ForgetKey removes one key of a balancer. A member says for a while that it has ended: a wait does not take its mere absence for that,
// because the registry may have lost it.
func (r Registry) ForgetKey(ctx context.Context, key string) error {
	m, isMember, err := r.member(ctx, key)
	switch {
	case isMember:
		m.Ended = true
		_, err = r.Client.Set(ctx, key, m.Text(), client.SetOptions{TTL: reports.TTL})
	case err == nil:
		_, err = r.Client.Delete(ctx, key, client.DeleteOptions{})
	}
	if client.IsNotFound(err) { // Somebody else was faster.
		return nil
	}
	return err
}

// HasEnded reports whether the member with a label has lately ended, or was forgotten.
func (r Registry) HasEnded(ctx context.Context, label string) bool {
	m, isMember, _ := r.member(ctx, path.Join(reports.MemberDir(r.Root), label)) // Without an answer, nobody knows.
	return isMember && m.Ended
}

func (r Registry) member(ctx context.Context, key string) (m reports.Member, isMember bool, err error) {
	resp, err := r.Client.Get(ctx, key, client.GetOptions{})
	if err != nil || resp.Node == nil {
		return m, false, err
	}
	m, invalid := reports.ParseMember(resp.Node.Value)
	return m, invalid == nil, nil
}
