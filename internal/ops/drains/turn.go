package drains

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/registry/client"
)

// Two drains may ask different nodes at the same moment, so the registry cannot order them. The balancers can: each reads one node.
//
// A drain first writes a claim. That is a [drain.Question], so it takes no host out of service. A balancer's report names all questions that
// it has seen, so of two claims that overlap at least one finds the other in the report that confirms it. Who finds another claim withdraws,
// and retries after a random time. Who finds none counts the healthy hosts in these same reports, writes its mark, and keeps the claim until
// all balancers have confirmed that too. Nobody holds a claim while waiting for hosts, and that of a killed process expires.

const (
	claimPrefix = "turn-"
	// claimTTL is how long the claim of a killed process holds up others. It is also the least time that one attempt gets.
	claimTTL = wait.QuestionTTL
	// retryPeriod is the mean time between two attempts, and rereadPeriod how often a confirmation is looked for without an event.
	retryPeriod  = 500 * time.Millisecond
	rereadPeriod = time.Second
)

// notYetf says why it is not a drain's turn.
func notYetf(format string, args ...any) error { return wait.Errorf(false, format, args...) }

// A turn is one drain that leaves enough healthy hosts.
type turn struct {
	*Operator
	targets []target
	opts    DrainOptions

	keys []string // of the targets' entries
	// seen are the ids of all marks and questions that the node has shown.
	seen   map[string]bool
	claims wait.Questions
	// checks asks the hosts that take over for a health check. Each attempt asks again, because another deploy may have restarted these hosts.
	checks *wait.Checks
	// probationEnd is when hosts on probation begin to count, unless they are unproven. That leaves half of the wait for a quiet site.
	probationEnd time.Time
	// taken has an element for each target that may have this turn's drain.
	taken map[target]*taking
}

type taking struct {
	replaced []drain.Mark // a failed deploy's drain, or none
	resp     *client.Response
}

// run waits for the turn, drains the targets, and waits until they are gone. If that fails, they are as they were before.
func (t *turn) run(ctx context.Context) error {
	t.seen, t.claims, t.taken = map[string]bool{}, wait.AboutHosts(t.Client), map[target]*taking{}
	t.opts.Mark.Run = drain.NewID()
	t.probationEnd = time.Now().Add(t.opts.Wait / 2)
	err := t.awaitTurn(ctx)
	if err == nil {
		var written []*client.Response
		for _, taken := range t.taken {
			written = append(written, taken.resp)
		}
		err = t.awaitGone(ctx, t.targets, written, t.opts.Wait)
	}
	if err == nil {
		err = t.extend(ctx)
	}
	if err != nil {
		wasDrained := len(t.taken) > 0
		if failure := t.takeBack(ctx); failure != nil {
			t.warnf("%v", failure)
		} else if wasDrained {
			t.warnf("the drain was rolled back")
		}
		return err
	}
	for _, one := range t.targets {
		if err := t.done(one, t.taken[one].resp, t.opts.Mark.Reason); err != nil {
			return err
		}
	}
	return nil
}

// awaitTurn makes attempts until one succeeds. The last one begins when the time is over.
func (t *turn) awaitTurn(ctx context.Context) (err error) {
	if t.keys, err = t.allEntries(ctx, t.targets); err != nil {
		return err
	}
	deadline, said := time.Now().Add(t.opts.Wait), map[string]bool{}
	for {
		isLast := !time.Now().Before(deadline)
		err := t.attempt(ctx, time.Now().Add(max(time.Until(deadline), claimTTL)))
		_, notYet := errors.AsType[*wait.Error](err)
		switch {
		case err == nil || ctx.Err() != nil:
			return cmp.Or(ctx.Err(), err)
		case !notYet && !wait.IsTransient(err):
			return err
		case isLast || time.Since(deadline) > claimTTL/2:
			return fmt.Errorf("%s was not drained within %v: %w", strings.Join(dirs.HostNames(t.keys), ", "), t.opts.Wait, err)
		case !said[err.Error()]:
			said[err.Error()] = true
			fmt.Fprintf(t.Progress, "waiting: %v\n", err)
		}
		if err := t.takeBack(ctx); err != nil && !client.IsUnavailable(err) {
			return err
		}
		sleep.For(ctx, min(retryPeriod/2+rand.N(retryPeriod), time.Until(deadline))) //nolint:gosec // It only separates two deploys.
	}
}

