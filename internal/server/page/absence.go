package page

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/catalog"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/roster"
	"rollcall/internal/server/why"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/reports"
	"rollcall/registry"
	"rollcall/registry/client"
)

// An absence is a load balancer that has stopped to report, with the key that says so.
type absence struct {
	reports.Absence
	key string
}

func (a absence) problem(now time.Time) problem {
	what := " is not reporting"
	if !a.Since.IsZero() {
		what = " has not reported since " + text.Clock(a.Since, now)
	}
	return problem{
		Problem: fleet.Problem{Text: "Load balancer " + a.Balancer() + what},
		Link:    "ui/balancer?key=" + url.QueryEscape(a.key), Absence: a.key,
	}
}

// rosterDirs returns the directories that say which balancers there are.
func (o Options) rosterDirs() []registry.Key {
	return []registry.Key{registry.Key(reports.MemberDir(string(o.Reports))), registry.Key(reports.AbsenceDir(string(o.Reports)))}
}

func (r *reader) readRoster() (all hoststate.Roster) {
	for _, dir := range r.opts.rosterDirs() {
		for file := range r.files(r.list(dir)) {
			all.Add(string(file.Key), file.Value)
		}
	}
	return all
}

// absences returns the balancers that have stopped to report, sorted by their keys.
func (r *reader) absences() (all []absence) {
	reporting := make([]hoststate.Balancer, 0, len(r.reports))
	for _, known := range r.reports {
		reporting = append(reporting, known.balancer)
	}
	enrolled := r.readRoster()
	for _, e := range enrolled.Silent(reporting) {
		a := absence{reports.Absence{Name: e.Name, Config: e.Config, Since: e.Since}, e.Key}
		if e.ID != "" {
			a.Since = r.latestReport(e.Member)
		}
		all = append(all, a)
	}
	return all
}

// latestReport returns when a silent member has reported last; zero if the node does not remember.
func (r *reader) latestReport(m reports.Member) time.Time {
	for _, e := range slices.Backward(r.opts.Store.Events(r.opts.Reports)) {
		if e.Action != registry.Expire || !strings.Contains(string(e.Node.Key), "/"+m.Name+".") {
			continue
		}
		if report, err := reports.ParseAbout(e.Prev.Value, ""); err == nil && m.Wrote(report) {
			return e.Time().Add(-e.Prev.TTL())
		}
	}
	return time.Time{}
}

// readHistory adds what the node's history knows: hosts whose heartbeats have stopped within the last day, and those that want another's key.
func (r *reader) readHistory(found map[registry.Key]*service, now time.Time) {
	changes := why.HostChanges(r.opts.Store, func(key registry.Key) bool { return !r.isSecret(key) }, now)
	for prefix, s := range found {
		var dismissal string
		if file, err := r.opts.Store.Get(r.opts.forgetKey(prefix), registry.GetOptions{Uncounted: true}); err == nil {
			dismissal = file.Value
		}
		catalog.AddChanges(&s.Service, string(prefix), changes, dismissal, now)
	}
}

// showAbsence says what is known of a load balancer that does not report.
func (p *Page) showAbsence(w http.ResponseWriter, r *http.Request) {
	l := p.look()
	i := slices.IndexFunc(l.absences, func(a absence) bool { return a.key == r.FormValue("key") })
	if i < 0 { // It is back.
		redirect(w, "../ui")
		return
	}
	p.answerPlain(w, r, http.StatusOK, l.absences[i].problem(l.at).Text, execute("balancer-page", l.absences[i].Absence))
}

// forgetAbsence has the page miss a load balancer no longer, or the silent hosts of a service.
func (p *Page) forgetAbsence(w http.ResponseWriter, r *http.Request) {
	key, err := registry.ParseKey(r.PostFormValue("key"))
	if err != nil || key == registry.Root {
		http.Error(w, "Invalid key: expected a load balancer or a service.", http.StatusBadRequest)
		return
	}
	err = p.change(r, func(ctx context.Context, c *client.Client) (err error) {
		if p.opts.isRosterKey(key) {
			err = roster.Registry{Client: c}.ForgetKey(ctx, string(key))
		} else {
			now := time.Now().UTC().Format(time.RFC3339Nano)
			_, err = c.Set(ctx, string(p.opts.forgetKey(key)), now, client.SetOptions{TTL: reports.AbsenceTTL})
		}
		return err
	})
	if err != nil && !client.IsNotFound(err) { // Somebody else may have been faster.
		p.refuse(w, r, http.StatusForbidden, err)
		return
	}
	redirect(w, "../ui")
}
