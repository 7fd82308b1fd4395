// Package drains takes hosts out of service and puts them back, for people and deploys that do not know of each other.
//
// It finds the hosts that a name stands for, keeps drains with different reasons apart, and lets a drain wait its turn.
package drains

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/ops/machines"
	"rollcall/registry/client"
)

// An Operator is a person or a deploy.
type Operator struct {
	snapshot.Source
	// Name is such as anna@admin1.
	Name string
	// Progress gets warnings, and what a wait is for.
	Progress io.Writer
	// Done is called for each key or machine that was drained or undrained.
	Done func(Result) error

	listed map[target][]string // the entries of machines; nil unless the operator is [Operator.remembering]
}

// A Result is what has become of one key or machine.
type Result struct {
	Key string
	// Response is the registry's answer; nil if there was nothing to change.
	Response *client.Response
	// Others are the drains of others that keep the host out of service after an undrain.
	Others []drain.Mark
}

// DrainOptions refine [Operator.Drain].
type DrainOptions struct {
	// Mark has the reason, and what balancers are to do.
	Mark drain.Mark
	// For is when the drain ends by itself; 0 is never.
	For time.Duration
	// Wait is how long to wait until no balancer uses the host; 0 is not at all.
	Wait time.Duration
	// MinHealthy is how many other healthy hosts each balancer must keep. If it is positive, the drain first waits up to Wait for its turn,
	// and is taken back if it fails.
	MinHealthy int
}

func (o *Operator) machines() *machines.Machines {
	return &machines.Machines{Client: o.Client, Reports: o.Reports}
}

func (o *Operator) warnf(format string, args ...any) {
	fmt.Fprintf(o.Progress, "Warning:  %s\n", text.Printable(fmt.Sprintf(format, args...)))
}

// Drain takes the hosts with a key, a machine's id or an address out of service.
func (o *Operator) Drain(ctx context.Context, name string, opts DrainOptions) error {
	name = string(o.Locate(ctx, snapshot.Name(name)))
	if err := o.CheckNotMachine(ctx, path.Clean("/"+name)); err != nil {
		return err
	}
	before := o.remembering()
	targets, err := before.targets(ctx, name)
	if err != nil {
		return err
	}
	if len(targets) == 0 {
		return fmt.Errorf("no host has the address %s; nothing was drained", name)
	}
	for _, t := range targets {
		if err := before.checkRegistered(ctx, t, opts.Wait > 0); err != nil {
			return err
		}
	}
	if err := o.checkAllowed(ctx, targets); err != nil {
		return err
	}
	if own := path.Clean("/" + name); targets[len(targets)-1] != target(own) || len(targets) > 1 {
		opts.Mark.Address = own[1:]
	}
	if opts.Mark.By = o.Name; opts.MinHealthy > 0 {
		return (&turn{Operator: o, targets: targets, opts: opts}).run(ctx)
	}
	before.warnIfLast(ctx, targets)
	var written []*client.Response
	for _, t := range targets {
		resp, err := Add(ctx, o.Source, string(t), opts.Mark, opts.For)
		if err == nil {
			err = o.done(t, resp, opts.Mark.Reason)
		}
		if err != nil {
			return err
		}
		written = append(written, resp)
	}
	return o.awaitGone(ctx, targets, written, opts.Wait)
}

// checkAllowed fails if the access rules refuse one of several targets, so that none is changed.
func (o *Operator) checkAllowed(ctx context.Context, targets []target) error {
	if len(targets) < 2 {
		return nil
	}
	return o.refusal(ctx, targets...)
}

// refusal returns the access rules' refusal of a drain. It asks by a deletion whose condition never holds. Any other error comes again.
func (o *Operator) refusal(ctx context.Context, targets ...target) error {
	for _, t := range targets {
		_, err := o.Client.Delete(ctx, drain.Key(string(t)), client.DeleteOptions{PrevValue: drain.NewID()})
		if snapshot.IsDenied(err) {
			return err
		}
	}
	return nil
}