// attempt drains the targets if it is their turn. Otherwise it returns a [*wait.Error], or an error of the registry.
func (t *turn) attempt(ctx context.Context, deadline time.Time) error {
	balancers, err := t.awaitChecks(ctx, deadline)
	if err != nil {
		return err
	}
	defer t.claims.Withdraw(ctx, claimTTL)
	claim := claimPrefix + drain.NewID()
	if balancers, err = t.confirm(ctx, balancers, claim, deadline); err != nil {
		return err
	}
	if err := t.check(ctx, balancers, claim); err != nil {
		return err
	}
	if err := t.renew(ctx, 0); err != nil {
		return err
	}
	if err := t.take(ctx); err != nil {
		return err
	}
	if _, err = t.confirm(ctx, balancers, claimPrefix+drain.NewID(), deadline); err != nil {
		return err
	}
	return t.renew(ctx, 0)
}

// An uncheckedError says that it would be the targets' turn, if enough other hosts had passed a new health check and their probation.
type uncheckedError struct{ error }

func (e uncheckedError) Unwrap() error { return e.error }

// awaitChecks returns the balancers if it is the targets' turn. It waits only for the health checks of the other hosts.
func (t *turn) awaitChecks(ctx context.Context, deadline time.Time) (balancers []hoststate.Balancer, err error) {
	t.checks = wait.NewChecks(t.Source, t.opts.Wait)
	index, err := t.Index(ctx, dirs.Checks)
	if err != nil {
		return nil, err
	}
	watcher := wait.Watch(ctx, t.Client, retryPeriod, index, dirs.Checks)
	defer watcher.Close()
	watcher.Wake()
	objection := notYetf("no response from the registry")
	_, err = watcher.Until(ctx, deadline, func(ctx context.Context) (_ bool, err error) {
		balancers, err = t.balancers(ctx)
		if err == nil {
			err = t.check(ctx, balancers, "")
		}
		if ctx.Err() == nil {
			objection = err
		}
		return !errors.As(err, new(uncheckedError)), nil
	})
	return balancers, cmp.Or(err, objection)
}

// balancers returns those that follow a directory above one of the keys. It fails unless all of them report.
func (t *turn) balancers(ctx context.Context) ([]hoststate.Balancer, error) {
	prefixes := snapshot.Above(t.keys...)
	all, err := t.BalancersOf(ctx, prefixes...)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, notYetf("no load balancer reports on %s", strings.Join(prefixes, " or "))
	}
	for i := range all {
		if b := &all[i]; !b.Reports() {
			return nil, unknown(b, b.Of(hoststate.Host{}))
		}
	}
	return all, nil
}

func unknown(b *hoststate.Balancer, v hoststate.Verdict) error {
	return wait.Errorf(true, "%s: %v", b.Balancer(), v)
}

// check returns why it is not the targets' turn. claim is the own one, which the balancers have confirmed, or empty before there is one.
func (t *turn) check(ctx context.Context, balancers []hoststate.Balancer, claim string) error {
	snap, err := t.ReadServices(ctx, balancers)
	if err != nil {
		return err
	}
	if err := t.AddTraffic(ctx, snap); err != nil {
		return err
	}
	for key, value := range snap.Marks {
		if _, id, isQuestion := drain.ParseQuestion(key); isQuestion {
			t.seen[id] = true
		} else {
			t.seen[drain.Parse(value).ID] = true
		}
	}
	for _, one := range t.targets {
		if value, is := snap.Marks[string(one)]; is {
			if err := t.occupied(one, parseState(value, snap.At)); err != nil {
				return err
			}
		}
	}
	for _, s := range snap.Services {
		if err := t.checkService(s, claim, snap.At); err != nil {
			return err
		}
	}
	return t.checkSuccessors(ctx, snap)
}

// checkSuccessors returns an [uncheckedError] unless each load balancer keeps enough hosts that have passed a new check.
func (t *turn) checkSuccessors(ctx context.Context, snap *snapshot.Snapshot) error {
	var unchecked error
	for _, s := range snap.Services {
		t.checks.ForgetDrained(&s.Service, snap.At)
		leaving := t.leaving(s)
		for b := range s.Reporting {
			if !b.Loses(leaving) {
				continue
			}
			lack, err := t.lackAt(ctx, s, b, snap.At)
			if err != nil {
				return err
			}
			if lack != "" {
				unchecked = uncheckedError{notYetf("--min-healthy %d needs %s", t.opts.MinHealthy, lack)}
			}
		}
	}
	return unchecked
}

