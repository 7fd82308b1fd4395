// Package routes is the operator's side of routes: it checks and changes them, waits until all load balancers have a change, and says
// where a request goes.
package routes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/ops"
	"rollcall/internal/ops/certs"
	"rollcall/registry/client"
)

// An Operator changes routes.
type Operator struct {
	ops.Session
	// HTTPS is the mode that Set stores for the domain; empty if it stays.
	HTTPS https.Mode
	// Done is called when the registry has a change, before the wait.
	Done func(Change) error
}

// A Change is what an [Operator] has written.
type Change struct {
	Name route.Name `json:"name"`
	// Target is zero for a removal, and Previous if there was no usable route.
	Target   route.Target `json:"target"`
	Previous route.Target `json:"previous"`
	// PreviousFromHost is true if a host had created the previous route.
	PreviousFromHost bool `json:"previous_from_host,omitempty"`
	// HTTPS is the mode that was stored with it, if any.
	HTTPS https.Mode `json:"https,omitempty"`
	// Undo is the command that sends requests where they went before; empty if nothing has changed for them.
	Undo string `json:"undo,omitempty"`
}

// String returns the lines that people read.
func (c Change) String() string {
	line := fmt.Sprintf("%s: %s", c.Name, cmp.Or(c.Target.String(), "removed"))
	switch {
	case c.PreviousFromHost:
		line += fmt.Sprintf(" (was %s, created by a host)", c.Previous)
	case c.Previous == route.Target{}:
	case c.Previous == c.Target:
		line += " (unchanged)"
	default:
		line += fmt.Sprintf(" (was %s)", c.Previous)
	}
	if c.HTTPS != "" {
		line += ", HTTPS " + string(c.HTTPS)
	}
	if c.Undo != "" {
		line += "\nTo undo: " + c.Undo
	}
	return line
}

// Set writes the operator's route. Unless force is true, it first checks that the load balancers can serve it.
func (o Operator) Set(ctx context.Context, name route.Name, target route.Target, force bool) error {
	w := o.newWaiter(ctx, name, target)
	defer w.Close()
	v, err := w.awaitReady(ctx, force)
	if err != nil {
		return err
	}
	change := o.newChange(v, name, target)
	site := certs.RouteChange{Name: name, Target: target, Previous: change.Previous, Mode: o.HTTPS, Began: o.Now()}
	certificates := certs.Operator{Session: o.Session}
	change.HTTPS, err = certificates.BeforeRoute(ctx, site)
	if err != nil {
		return fmt.Errorf("route %s not set: %w", name, err)
	}
	if _, err := o.Client.Set(ctx, name.Key(), target.String(), client.SetOptions{}); client.IsNotFile(err) {
		return ops.Refuse(`failed to set route %s: %s is a directory; remove it with "registry rm --recursive %[2]s"`, name,
			text.ShellWord(name.Key()))
	} else if err != nil {
		return fmt.Errorf("failed to set route %s: %w", name, err)
	}
	if err := o.Done(change); err != nil {
		return err
	}
	comparing := time.Now()
	o.warnOfSettings(ctx, change)
	w.Deadline = w.Deadline.Add(time.Since(comparing)) // A warning must not fail the wait.
	if o.Wait == 0 {
		o.warn(v, route.Route{Name: name, Target: target})
	}
	err = w.awaitApplied(ctx, change)
	o.mentionUnrouted(ctx, v, target)
	if err != nil {
		return err
	}
	return certificates.AfterRoute(ctx, site, w.Deadline)
}

// newChange describes a change. The view is from before it.
func (o Operator) newChange(v *snapshot.Routes, name route.Name, target route.Target) Change {
	e, _ := v.Entries.Find(name)
	c := Change{Name: name, Target: target, Previous: cmp.Or(kept(v, name), e.Target)}
	c.PreviousFromHost = e.FromHost && c.Previous == e.Target && c.Previous != route.Target{}
	switch c.Previous {
	case target:
	case route.Target{}:
		c.Undo = o.Command("route", "rm", string(name))
	default: // Also for a host's route: "route rm" would remove that, too.
		c.Undo = o.Command(append([]string{"route", "set", string(name)}, strings.Fields(c.Previous.String())...)...)
	}
	return c
}

// kept returns the target that some load balancer has for a name although the registry has no usable route, or only a host's.
func kept(v *snapshot.Routes, name route.Name) route.Target {
	for _, r := range v.Reports {
		for _, p := range r.Problems {
			if p.Name == name && (p.Reason == route.NotInRegistry || p.Reason == route.InvalidTarget) && p.Target != (route.Target{}) {
				return p.Target
			}
		}
	}
	return route.Target{}
}

// warn names the load balancers that will not serve a route as it is written.
func (o Operator) warn(v *snapshot.Routes, wanted route.Route) {
	for _, r := range v.Reports {
		if fault := r.Check(wanted); fault.Reason != "" && fault.Reason != route.OtherDomain {
			o.Printf("Warning:  %s: %s", r.Balancer(), fault)
		}
	}
	for _, m := range v.Silent {
		o.Printf("Warning:  %s", wait.Silent(m))
	}
}

// mentionUnrouted names the load balancers that have a service of a target and take no routes.
func (o Operator) mentionUnrouted(ctx context.Context, v *snapshot.Routes, target route.Target) {
	unrouted := slices.DeleteFunc(slices.Clone(v.Members), func(m reports.Member) bool { return m.Routes || m.Ended })
	if len(unrouted) == 0 {
		return
	}
	all, _ := o.AllBalancers(ctx) // The change does not fail for want of a note.
	var names []string
	for _, b := range all {
		isSide := b.Service != "" && (b.Service == target.First || b.Service == target.Second)
		if isSide && slices.ContainsFunc(unrouted, func(m reports.Member) bool { return m.Wrote(b.Report) }) {
			names = append(names, b.Balancer())
		}
	}
	if slices.Sort(names); len(names) > 0 {
		o.Printf("Note:  routes are off on %s, which will not follow this route; see %s", strings.Join(slices.Compact(names), ", "), DocTurnOn)
	}
}
