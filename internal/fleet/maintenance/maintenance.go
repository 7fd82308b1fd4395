// Package maintenance takes hosts out of service and puts them back, for people and deploys that do not know of each other.
//
// It finds the hosts that a name stands for, keeps drains with different reasons apart, and lets a drain wait its turn.
package maintenance

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/explain"
	"rollcall/internal/fleet/hostname"
	"rollcall/internal/fleet/machines"
	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/pool"
	"rollcall/registry/client"
)

// An Operator is a person or a deploy.
type Operator struct {
	Client *client.Client
	// Name is such as anna@admin1.
	Name string
	// Reports is the directory of the balancers' reports.
	Reports string
	// Progress gets warnings, and what a wait is for.
	Progress io.Writer
	// Done is called for each key or machine that was drained or undrained.
	Done func(Result) error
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

// UndrainOptions refine [Operator.Undrain]. Without Reason and All it ends the operator's own drains, or else the only one.
type UndrainOptions struct {
	// Reason ends only the drain with this reason. That others remain is no error then.
	Reason string
	// All ends every drain.
	All bool
	// Wait is how long to wait until the host is healthy at all balancers; 0 is not at all.
	Wait time.Duration
}

func (o *Operator) machines() *machines.Machines {
	return &machines.Machines{Client: o.Client, Reports: o.Reports}
}

func (o *Operator) registry() roster.Registry {
	return roster.Registry{Client: o.Client, Root: o.Reports}
}

func (o *Operator) warnf(format string, args ...any) {
	fmt.Fprintf(o.Progress, "Warning:  %s\n", text.Printable(fmt.Sprintf(format, args...)))
}

// Drain takes the hosts with a key, a machine's id or an address out of service.
func (o *Operator) Drain(ctx context.Context, name string, opts DrainOptions) error {
	name = o.locate(ctx, name)
	if err := hostname.Name(name).CheckNotMachine(ctx, o.Client); err != nil {
		return err
	}
	targets, err := o.targets(ctx, name)
	if err != nil {
		return err
	}
	if len(targets) == 0 {
		return fmt.Errorf("no host has the address %s; nothing was drained", name)
	}
	for _, t := range targets {
		if err := o.checkRegistered(ctx, t, opts.Wait > 0); err != nil {
			return err
		}
	}
	if own := path.Clean("/" + name); targets[len(targets)-1] != target(own) || len(targets) > 1 {
		opts.Mark.Address = own[1:]
	}
	if opts.Mark.By = o.Name; opts.MinHealthy > 0 {
		return (&turn{Operator: o, targets: targets, opts: opts}).run(ctx)
	}
	for _, t := range targets {
		if service, last, _ := explain.Last(ctx, o.Client, o.Reports, string(t)); len(last) > 0 { // An error comes again.
			o.warnf("%s has no other host: requests to it will now fail", service)
		}
		resp, err := Add(ctx, o.Client, string(t), opts.Mark, opts.For)
		if err == nil {
			err = o.done(t, resp, opts.Mark.Reason)
		}
		if err != nil {
			return err
		}
	}
	return o.awaitGone(ctx, targets, opts.Wait)
}

// done announces a drain, and the others of the same target.
func (o *Operator) done(t target, resp *client.Response, reason string) error {
	if resp.Node != nil {
		s := parseState(resp.Node.Value, time.Now())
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
	if _, drained, _ := drain.Get(ctx, o.Client, string(t)); waits && !drained {
		return fmt.Errorf("nothing is registered %s; if the name is right, drain it without --wait first", where)
	}
	o.warnf("nothing is registered %s now; a host that registers there will be drained", where)
	return nil
}

// Undrain puts the hosts with a key, a machine's id or an address back into service, unless others have drained them too.
func (o *Operator) Undrain(ctx context.Context, name string, opts UndrainOptions) error {
	name = o.locate(ctx, name)
	targets, err := o.targets(ctx, name)
	if err != nil {
		return err
	}
	if len(targets) == 0 { // The time of --for may be over, and the host not back yet.
		if opts.Wait > 0 {
			return fmt.Errorf("no host has the address %s, and no drain matches it", name)
		}
		o.warnf("no host has the address %s", name)
		return o.Done(Result{Key: name})
	}
	var back []target
	var kept []string
	for _, t := range targets {
		others, err := o.undrain(ctx, t, opts)
		if err != nil {
			return err
		}
		if len(others) == 0 {
			back = append(back, t)
		} else if opts.Reason == "" {
			kept = append(kept, fmt.Sprintf("%s is still %s", t, text.Printable(describe(others))))
		}
	}
	if len(kept) > 0 {
		return fmt.Errorf("%s; end one drain with --reason, or all with --all", strings.Join(kept, "; "))
	}
	return o.awaitBack(ctx, back, opts)
}

// undrain returns the drains that remain.
func (o *Operator) undrain(ctx context.Context, t target, opts UndrainOptions) ([]drain.Mark, error) {
	if !t.isMachine() {
		value, found, err := o.readEntry(ctx, string(t))
		if err != nil {
			return nil, err
		}
		if !found {
			o.warnf("nothing is registered at %s now", t)
		} else if server, err := pool.ParseValue(value, 1); err == nil && server.State != pool.Up {
			o.warnf("its own entry still has state %s", server.State)
		}
	}
	hadOwn := false // Also at an earlier attempt, whose answer was lost.
	s, resp, err := update(ctx, o.Client, string(t), func(s *state) bool {
		switch {
		case opts.Reason != "":
			return s.remove(hasReason(opts.Reason))
		case opts.All:
		case s.remove(func(d drain.Mark) bool { return d.By == o.Name && d.Turn.IsZero() }):
			hadOwn = true
			return true
		case hadOwn || len(s.all()) > 1:
			return false
		}
		s.drains, s.departure = nil, nil
		return true
	})
	if err != nil {
		return nil, err
	}
	if s.isUnsure && resp == nil {
		o.warnf("the node may have missed a drain of %s, because other nodes are down; if the host stays out of service, undrain it with --all", t)
	}
	return s.all(), o.Done(Result{Key: string(t), Response: resp, Others: s.all()})
}

// awaitBack waits until the hosts of some targets are healthy. It warns of those that another mark keeps out: their machine's or their own.
// A deploy does not wait for them.
func (o *Operator) awaitBack(ctx context.Context, targets []target, opts UndrainOptions) error {
	deadline := time.Now().Add(opts.Wait)
	for _, t := range targets {
		if t.isMachine() && opts.Wait > 0 {
			_, _ = o.machines().AwaitRegistered(ctx, string(t[1:]), time.Until(deadline)) // It may still boot. A problem comes again.
		}
	}
	keys, err := o.allEntries(ctx, targets)
	keys = slices.DeleteFunc(keys, func(key string) bool {
		value, _, _ := o.readEntry(ctx, key) // An error comes again in the wait.
		for _, t := range []target{target(key), machineOf(key, value)} {
			if s, _, _ := read(ctx, o.Client, string(t)); len(s.all()) > 0 {
				o.warnf("%s stays out of service: %s is %s; to end that drain, run \"registry undrain %[2]s\"", key, t, describe(s.all()))
				return opts.Reason != ""
			}
		}
		return false
	})
	if opts.Wait <= 0 {
		return nil
	}
	if err != nil {
		return err
	}
	return o.await(ctx, keys, false, deadline)
}

func (o *Operator) awaitGone(ctx context.Context, targets []target, limit time.Duration) error {
	if limit <= 0 {
		return nil
	}
	deadline := time.Now().Add(limit)
	keys, err := o.allEntries(ctx, targets)
	if err != nil {
		return err
	}
	return o.await(ctx, keys, true, deadline)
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

// await waits until the hosts of some keys are healthy at all balancers, or until they are gone.
func (o *Operator) await(ctx context.Context, keys []string, gone bool, deadline time.Time) error {
	var waiters []*applied.Waiter
	for i, key := range keys {
		w, err := applied.New(o.Client, applied.Options{Key: key, Gone: gone, Healthy: true, OrReplica: true, Min: 1, Reports: o.Reports, Progress: o.Progress})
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

// Undrained says what an undrain has done, as in "undrained".
func (r Result) Undrained() string {
	switch {
	case len(r.Others) > 0:
		return "still " + describe(r.Others)
	case r.Response == nil: // The time of --for may be over. Scripts continue.
		return "was not drained"
	}
	return "undrained"
}
