package bootstrap

import (
	"context"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/registry/client"
)

// sayRuleDifferences prints what the status says about this machine's own rules. Call it when lbsync reports.
func (b *balancerRole) sayRuleDifferences(ctx context.Context, c *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	source := snapshot.Source{Client: c, Reports: dirs.Reports}
	balancers, err := source.Balancers(ctx)
	if err != nil { // The machine has joined, and the status says it later.
		return
	}
	routes, err := source.ReadRoutes(ctx)
	if err != nil {
		return
	}
	for _, d := range status.RuleDifferences(balancers, routes) {
		if slices.Contains(d.Machines, b.Name) {
			b.say("Warning: %s.\n%s", text.Printable(d.Text), text.Printable(d.Action))
		}
	}
}
