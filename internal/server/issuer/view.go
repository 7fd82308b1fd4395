package issuer

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/security/sitekeys"
)

// A view is the cluster as a node sees it at one time. It does not change.
type view struct {
	*snapshot.HTTPS
	now            time.Time
	sites          https.Sites
	routes         *snapshot.Routes
	alive, missing []string
	account        sitekeys.Account
	thumbprint     string
	// files are read before all else, so a write that depends on one's index never replaces a value that the view lacks.
	files map[string]snapshot.File
	// holds are the orders with the latest shared rate limits, by domain.
	holds       map[string]https.Order
	lastAttempt time.Time
	// inspected has what is costly to find out about the certificates from a CA.
	inspected map[*https.Certificate]inspection
}

type inspection struct {
	id                        string
	isUnreadable, isUntrusted bool
}

// read returns a new view. Reading a node's own store never fails.
func (i *issuer) read(ctx context.Context, source snapshot.Source) *view {
	previous := i.view.Load()
	v := &view{now: i.ca.now(), files: map[string]snapshot.File{}, holds: map[string]https.Order{}}
	files, _ := source.List(ctx, dirs.HTTPS)
	for _, f := range files {
		v.files[f.Key] = f
	}
	v.HTTPS, _ = source.ReadHTTPS(ctx, previous.HTTPS)
	v.routes, _ = source.ReadRoutes(ctx)
	v.sites = v.Sites(v.routes.Entries, v.now)
	v.alive, v.missing = i.Peers()
	v.account = i.Keyring.Account(v.Account)
	v.thumbprint = v.account.Thumbprint()
	v.inspected = i.inspect(v, previous)
	for _, o := range v.Orders {
		v.addOrder(o, i.Name)
	}
	return v
}

func (v *view) addOrder(o https.Order, node string) {
	h := o.History
	if o.CA != v.CA {
		return
	}
	if h.HeldDomain != "" && h.HeldUntil.After(v.holds[h.HeldDomain].History.HeldUntil) {
		v.holds[h.HeldDomain] = o
	}
	if o.Node != node && h.Obstacle == "" && o.Note == "" && !o.Started.After(v.now) {
		v.lastAttempt = later(v.lastAttempt, o.Started)
	}
}

func (i *issuer) inspect(v, previous *view) map[*https.Certificate]inspection {
	all := map[*https.Certificate]inspection{}
	roots := sync.OnceValue(i.roots)
	for _, stored := range v.Issued {
		c := stored.Certificate
		if c == nil {
			continue
		}
		found, isKnown := previous.inspected[c]
		if !isKnown || previous.account.Token != v.account.Token {
			_, err := i.Keyring.Open(c, v.account.Token)
			isUntrusted := c.IsFromScript() && !sitekeys.IsTrusted(c.Chain, roots(), v.now)
			found = inspection{c.ID(), err != nil, isUntrusted}
		}
		all[c] = found
	}
	return all
}

func (v *view) currentOf(name https.Name) current {
	c := v.Issued[name].Certificate
	if c == nil {
		return current{}
	}
	found := v.inspected[c]
	ca := v.CAOf(c)
	if found.isUntrusted && !strings.Contains(v.CA, "staging") && !v.isServedByAny(name) {
		ca = "" // rollcall-https does not record that its URL was a staging CA's before.
	}
	return current{id: found.id, ca: ca, leaf: c.Leaf(), isUnreadable: found.isUnreadable, earlyEnd: earlyEndOf(c)}
}

func (v *view) holdOf(name https.Name) (last https.Order) {
	for domain, o := range v.holds {
		applies := domain == "*" || strings.HasSuffix("."+string(name), "."+domain)
		if applies && o.History.HeldUntil.After(last.History.HeldUntil) {
			last = o
		}
	}
	return last
}

func (v *view) isCutOff() bool { return len(v.missing) > 0 && len(v.Reports) == 0 && len(v.Silent) > 0 }

// names returns those that may need an order or an answer.
func (v *view) names() []https.Name {
	names := slices.Collect(maps.Keys(v.Requests))
	for _, site := range v.sites {
		names = append(names, site.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// factsOf leaves out what only the node's memory has.
func (v *view) factsOf(name https.Name, node string) facts {
	site, _ := v.sites.Find(name)
	return facts{
		now: v.now, name: name, ca: v.CA, node: node, alive: v.alive, missing: v.missing, isCutOff: v.isCutOff(),
		exemption: v.exemption(site), current: v.currentOf(name), request: v.Requests[name], stored: v.Orders[name],
		gate: v.gateOf(site), held: v.holdOf(name), lastAttempt: v.lastAttempt,
	}
}
