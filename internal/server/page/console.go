package page

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/ops/drains"
	"rollcall/registry"
	"rollcall/registry/client"
)

// A plan is a change that a viewer asks for. GET shows it, and POST with the same fields makes it.
type plan struct {
	Title string
	// Says is what it will do, Warnings what visitors will notice.
	Says, Warnings []string
	Fields         url.Values
	AsksReason     bool

	key   string // that it writes
	apply func(context.Context, *client.Client) error
	host  registry.Key // whose page shows the result
}

// previewChange says what a change will do.
func (p *Page) previewChange(w http.ResponseWriter, r *http.Request) {
	if change := p.plan(w, r); change != nil {
		p.answerPlain(w, r, http.StatusOK, change.Title+"?", execute("change-page", change))
	}
}

// applyChange makes a change, and leads to its host.
func (p *Page) applyChange(w http.ResponseWriter, r *http.Request) {
	change := p.plan(w, r)
	if change == nil {
		return
	}
	if err := p.change(r, change.apply); err != nil {
		p.refuse(w, r, http.StatusConflict, err)
		return
	}
	redirect(w, "host?key="+url.QueryEscape(string(change.host)))
}

// refuse says why nothing was changed.
func (p *Page) refuse(w http.ResponseWriter, r *http.Request, code int, err error) {
	p.answerPlain(w, r, code, "Not changed", execute("refused-page", err.Error()))
}

// plan returns the change that a request asks for. If that cannot be made, it answers and returns nil.
func (p *Page) plan(w http.ResponseWriter, r *http.Request) (change *plan) {
	f, do := readForm(r), r.FormValue("do")
	err := errors.New("unknown action: expected add, edit, remove or drain-machine")
	switch do {
	case "add":
		change, err = p.planAdd(f)
	case "edit":
		change, err = p.planEdit(f)
	case "remove":
		change, err = p.planRemove(registry.Key(f.Key))
	case "drain-machine":
		change, err = p.planDrainMachine(registry.Key(f.Key), drain.Mark{By: sender(r), Reason: r.PostFormValue("reason")})
	}
	switch {
	case err != nil && (do == "add" || do == "edit"):
		f.Problem = err.Error()
		p.answerForm(w, r, http.StatusBadRequest, f)
	case err != nil:
		p.refuse(w, r, http.StatusConflict, err)
	case !mayWrite(r, change.key):
		p.deny(w, r, change.key)
	default:
		change.Fields = r.Form
		return change
	}
	return nil
}

func (p *Page) planAdd(f hostForm) (*plan, error) {
	key, err := registry.ParseKey(f.Service + "/" + f.Name)
	if err != nil || !text.IsWord(f.Name) || strings.HasPrefix(f.Name, "_") || string(key.Parent()) != f.Service {
		return nil, errors.New("invalid name: use only letters, digits and ._-, and do not start with _")
	}
	s, name := p.look().snap.ServiceOf(string(key))
	if s == nil || p.isSecret(key) {
		return nil, errors.New("no such service")
	}
	if _, err := p.opts.Store.Get(key, registry.GetOptions{}); err == nil {
		return nil, fmt.Errorf("%s already exists", key)
	}
	value, err := f.value("")
	return &plan{
		Title: "Add " + string(key), key: string(key), host: key, Warnings: obstacles(s, name, value),
		Says: []string{"Value: " + value, prospect(s, f), "The entry has no TTL and stays until it is removed."},
		apply: func(ctx context.Context, c *client.Client) error {
			_, err := c.Create(ctx, string(key), value, client.CreateOptions{})
			return err
		},
	}, err
}

func (p *Page) planEdit(f hostForm) (*plan, error) {
	s, h, entry, err := p.editable(registry.Key(f.Key))
	if err != nil {
		return nil, err
	}
	if reports.ValueHash(entry.Value) != f.Was {
		return nil, errors.New("the host was modified after you opened the form: reload its page")
	}
	value, err := f.value(entry.Value)
	return &plan{
		Title: "Change " + f.Key, key: f.Key, host: entry.Key, Warnings: obstacles(s, h.Name, value),
		Says: []string{"Current value: " + entry.Value, "New value: " + value, prospect(s, f)},
		apply: func(ctx context.Context, c *client.Client) error {
			_, err := c.Set(ctx, f.Key, value, client.SetOptions{PrevIndex: entry.ModifiedIndex})
			return err
		},
	}, err
}