// warnIfLast warns of the services that need the hosts of some targets. Not all who may drain may list, and any other error comes again.
func (o *Operator) warnIfLast(ctx context.Context, targets []target) {
	if keys, err := o.allEntries(ctx, targets); err == nil {
		impact, _ := ImpactOf(ctx, o.Source, keys...)
		if len(impact.Emptied) == 0 || o.refusal(ctx, targets...) != nil {
			return
		}
		for _, prefix := range impact.Emptied {
			o.warnf("%s", Warning(dirs.ServiceName(prefix)))
		}
	}
}

// done announces a drain, and the others of the same target.
func (o *Operator) done(t target, resp *client.Response, reason string) error {
	if resp.Node != nil {
		s := parseState(resp.Node.Value, o.Client.Now())
		if s.remove(hasReason(reason)); len(s.drains) > 0 {
			o.warnf("%s is also %s", t, describe(s.drains))
		}
	}
	return o.Done(Result{Key: string(t), Response: resp})
}

// checkRegistered warns of a target without a host. Before a wait it fails, because a script would go on to stop a host that serves under
// another name. A script that has failed before has left its mark, and may continue.
func (o *Operator) checkRegistered(ctx context.Context, t target, waits bool) error {
	_, found, err := o.readEntry(ctx, string(t))
	if err != nil {
		return err
	}
	where := "at " + string(t)
	if t.isMachine() {
		keys, err := o.entries(ctx, t)
		found, where = len(keys) > 0 || err != nil, "for the machine "+string(t[1:]) // Not all who may drain may list.
	}
	if found {
		return nil
	}
	_, drained, _ := drain.Get(ctx, o.Client, string(t))
	if waits && !drained {
		o.warnIfService(ctx, t)
		return fmt.Errorf("nothing is registered %s; if the name is right, drain it without --wait first", where)
	}
	if o.refusal(ctx, t) == nil {
		o.warnf("nothing is registered %s now; a host that registers there will be drained", where)
		o.warnIfService(ctx, t)
		o.adviseUndo(t)
	}
	return nil
}

// awaitGone waits until no balancer uses the hosts of some targets. written are the answers to the writes of their marks.
func (o *Operator) awaitGone(ctx context.Context, targets []target, written []*client.Response, limit time.Duration) error {
	if limit <= 0 {
		return nil
	}
	deadline := time.Now().Add(limit)
	keys, err := o.allEntries(ctx, targets)
	if err != nil {
		return err
	}
	opts := wait.Options{Goal: hoststate.Gone, Total: limit}
	for _, resp := range written {
		if resp.Node != nil {
			opts.OwnMarks = append(opts.OwnMarks, drain.Parse(resp.Node.Value).ID)
		}
	}
	return o.await(ctx, keys, opts, deadline)
}

// allEntries returns the keys that some targets drain. It fails for a machine without any.
func (o *Operator) allEntries(ctx context.Context, targets []target) (all []string, err error) {
	for _, t := range targets {
		keys, err := o.entries(ctx, t)
		if err != nil {
			return nil, err
		}
		if len(keys) == 0 {
			return nil, fmt.Errorf("nothing is registered for the machine %s", t[1:])
		}
		all = append(all, keys...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// await waits until the hosts of some keys meet a goal at all balancers.
func (o *Operator) await(ctx context.Context, keys []string, opts wait.Options, deadline time.Time) error {
	var waiters []*wait.Host
	for i, key := range keys {
		opts.Key, opts.Progress = key, o.Progress
		w, err := wait.ForHost(o.Source, opts)
		if err != nil {
			return err
		}
		// A machine may have entries that no balancer follows. If none follows any, the wait for the last one says so.
		if n, err := w.Balancers(ctx); n > 0 || err != nil || i == len(keys)-1 && waiters == nil {
			waiters = append(waiters, w)
		}
	}
	for _, w := range waiters {
		if err := w.Wait(ctx, max(time.Until(deadline).Round(time.Second), time.Second)); err != nil {
			return err
		}
	}
	return nil
}

// describe says who has drained a host and why, as in "drained by anna@admin1 (bad disk) and drained by ci@build (deploy)".
func describe(drains []drain.Mark) string {
	words := make([]string, len(drains))
	for i, d := range drains {
		words[i] = d.String()
	}
	return strings.Join(words, " and ")
}