// lackAt returns why too few of a load balancer's healthy hosts can take over yet, or the empty string. A lack of evidence
// may last, so that is an error, which ends the attempt and is shown.
func (t *turn) lackAt(ctx context.Context, s *snapshot.Service, b *hoststate.Balancer, now time.Time) (string, error) {
	leaving := t.leaving(s)
	needed := b.MustKeep(leaving, t.opts.MinHealthy)
	healthy := s.HealthyWithout(b, leaving, now)
	hosts := slices.DeleteFunc(slices.Clone(healthy), b.IsUnproven)
	if len(hosts) < min(needed, len(healthy)) {
		slices.Sort(healthy)
		unproven := healthy[slices.IndexFunc(healthy, b.IsUnproven)]
		return "", notYetf("%s has seen too few good answers from %s, so it does not count for --min-healthy yet; %s",
			b.Balancer(), dirs.HostName(s.Key(unproven)), unprovenHint(b, unproven))
	}
	if time.Now().Before(t.probationEnd) {
		hosts = slices.DeleteFunc(hosts, b.IsOnProbation)
		if len(hosts) < needed {
			return "a host whose first requests " + b.Balancer() + " has not judged yet", nil
		}
	}
	return t.checks.LackAmong(ctx, &s.Service, hosts, needed)
}

// unprovenHint says what keeps a host from proving itself.
func unprovenHint(b *hoststate.Balancer, name string) string {
	if failed := b.Counted(name).Failed; failed > 0 {
		return text.Count(int(failed), "request") + " failed there in the last minute, so check the application's log" + outageHint(b)
	}
	return "check that its pages neither hang nor get a 4xx; with sticky sessions, it needs a new client at that load balancer"
}

// leaving returns the names of the targets' hosts in a service.
func (t *turn) leaving(s *snapshot.Service) (names []string) {
	for _, key := range t.keys {
		if name, isBelow := s.Name(key); isBelow {
			names = append(names, name)
		}
	}
	return names
}

func (t *turn) checkService(s *snapshot.Service, claim string, now time.Time) error {
	leaving := t.leaving(s)
	for b := range s.Reporting {
		left, loses := len(s.HealthyWithout(b, leaving, now)), b.Loses(leaving)
		isListed := slices.ContainsFunc(leaving, func(name string) bool { return b.Lists(hoststate.Host{Key: name}) })
		switch {
		case loses && left < b.MustKeep(leaving, t.opts.MinHealthy):
			return notYetf("%s would keep %s of %s, and --min-healthy is %d%s",
				b.Balancer(), text.Count(left, "healthy host"), dirs.ServiceName(b.Prefix), t.opts.MinHealthy,
				outlierHint(s, b, leaving)+outageHint(b))
		case hasOtherClaim(b, s.Marks, claim):
			return notYetf("another drain of %s is in progress", dirs.ServiceName(b.Prefix))
		case claim != "" && !loses && isListed && t.mayLag(b, s.Marks):
			return notYetf("%s reports a drain that has not replicated to this node yet", b.Balancer())
		}
	}
	return nil
}

// outlierHint names a remaining host that is up and yet does not count as healthy; empty if there is none.
func outlierHint(s *snapshot.Service, b *hoststate.Balancer, leaving []string) string {
	for _, h := range s.Hosts {
		if b.IsOutlier(h.Name) && !slices.Contains(leaving, h.Name) {
			return "; " + dirs.HostName(s.Key(h.Name)) + ` does not count while its weight is lowered, see "registry status"`
		}
	}
	return ""
}

// outageHint names the way out if the service fails anyway; empty if it does not.
func outageHint(b *hoststate.Balancer) string {
	if b.Traffic.FailsNow() || b.IgnoredChecks != "" {
		return "; if all hosts are broken, deploy the fix without --min-healthy"
	}
	return ""
}

// mayLag reports whether a balancer knows a mark that the node has not shown, and that may be a target's. A write would replace it.
func (t *turn) mayLag(b *hoststate.Balancer, marks hoststate.Marks) bool {
	return slices.ContainsFunc(b.Confirmed, func(id string) bool { return !t.seen[id] }) &&
		slices.ContainsFunc(t.targets, func(one target) bool { return marks[string(one)] == "" })
}

// occupied returns why a target is not free for this drain.
func (t *turn) occupied(one target, s state) error {
	if s.departure != nil {
		return notYetf("%s is leaving: %s", one, s.departure)
	}
	for _, d := range s.drains {
		if d.Reason == t.opts.Mark.Reason && t.Client.Now().Before(d.Turn) && !t.isOwn(d) {
			return notYetf("%s is %s; if that deploy has failed, wait until %s, or run: registry drain %[1]s --reason %[4]q",
				one, d, d.Turn.Format(time.RFC3339), d.Reason)
		}
	}
	return nil
}

func (t *turn) isOwn(d drain.Mark) bool {
	return d.Run == t.opts.Mark.Run
}

