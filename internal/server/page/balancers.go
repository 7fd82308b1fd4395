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
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/ops/drains"
	"rollcall/registry"
	"rollcall/registry/client"
)

// A chip is what the page shows of a load balancer or a node.
type chip struct {
	Name, State, About string
	Tone               tone
	// Retire is the command that removes a node that is away.
	Retire string
}

var balancerTones = map[string]tone{
	status.BalancerReporting: toneOK, status.BalancerSilent: toneUnknown, status.BalancerStopped: toneWarn, status.BalancerWaiting: toneIdle,
}

// balancerBlock renders the load balancers. It has no items if there are none.
func (p *Page) balancerBlock(l *look) block {
	var items []element
	states := map[string]int{}
	differs := l.status.DifferingBalancers()
	for _, b := range l.status.Balancers {
		states[b.State]++
		c := chip{Name: b.String(), State: b.State, About: b.Kind, Tone: balancerTones[b.State]}
		if since := p.silentSince(b.Balancer); !since.IsZero() {
			c.State += " since " + text.Clock(since, l.at)
		}
		if b.Stopped && l.status.Health == status.Outage {
			c.Tone = toneOutage
		}
		if c.Tone == toneOK && differs[b.String()] {
			c.State = "differs from the registry"
			c.Tone = toneWarn
		}
		if l.summary.isDivided {
			c.About += " for " + status.Some(dirs.ServiceNames(b.Prefixes))
		}
		items = append(items, newElement("chip", idOf("balancer "+b.Name+" "+b.Config+" "+b.ID), c))
	}
	for _, name := range l.status.OffNames(pki.Balancer) {
		states[status.StateOff]++
		items = append(items, newElement("chip", idOf("balancer off "+name), chip{Name: name, State: status.StateOff, Tone: toneIdle}))
	}
	return newSection("balancers", title{"Load balancers", text.Counts(states, status.BalancerReporting)}, items)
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
			p.answerPlain(w, r, http.StatusOK, "Load balancer "+b.String()+" does not report", execute("balancer-page", b))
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
