package certs

import (
	"context"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/https"
	"rollcall/internal/ops"
)

// Add has the nodes order and renew certificates for some names, with or without a route.
func (o Operator) Add(ctx context.Context, names []https.Name, noRedirect bool) error {
	v, err := o.readIfSupported(ctx)
	if err != nil {
		return err
	}
	if !v.CanOrder() {
		return ops.Refuse("nothing added: %s", notEnabled)
	}
	p := newPlan("add")
	for _, name := range names {
		if err := name.CheckOrderable(v.CA); err != nil {
			return ops.Refuse("nothing added: %s: %v", name, err)
		}
		if noRedirect {
			p.set(name.Key(https.ModesDir), string(https.NoRedirect))
		} else if v.ModeOf(name) == https.Off {
			p.set(name.Key(https.ModesDir), string(https.On))
		}
		p.set(name.Key(https.AddedDir), https.Yes)
		if v.Issued[name].IsRemoved {
			p.set(name.Key(https.IssuedDir), "")
		}
	}
	next := v.after(p.edits...)
	for _, name := range names {
		p.expectIssued(next, name)
	}
	return o.apply(ctx, v, p)
}

// expectIssued waits for a certificate from the CA, and ends the back-off after a previous order.
func (p *plan) expectIssued(next view, name https.Name) {
	p.expect(goal{name: name, needsIssued: true})
	_, wasOrdered := next.Orders[name]
	if wasOrdered && !next.hasIssued(name) {
		p.edits = append(p.edits, request(name, ""))
	}
	remark := "gets a certificate; "
	if next.hasIssued(name) {
		p.Unchanged = append(p.Unchanged, name)
		remark = "has a certificate, which gets renewed; "
	}
	if c := next.site(name).Wanted.Certificate; next.isValid(c) && c.IsUploaded {
		remark += "visitors get the uploaded one until it expires or you remove it"
	} else {
		remark += redirection(next.ModeOf(name))
	}
	p.remarks.add(name, remark)
}

func request(name https.Name, replaces string) edit {
	return edit{name.Key(https.RequestsDir), https.Request{ID: drain.NewID(), Replaces: replaces}.Text()}
}

// Renew has the nodes replace some certificates immediately.
func (o Operator) Renew(ctx context.Context, names []https.Name) error {
	v, err := o.readIfSupported(ctx)
	if err != nil {
		return err
	}
	p := newPlan("renew")
	for _, name := range names {
		if s := v.site(name).Wanted; !s.IsManaged {
			return ops.Refuse("nothing renewed: %s: %s", name, v.whyUnmanaged(s))
		}
		previous := idOf(v.Issued[name].Certificate)
		p.edits = append(p.edits, request(name, previous))
		p.expect(goal{name: name, needsIssued: true, replaces: previous})
		remark := "gets a new certificate and key"
		if order := v.Orders[name]; order.CA == v.CA && order.History.HeldUntil.After(v.now) {
			remark += " at " + moment(order.History.HeldUntil) + ", because the CA has asked for a pause until then"
		}
		p.remarks.add(name, remark)
	}
	return o.apply(ctx, v, p)
}
