package page

import (
	"cmp"
	"context"
	"errors"
	"html/template"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/ops/drains"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// A hostView is what a viewer sees of one host.
type hostView struct {
	tile
	// Label is what messages call the host.
	Label string
	// MayDrain is true if the rules let the viewer drain and undrain the host.
	MayDrain bool
	// MayDrainMachine is true if they let the viewer drain and undrain all hosts of its machine.
	MayDrainMachine bool
	// MayEdit is true if its entry has no TTL, and the rules let the viewer change it.
	MayEdit bool
	// TTL is empty for an entry that never expires. Renewer is who keeps any other alive.
	TTL, Renewer string
	// IsLast is true if no other host of the service works.
	IsLast bool
	// IsWholeMachine is true if it is drained together with its machine.
	IsWholeMachine bool
	// Notes say what has happened to the host.
	Notes []note
}

// elements returns the parts of the page that follow the registry. The form is one of its own, so that nothing is lost that the viewer types
// while the others change.
func (v hostView) elements() []element {
	return []element{newElement("host-state", "state", v), newElement("host-form", "form", v), newElement("host-notes", "notes", v)}
}

// A note is one thing that has happened.
type note struct{ Time, Text, From string }

// notes returns what this node remembers of a host, the latest first, if the viewer may know it.
func (p *Page) notes(r *http.Request, path string, machines reports.Machines) []note {
	key, err := registry.ParseKey(path)
	if caller := httpapi.CallerOf(r); err != nil || p.isSecret(key) || caller != nil && caller.MayRead(key, false) != nil {
		return nil
	}
	var all []note
	now := time.Now()
	for _, n := range slices.Backward(p.opts.Notes(key)) {
		all = append(all, note{text.Clock(n.Time, now), machines.ShortenText(n.Text), n.From})
	}
	return all
}

// showHost shows one host, and how to drain it.
func (p *Page) showHost(w http.ResponseWriter, r *http.Request) {
	p.answerHost(w, r, http.StatusOK, "")
}

// answerHost answers with the page of a host. The problem says why the viewer's last action failed.
func (p *Page) answerHost(w http.ResponseWriter, r *http.Request, code int, problem string) {
	view, there := p.viewHost(r)
	if !there {
		http.Error(w, "Host not found.", http.StatusNotFound)
		return
	}
	parts := []template.HTML{}
	for _, e := range view.elements() {
		parts = append(parts, template.HTML(e.html)) //nolint:gosec // A template has made it.
	}
	answer(w, code, execute("host-page", map[string]any{
		"Label": view.Label, "Events": "host/events?key=" + url.QueryEscape(view.Path), "Problem": problem, "Parts": parts,
		"Session": p.session(r),
	}))
}

// viewHost returns what the sender of a request may see of the host that it names.
func (p *Page) viewHost(r *http.Request) (view hostView, there bool) {
	l, key := p.look(), r.FormValue("key")
	view.Notes = p.notes(r, key, l.snap.Machines)
	view.MayDrain = mayWrite(r, drain.Key(key))
	s, h := l.host(key)
	if s == nil {
		view.Label = key
		view.tile = tile{Path: key, State: hoststate.WordGone, Tone: toneIdle}
		return view, len(view.Notes) > 0
	}
	entry, hasEntry := s.Entries[h.Name]
	_, hasMark := s.Marks.Find(key, l.at)
	view.tile = l.tileOf(l.service(s), h)
	view.Label = s.HostLabel(h.Name)
	view.IsLast = s.AreLast([]string{h.Name}, l.at)
	view.IsWholeMachine = h.IsDrained && !hasMark
	view.MayDrainMachine = h.Machine != "" && mayWrite(r, drain.Key(h.Machine))
	if view.IsWholeMachine {
		view.MayDrain = view.MayDrainMachine
	}
	view.MayEdit = hasEntry && entry.TTL == 0 && mayWrite(r, key)
	if entry.TTL != 0 {
		view.TTL = text.Span(entry.TTL)
		view.Renewer = p.renewer(registry.Key(key))
	}
	return view, true
}

// renewer names who keeps an entry with a TTL alive.
func (p *Page) renewer(key registry.Key) string {
	return cmp.Or(p.opts.Writer(key), `its host ("registry why" names the client)`)
}

// streamHost sends what changes on the page of a host.
func (p *Page) streamHost(w http.ResponseWriter, r *http.Request) {
	var shown []element
	stream(w, r, func() (string, []string, time.Time) {
		view, _ := p.viewHost(r)
		now, events := view.elements(), []string(nil)
		for i, e := range now {
			if shown == nil || shown[i] != e {
				events = append(events, partial(e.id, "outerMorph", e.html))
			}
		}
		shown = now
		return "", events, time.Now().Add(interval)
	})
}

// sourceFor returns the registry as the sender of a change may read it.
func (p *Page) sourceFor(c *client.Client) snapshot.Source {
	return snapshot.Source{Client: c, Reports: string(p.opts.Reports)}
}

// changeHost drains a host, or ends that.
func (p *Page) changeHost(w http.ResponseWriter, r *http.Request) {
	key := r.PostFormValue("key")
	err := p.change(r, func(ctx context.Context, c *client.Client) (err error) {
		switch r.PostFormValue("do") {
		case "drain":
			_, err = drains.Add(ctx, p.sourceFor(c), key, drain.Mark{By: sender(r), Reason: r.PostFormValue("reason")}, 0)
		case "undrain":
			err = drains.EndAll(ctx, c, cmp.Or(r.PostFormValue("machine"), key))
		default:
			err = errors.New("invalid action: expected drain or undrain")
		}
		return err
	})
	if err != nil {
		p.answerHost(w, r, http.StatusForbidden, err.Error())
		return
	}
	redirect(w, "host?key="+url.QueryEscape(key))
}

// sender names who sends a request.
func sender(r *http.Request) string {
	if caller := httpapi.CallerOf(r); caller != nil {
		return caller.String()
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return "somebody at " + host
}
