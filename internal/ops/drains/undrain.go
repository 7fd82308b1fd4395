package drains

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/security/enroll"
)

// UndrainOptions refine [Operator.Undrain]. Without Reason and All it ends the operator's own drains, or else the only one.
type UndrainOptions struct {
	// Reason ends only the drain with this reason. That others remain is no error then.
	Reason string
	// All ends every drain.
	All bool
	// Wait is how long to wait until the host is healthy at all balancers; 0 is not at all.
	Wait time.Duration
}

// Undrain puts the hosts with a key, a machine's id or an address back into service, unless others have drained them too.
func (o *Operator) Undrain(ctx context.Context, name string, opts UndrainOptions) error {
	name = string(o.Locate(ctx, snapshot.Name(name)))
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
	deadline := time.Now().Add(opts.Wait)
	checks := o.checkFirst(ctx, targets, opts.Wait)
	targets = o.withHosts(ctx, targets, opts)
	if err := o.checkAllowed(ctx, o.withDrain(ctx, targets, opts.Reason)); err != nil {
		return err
	}
	var back, unsure []target
	var kept []string
	for _, t := range targets {
		s, err := o.undrain(ctx, t, opts)
		if err != nil {
			return err
		}
		if s.isUnsure {
			unsure = append(unsure, t)
		}
		if others := s.all(); len(others) == 0 {
			back = append(back, t)
		} else if opts.Reason == "" {
			kept = append(kept, fmt.Sprintf("%s is still %s", t, text.Printable(describe(others))))
		}
	}
	if len(kept) > 0 {
		return fmt.Errorf("%s; end one drain with --reason, or all with --all", strings.Join(kept, "; "))
	}
	finish := o.endStranded(ctx, unsure, opts.Reason)
	areServed, err := o.awaitBack(ctx, back, opts, checks, deadline)
	finish(areServed)
	return err
}

// withDrain returns those of several targets that have a drain with a reason, or any drain if that is empty. The others need no write.
func (o *Operator) withDrain(ctx context.Context, targets []target, reason string) []target {
	if len(targets) < 2 {
		return targets
	}
	return slices.DeleteFunc(slices.Clone(targets), func(t target) bool {
		s, _, _ := readLatest(ctx, o.Source, string(t)) // An error comes again.
		if reason != "" {
			return !s.isDrainedFor(reason)
		}
		return len(s.all()) == 0 && len(s.stale) == 0
	})
}

// checkFirst has the agents check their hosts while these are still drained, so that a broken release gets no visitor before its entry says
// down. It takes at most half of a wait.
func (o *Operator) checkFirst(ctx context.Context, targets []target, limit time.Duration) *wait.Checks {
	checks := wait.NewChecks(o.Source, limit)
	if limit > 0 {
		keys, _ := o.allEntries(ctx, targets) // An error comes again in the wait.
		checks.AwaitVerdicts(ctx, keys, time.Now().Add(limit/2))
	}
	return checks
}

