package page

import (
	"context"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/ops/drains"
	"rollcall/registry"
	"rollcall/registry/client"
)

// A balancerRow is what the page shows of a load balancer.
type balancerRow struct {
	id                          string
	Name, State, Kind, Services string
	IsUp                        bool
}

// balancerTable renders the load balancers. It has no rows if there are none.
func (p *Page) balancerTable(l *look) table {
	var rows []balancerRow
	states := map[string]int{}
	for _, b := range l.status.Balancers {
		states[b.State]++
		var services []string
		for _, prefix := range b.Prefixes {
			services = append(services, serviceName(prefix))
		}
		row := balancerRow{
			id: idOf("balancer " + b.Name + " " + b.Config + " " + b.ID), Name: l.names.Replace(b.String()),
			State: b.State, Kind: b.Kind, Services: status.Some(services), IsUp: b.State == status.BalancerReporting,
		}
		if since := p.silentSince(b.Balancer); !since.IsZero() {
			row.State += " since " + text.Clock(since, l.at)
		}
		rows = append(rows, row)
	}
	for _, name := range l.status.OffNames(pki.Balancer) {
		states[status.StateOff]++
		rows = append(rows, balancerRow{id: idOf("balancer off " + name), Name: name, State: status.StateOff})
	}
	about := caption{Name: "Load balancers", About: text.Counts(states, status.BalancerReporting)}
	return newTable("balancers", "balancers", about, rows, renderRow)
}

// silentSince returns when a silent load balancer has reported last; zero if it reports, or if the node does not remember.
func (p *Page) silentSince(b snapshot.Balancer) time.Time {
	switch {
	case !b.Silent || len(b.Keys) == 0:
		return time.Time{}
	case !b.Since.IsZero():
		return b.Since
	}
	root := registry.Key(b.Keys[0]).Parent().Parent()
	for _, e := range slices.Backward(p.opts.Store.Events(root)) {
		if e.Action != registry.Expire || !strings.Contains(string(e.Node.Key), "/"+b.Name+".") {
			continue
		}
		if r, err := reports.ParseAbout(e.Prev.Value, ""); err == nil && (reports.Member{Name: r.Name, ID: r.Member}).Label() == b.ID {
			return e.Time().Add(-e.Prev.TTL())
		}
	}
	return time.Time{}
}

// showSilence says what is known of a load balancer that does not report.
func (p *Page) showSilence(w http.ResponseWriter, r *http.Request) {
	l := p.look()
	for _, b := range l.status.Balancers {
		if b.State == status.BalancerSilent && b.Keys[0] == r.FormValue("key") {
			p.answerPlain(w, r, http.StatusOK, "Load balancer "+l.names.Replace(b.String())+" does not report", execute("balancer-page", b))
			return
		}
	}
	redirect(w, "../ui") // It is back.
}

// forgetProblem has the page miss a load balancer no longer, or the silent hosts of a service.
func (p *Page) forgetProblem(w http.ResponseWriter, r *http.Request) {
	key, err := registry.ParseKey(r.PostFormValue("key"))
	if err != nil || key == registry.Root {
		http.Error(w, "Invalid key: expected a load balancer or a service.", http.StatusBadRequest)
		return
	}
	err = p.change(r, func(ctx context.Context, c *client.Client) error {
		if isRosterKey(string(key)) {
			return drains.Forget(ctx, c, string(key))
		}
		_, err := c.Set(ctx, p.forgetKey(string(key)), time.Now().UTC().Format(time.RFC3339Nano), client.SetOptions{TTL: reports.AbsenceTTL})
		return err
	})
	if err != nil {
		p.refuse(w, r, http.StatusForbidden, err)
		return
	}
	redirect(w, "../ui")
}

// forgetKey returns the key that the Forget button of a problem writes.
func (p *Page) forgetKey(subject string) string {
	if isRosterKey(subject) {
		return subject
	}
	return snapshot.DismissalKey(string(p.opts.Reports), subject)
}

// isRosterKey reports whether a key says that a load balancer exists.
func isRosterKey(key string) bool {
	name := "/" + path.Base(path.Dir(key))
	return name == reports.MemberDir("") || name == reports.AbsenceDir("")
}
