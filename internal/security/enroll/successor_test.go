package enroll

import (
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/pki"
)

func TestJoinAfterDeparture(t *testing.T) {
	now := time.Now().UTC().Truncate(time.Second)
	departure := drain.Mark{By: "hook", Deadline: now, Removed: true}
	order := drain.Mark{By: "anna", Until: now.Add(time.Hour)}
	over := func(order drain.Mark) drain.Mark { return drain.Mark{By: "hook", Deadline: now, Order: order.Value()} }
	for name, c := range map[string]struct {
		mark                                            drain.Mark
		isFirst, repeats, isRevoked, isDry, isBalancers bool
		wantBy                                          string
	}{
		"a new machine":                  {mark: departure},
		"after a revocation":             {mark: departure, isRevoked: true},
		"the departure has not finished": {mark: drain.Mark{By: "hook", Deadline: now.Add(time.Minute)}},
		"an operator's drain":            {mark: order, wantBy: "anna"},
		"both":                           {mark: over(order), wantBy: "anna"},
		"the operator's has ended":       {mark: over(drain.Mark{By: "anna", Until: now.Add(-time.Minute)})},
		"a new root volume":              {mark: drain.Mark{By: "group", Reason: "its root volume is replaced", Deadline: now}, wantBy: "group"},
		"the machine repeats its join":   {mark: departure, repeats: true, wantBy: "hook"},
		"terminated while it boots":      {mark: departure, isFirst: true, wantBy: "hook"},
		"a dry run":                      {mark: departure, isDry: true, wantBy: "hook"},
		"a load balancer of that name":   {mark: departure, isBalancers: true, wantBy: "hook"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, newCA())
			token := n.token(pki.Host, true, "web")
			if c.isBalancers {
				token = n.token(pki.Balancer, true)
			}
			req := request(token, "vm3", "web")
			if !c.isFirst {
				cert := n.joins(req)
				n.goOffline(cert)
				if c.isRevoked {
					must("", write(n.ledger, revokedDir.Child(identity(cert).ID), revocation{At: now}))
				}
			}
			must(drain.Set(t.Context(), n.admin.Client, "vm3", c.mark, 0))
			if !c.repeats {
				req = request(token, "vm3", "web")
			}
			req.DryRun = c.isDry
			must(n.join(req, someAddress, time.Now()))
			must("", n.sweep(time.Now()))
			mark, drained, err := drain.Get(t.Context(), n.admin.Client, "vm3")
			if err != nil || mark.By != c.wantBy || drained != (c.wantBy != "") {
				t.Errorf("drained: %v, by %q; want by %q: %v", drained, mark.By, c.wantBy, err)
			}
		})
	}
}
