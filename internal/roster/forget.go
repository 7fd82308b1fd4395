package roster

import (
	"context"
	"path"
	"slices"
	"strings"

	"rollcall/internal/hoststate"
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

// Forget deletes a balancer and its reports, so that no wait needs it. If its lbsync runs, that enrols it again within seconds.
func (r Registry) Forget(ctx context.Context, e Entry) error {
	for _, key := range e.keys {
		if _, err := r.Client.Delete(ctx, key, client.DeleteOptions{}); err != nil && !client.IsNotFound(err) {
			return err
		}
	}
	return nil
}