// withHosts adds to the machines among some targets those of their hosts that are drained by their keys. Unless all drains end, a machine with
// a drain of its own stands only for that, and a running deploy keeps its host. A script names its reason, and ends only what it has drained.
func (o *Operator) withHosts(ctx context.Context, targets []target, opts UndrainOptions) (all []target) {
	if opts.Reason != "" || !slices.ContainsFunc(targets, target.isMachine) {
		return targets
	}
	marks, _ := o.marks(ctx) // Not all who may drain may list. Any other error comes again.
	kept, _ := o.Kept(ctx)
	for key, c := range kept {
		if host, isMark := strings.CutPrefix(key, dirs.Drains+"/"); isMark && !c.Deleted {
			marks[target("/"+host)] = parseState(c.Value, o.Client.Now())
		}
	}
	for _, t := range targets {
		var hosts []target
		if own := marks[t]; t.isMachine() && (opts.All || len(own.all()) == 0) {
			hosts = o.drainedHosts(ctx, t, marks, opts.All)
		}
		found := len(hosts)
		if len(hosts) > 1 && !opts.All { // As with several drains of one key.
			hosts = slices.DeleteFunc(hosts, func(host target) bool { return !slices.ContainsFunc(marks[host].drains, o.isOwn) })
		}
		if _, isDrained := marks[t]; isDrained || found == 0 || len(hosts) < found {
			hosts = append(hosts, t)
		}
		all = append(all, hosts...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// drainedHosts returns the keys with marks that are a machine's. One without an entry is, if it has the machine's name.
func (o *Operator) drainedHosts(ctx context.Context, machine target, marks map[target]state, withDeploys bool) (hosts []target) {
	keys, _ := o.entries(ctx, machine) // As for the marks.
	isRunningDeploy := func(d drain.Mark) bool { return o.Client.Now().Before(d.Turn) }
	for t, s := range marks {
		if t.isMachine() || len(s.all()) == 0 || !withDeploys && slices.ContainsFunc(s.drains, isRunningDeploy) {
			continue
		}
		isOwn := slices.Contains(keys, string(t))
		if !isOwn && enroll.MachineOf(string(t)) == string(machine[1:]) {
			_, exists, err := o.readEntry(ctx, string(t))
			isOwn = !exists && err == nil
		}
		if isOwn {
			hosts = append(hosts, t)
		}
	}
	return hosts
}

// isOwn reports whether the operator has made a drain, and not as a part of a deploy.
func (o *Operator) isOwn(d drain.Mark) bool { return d.By == o.Name && d.Turn.IsZero() }

// undrain returns the state that remains. It is unsure only if a drain that the node has missed would still hold.
func (o *Operator) undrain(ctx context.Context, t target, opts UndrainOptions) (state, error) {
	if !t.isMachine() {
		value, found, err := o.readEntry(ctx, string(t))
		if err != nil {
			return state{}, err
		}
		if !found {
			o.warnf("nothing is registered at %s now", string(t))
		} else if server, err := hoststate.Parse(value); err == nil && server.State != pool.Up && opts.Wait == 0 { // A wait reports it if it lasts.
			o.warnf("its own entry still has state %s", server.State)
		}
	}
	hadOwn := false // Also at an earlier attempt, whose answer was lost.
	s, resp, err := update(ctx, o.Source, string(t), func(s *state) bool {
		switch {
		case opts.Reason != "":
			wasDrained := s.isDrainedFor(opts.Reason)
			s.remove(hasReason(opts.Reason))
			return wasDrained
		case opts.All:
		case s.remove(o.isOwn):
			hadOwn = true
			return true
		case hadOwn || len(s.all()) > 1:
			return false
		}
		s.drains, s.departure = nil, nil
		return true
	})
	if err != nil {
		return state{}, err
	}
	if opts.All && resp == nil { // A load balancer that does not report may keep a drain.
		_, _ = deleteMissing(ctx, o.Client, string(t))
	}
	s.isUnsure = s.isUnsure && resp == nil && len(s.all()) == 0
	if s.isUnsure {
		o.warnf("the node may have missed a drain of %s, because other nodes are down; if the host stays out of service, undrain it with --all", t)
	}
	return s, o.Done(Result{Key: string(t), Response: resp, Others: s.all()})
}

// awaitBack waits until the hosts of some targets are healthy. It fails for those that another mark keeps out: their machine's or their own.
// A deploy is only warned of them. It reports whether the load balancers have confirmed that they serve all hosts.
func (o *Operator) awaitBack(
	ctx context.Context, targets []target, opts UndrainOptions, checks *wait.Checks, deadline time.Time,
) (areServed bool, err error) {
	for _, t := range targets {
		if t.isMachine() && opts.Wait > 0 {
			_, _ = o.machines().AwaitRegistered(ctx, string(t[1:]), time.Until(deadline)) // It may still boot. A problem comes again.
		}
	}
	var kept []string
	keys, err := o.allEntries(ctx, targets)
	keys = slices.DeleteFunc(keys, func(key string) bool {
		why := o.keptOut(ctx, key)
		if why != "" {
			kept = append(kept, why)
		}
		return why != ""
	})
	if kept != nil && opts.Reason == "" {
		return false, errors.New(text.Printable(strings.Join(kept, "; ")))
	}
	for _, why := range kept {
		o.warnf("%s", why)
	}
	if opts.Wait <= 0 {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	err = o.await(ctx, keys, wait.Options{Goal: hoststate.Ready, Total: opts.Wait, Checks: checks}, deadline)
	return err == nil && kept == nil, err
}

// keptOut says which drain keeps the host of a key out of service; empty for none.
func (o *Operator) keptOut(ctx context.Context, key string) string {
	value, _, _ := o.readEntry(ctx, key) // An error comes again in the wait.
	for _, t := range []target{target(key), machineOf(key, value)} {
		if s, _, _ := read(ctx, o.Client, string(t)); len(s.all()) > 0 {
			const why = `%s stays out of service: %s is %s; to end that drain, run "registry undrain %s"`
			return fmt.Sprintf(why, target(key), t, describe(s.all()), text.ShellWord(o.HostLabel(ctx, string(t))))
		}
	}
	return ""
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