func (p *Page) planRemove(key registry.Key) (*plan, error) {
	s, h, entry, err := p.editable(key)
	if err != nil {
		return nil, err
	}
	return &plan{
		Title: "Remove " + string(key), key: string(key), host: key,
		Says:     []string{"Current value: " + entry.Value, "Load balancers send it no new requests. Requests in flight can finish."},
		Warnings: warnIfLast(s, h.Name),
		apply: func(ctx context.Context, c *client.Client) error {
			_, err := c.Delete(ctx, string(key), client.DeleteOptions{PrevIndex: entry.ModifiedIndex})
			return err
		},
	}, nil
}

// planDrainMachine drains all entries of the machine that the host of a key is on.
func (p *Page) planDrainMachine(key registry.Key, mark drain.Mark) (*plan, error) {
	l := p.look()
	s, host := l.host(string(key))
	if s == nil {
		return nil, errNoHost
	}
	change := &plan{
		Title: "Drain the machine " + host.Machine, key: drain.Key(host.Machine), host: key, AsksReason: true,
		apply: func(ctx context.Context, c *client.Client) error {
			_, err := drains.Add(ctx, p.sourceFor(c), host.Machine, mark, 0)
			return err
		},
	}
	for _, s := range l.snap.Services {
		var leaving []string
		for _, h := range s.Hosts {
			if h.Machine == host.Machine {
				leaving, change.Says = append(leaving, h.Name), append(change.Says, s.HostLabel(h.Name)+" gets no new requests.")
			}
		}
		change.Warnings = append(change.Warnings, warnIfLast(s, leaving...)...)
	}
	change.Says = append(change.Says, "This applies until the machine is undrained, including to hosts that it registers later.")
	return change, nil
}

var errNoHost = errors.New("no such host")

// editable returns a host that the page shows and nobody renews, with its service and its entry.
func (p *Page) editable(key registry.Key) (*snapshot.Service, *hoststate.Summary, *registry.Node, error) {
	s, h := p.look().host(string(key))
	if s == nil || p.isSecret(key) {
		return nil, nil, nil, errNoHost
	}
	found, err := p.opts.Store.Get(key, registry.GetOptions{})
	switch {
	case err != nil || found.IsDir():
		return nil, nil, nil, errNoHost
	case found.HasLease():
		return nil, nil, nil, fmt.Errorf("%s is renewed by %s, whose next heartbeat would undo the change", key, p.renewer(key))
	}
	return s, h, found.Node, nil
}

func warnIfLast(s *snapshot.Service, leaving ...string) []string {
	if len(leaving) == 0 || !s.AreLast(leaving, time.Now()) {
		return nil
	}
	return []string{s.Label() + " has no other healthy host. This change causes an outage."}
}

// prospect says when the host of a form gets requests. Only lbsync can tell whether it accepts the value.
func prospect(s *snapshot.Service, f hostForm) string {
	const conditions = "if they accept the value and the host passes their health check."
	switch {
	case s.Count((*hoststate.Balancer).Reports) == 0:
		return "No load balancer reports on " + s.Label() + ", so it is unknown whether the host will get requests."
	case f.Backup:
		return "Load balancers send it requests when all other hosts are unavailable, " + conditions
	}
	return "Load balancers send it requests " + conditions
}

// obstacles warns of what may keep requests from a host that gets a value.
func obstacles(s *snapshot.Service, name, value string) (warnings []string) {
	server, addr, err := hoststate.ParseAddress(value)
	if err != nil {
		return nil // The form is refused.
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		warnings = append(warnings, "The address has no port. The host gets no requests unless lbsync.yaml sets a port for the service.")
	}
	if server.Host != "" {
		warnings = append(warnings, "The address is a host name. The host gets no requests unless lbsync.yaml sets host_names: true for the service.")
	}
	if server.State != pool.Up {
		warnings = append(warnings, "The state is "+string(server.State)+", so the host gets no new requests.")
	}
	if _, isDrained := s.Marks.Of(s.Key(name), drain.Machine(name, server.InstanceID), time.Now()); isDrained {
		warnings = append(warnings, "This host or its machine is drained. It gets no requests until it is undrained.")
	}
	for _, h := range s.Hosts {
		if _, hasEntry := s.Entries[h.Name]; hasEntry && h.Addr == addr && h.Name != name {
			warnings = append(warnings, h.Name+" has the same address. Load balancers use only one of the two entries.")
		}
	}
	return warnings
}
