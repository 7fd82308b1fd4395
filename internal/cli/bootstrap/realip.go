package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/realip"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/setup"
)

// realIPChoice says how a load balancer learns the visitor's address.
type realIPChoice struct {
	// cluster is the cluster's value, as [realip.Source.String] has it. It may be empty.
	cluster string
	// lacksClusters is true if a frontend exists without that value. Only the flag changes such a one.
	lacksClusters bool
}

// planWithRealIP is [balancerRole.planProxy] with the flag's value, or else with the cluster's for a new frontend.
func (b *balancerRole) planWithRealIP(ctx context.Context, fresh setup.Fresh, view *enroll.Answer) (*setup.FreshPlan, error) {
	c := &b.realIP
	*c = realIPChoice{cluster: view.RealIP}
	isPresent := exists(b.frontend())
	inherited, err := realip.Parse(c.cluster)
	switch {
	case err != nil && b.opts.RealIP == "" && !isPresent:
		return nil, fmt.Errorf(`the cluster's key %s: %w; correct it with "registry set" on a node, or add --real-ip`, enroll.RealIPKey, err)
	case err == nil && c.cluster != "":
		c.cluster = inherited.String()
	}
	if isPresent && b.opts.RealIP == "" && inherited.IsSet() {
		trial := fresh
		trial.RealIP = c.cluster
		plan, err := b.planProxy(ctx, trial)
		c.lacksClusters = err != nil || b.writesFrontend(plan)
	}
	fresh.RealIP = b.opts.RealIP
	if !isPresent {
		fresh.RealIP = cmp.Or(b.opts.RealIP, c.cluster)
	}
	return b.planProxy(ctx, fresh)
}

func (b *balancerRole) writesFrontend(plan *setup.FreshPlan) bool {
	return slices.ContainsFunc(plan.Files, func(f setup.File) bool { return f.Path == b.frontend() })
}

// changesRealIP reports whether this run edits the frontend of a load balancer that has joined before.
func (b *balancerRole) changesRealIP() bool {
	isFirstRun := slices.ContainsFunc(b.plan.Files, func(f setup.File) bool { return f.Path == b.etc("lbsync.yaml") })
	return !isFirstRun && b.writesFrontend(b.plan)
}

// sayRealIP says what has come of the flag and of the cluster's value.
func (b *balancerRole) sayRealIP() {
	c := b.realIP
	value := cmp.Or(b.opts.RealIP, c.cluster)
	source, _ := realip.Parse(value) // An invalid one is not in use.
	switch {
	case b.opts.RealIP == "" && !source.IsSet():
		return
	case b.plan == nil && source.IsSet():
		b.say("Warning: --real-ip %s has no effect on a configuration of your own. Add the lines in %s.", value, realip.Manual)
		return
	case b.plan == nil:
		return
	case c.lacksClusters:
		b.say("Warning: %s differs from the cluster in the visitor's address. To change that, repeat this command with --real-ip %s",
			b.frontend(), value)
		return
	case b.opts.RealIP == "":
		b.say("As in the rest of the cluster, the visitor's address comes from %s.", source.Describe())
	default:
		b.say("The visitor's address comes from %s.", source.Describe())
	}
	if source.IsWide() {
		b.say("Warning: whoever reaches this load balancer can claim any address. Let a firewall admit only your proxies.")
	}
	switch {
	case b.opts.RealIP == "":
	case strings.EqualFold(b.opts.RealIP, cmp.Or(c.cluster, realip.None)):
		b.say("Load balancers that join later use the same setting.")
	default:
		b.say("Load balancers that join later do not take that over. If they should, run on a node: registry set %s %s",
			enroll.RealIPKey, text.ShellWord(b.opts.RealIP))
	}
}