// hasOtherClaim reports whether the node or the balancer knows another claim for the balancer's service. A report counts only if it has confirmed
// the own claim: an earlier one may name claims that are gone.
func hasOtherClaim(b *hoststate.Balancer, marks hoststate.Marks, claim string) bool {
	var ids []string
	if claim != "" {
		ids = slices.Clone(b.Confirmed)
	}
	for key := range marks {
		if prefix, id, ok := drain.ParseQuestion(key); ok && "/"+prefix == b.Prefix {
			ids = append(ids, id)
		}
	}
	return slices.ContainsFunc(ids, func(id string) bool { return id != claim && strings.HasPrefix(id, claimPrefix) })
}

// confirm writes a claim for the services of some balancers, and returns the balancers once all have named it. An older lbsync names nothing.
func (t *turn) confirm(ctx context.Context, balancers []hoststate.Balancer, claim string, deadline time.Time) ([]hoststate.Balancer, error) {
	index, _ := t.Index(ctx, drain.Key(t.keys[0])) // The claim fails in the same way.
	watcher := wait.Watch(ctx, t.Client, rereadPeriod, index, wait.ReportDirs(t.Source, snapshot.Above(t.keys...))...)
	defer watcher.Close()
	watcher.Wake()
	late := &balancers[0]
	isConfirmed, err := watcher.Until(ctx, deadline, func(ctx context.Context) (bool, error) {
		if err := t.claim(ctx, balancers, claim); err != nil {
			return false, err
		}
		latest, err := t.balancers(ctx)
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(latest, func(b hoststate.Balancer) bool { return b.Member != "" && !b.Proves(hoststate.Host{Question: claim}) })
		balancers, late = latest, &latest[max(i, 0)]
		return i < 0, nil
	})
	if !isConfirmed && err == nil {
		err = unknown(late, hoststate.Verdict{Reason: hoststate.Unanswered})
	}
	return balancers, err
}

// claim writes a claim for each service that does not have it yet, and keeps all claims alive.
func (t *turn) claim(ctx context.Context, balancers []hoststate.Balancer, id string) error {
	for i := range balancers {
		if key, _ := drain.Question(balancers[i].Prefix, id); !t.claims.Has(key) {
			if err := t.claims.Ask(ctx, key); err != nil {
				return err
			}
		}
	}
	return t.renew(ctx, wait.RenewPeriod)
}

// renew renews the claims of at least an age. It fails if one has expired: others may have had their turn.
func (t *turn) renew(ctx context.Context, age time.Duration) error {
	err := t.claims.Hold(ctx, age)
	if errors.Is(err, wait.ErrExpired) {
		return notYetf("this drain's turn has expired")
	}
	return err
}

// take writes the marks.
func (t *turn) take(ctx context.Context) error {
	if err := t.takeBack(ctx); err != nil { // Of an attempt that lost the registry.
		return err
	}
	t.opts.Mark.Turn = t.Client.Now().UTC().Add(t.opts.Wait)
	for _, one := range t.targets {
		var occupied error
		taken := &taking{}
		t.taken[one] = taken
		resp, err := add(ctx, t.Source, string(one), t.opts.Mark, t.opts.For, func(s *state) bool {
			if i := slices.IndexFunc(s.drains, hasReason(t.opts.Mark.Reason)); i >= 0 && !t.isOwn(s.drains[i]) {
				taken.replaced = []drain.Mark{s.drains[i]}
			}
			occupied = t.occupied(one, *s)
			return occupied == nil
		})
		if err = cmp.Or(err, occupied); err != nil {
			return err
		}
		taken.resp = resp
	}
	return nil
}

// extend gives the deploy its whole time after the hosts are gone. It fails if somebody has ended or replaced the drain meanwhile.
func (t *turn) extend(ctx context.Context) error {
	until := t.Client.Now().UTC().Add(t.opts.Wait)
	for _, one := range t.targets {
		s, _, err := update(ctx, t.Source, string(one), func(s *state) bool {
			i := slices.IndexFunc(s.drains, t.isOwn)
			if i >= 0 {
				s.drains[i].Turn = until
			}
			return i >= 0
		})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.drains, t.isOwn) {
			return fmt.Errorf("%s: the drain has ended or was replaced during the wait; do not stop the host", one)
		}
	}
	return nil
}

// takeBack ends this turn's drains, also after an interrupt, and restores those that they have replaced.
func (t *turn) takeBack(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimTTL)
	defer cancel()
	for one, taken := range t.taken {
		_, _, err := update(ctx, t.Source, string(one), func(s *state) bool {
			removed := s.remove(t.isOwn)
			if removed {
				s.drains = append(s.drains, taken.replaced...)
			}
			return removed
		})
		if err != nil {
			return fmt.Errorf("%s may still be drained: %w", one, err)
		}
		delete(t.taken, one)
	}
	return nil
}
