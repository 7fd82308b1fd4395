package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

// checkDelay is how long a load balancer needs to try a new check on its hosts, and to report failures.
const checkDelay = 5 * time.Second

// A waiter follows the load balancers after one change.
type waiter struct {
	Operator
	*wait.Rollout
	change   Change
	wanted   setting.Values
	question string
}

// await returns when all load balancers have confirmed a change. The view is from before it.
func (o Operator) await(ctx context.Context, v view, change Change) error {
	rollout := o.Follow(ctx, reports.Settings, o.Wait, setting.ServiceDir(change.Service))
	w := &waiter{Operator: o, Rollout: rollout, change: change, wanted: setting.Values{}, question: drain.NewID()}
	defer w.Close()
	for _, e := range change.Settings {
		w.wanted[e.Name] = e.Value
	}
	w.Census.Update(ctx, o.Source, w.present(v))
	err := w.awaitApplied(ctx)
	if _, isUnmet := errors.AsType[*wait.Error](err); setsCheck(w.wanted) && (err == nil || isUnmet) {
		return errors.Join(w.watchCheck(ctx, v), err)
	}
	return err
}

func (w *waiter) awaitApplied(ctx context.Context) error {
	service := w.change.Service
	s, err := w.AwaitAnswers(ctx, setting.QuestionKey(service, w.question), func(ctx context.Context) (wait.Standing, error) {
		v, err := read(ctx, w.Source, service)
		if err != nil {
			return wait.Standing{}, err
		}
		return w.assess(v, w.Census.Update(ctx, w.Source, w.present(v))), nil
	})
	if err != nil {
		return err
	}
	return s.Err("the change of service "+service, "applied everywhere", w.Wait)
}

// present returns the load balancers that the registry has, and whether the wait must miss them if they vanish.
func (w *waiter) present(v view) map[wait.Identity]bool {
	all := map[wait.Identity]bool{}
	for _, b := range v.older(w.change.Service) {
		all[b.Identity] = b.hasService
	}
	for _, a := range v.silent(w.change.Service) {
		all[a.Identity] = true
	}
	for _, r := range v.Reports {
		all[identityOf(r)] = true
	}
	return all
}

// assess judges the reports, and prints what is new. After one refusal it still awaits the load balancers that are about to answer, so
// that the error names all that refuse.
func (w *waiter) assess(v view, vanished []wait.Answer) wait.Standing {
	service := w.change.Service
	if reason := overwritten(v, w.change); reason != "" {
		return wait.Standing{Reasons: reason, IsHopeless: true}
	}
	var results []result
	for _, b := range v.Reports {
		results = append(results, judge(b, w.question, w.wanted))
	}
	for _, b := range v.older(service) {
		results = append(results, b.judge(service, w.wanted))
	}
	for _, a := range slices.Concat(v.silent(service), vanished) {
		results = append(results, result{Answer: a})
	}
	var answers []wait.Answer
	var isRelated, isFinal, isPending bool
	for _, r := range results {
		answers = append(answers, r.Answer)
		isRelated = isRelated || !r.isUnrelated
		isFinal = isFinal || r.isFinal
		isPending = isPending || r.isPending
		if r.IsMet || r.IsUnknown {
			w.PrintOnce(r.String())
		}
	}
	switch {
	case len(results) == 0:
		return wait.Standing{Reasons: `no load balancer reports; check "registry balancers"`}
	case !isRelated && len(flagsOf(w.wanted)) > 0:
		return wait.Standing{Reasons: v.unknownService(service) + "; check services in lbsync.yaml", IsHopeless: true}
	}
	_, areUnknown := wait.Unmet(answers)
	reasons, details := explain(results)
	return wait.Standing{Reasons: reasons, Details: details, IsUnknown: areUnknown, IsHopeless: isFinal && !isPending}
}

// explain names the load balancers that lack a change, and has a line for each cause.
func explain(results []result) (reasons string, details []string) {
	var names []string
	var causes findings
	for _, r := range results {
		if r.IsMet {
			continue
		}
		names = append(names, r.Name)
		if len(r.refusals) == 0 {
			causes.add(r.Name, r.Text)
		}
		for _, refusal := range r.refusals {
			causes.add(r.Name, refusal)
		}
	}
	if len(names) == 0 {
		return "", nil
	}
	return "check " + strings.Join(names, ", "), causes.lines()
}

// overwritten says what the registry has in place of a change; empty if it has the change.
func overwritten(v view, c Change) string {
	for _, edit := range c.Settings {
		switch e, _ := v.Entries.Find(c.Service, edit.Name); {
		case e.Err != nil:
			return fmt.Sprintf("the registry has an invalid value for %s", edit.Name)
		case e.Value == edit.Value:
		case e.Value == edit.Previous:
			const causes = "somebody else has undone the change, or a node failed before replicating it"
			return fmt.Sprintf("the registry has the previous state of %s again: %s", edit.Name, causes)
		default:
			return fmt.Sprintf("somebody else has changed %s to %s", edit.Name, cmp.Or(e.Value, "its default"))
		}
	}
	return ""
}

func setsCheck(values setting.Values) bool {
	return values[setting.HTTPCheck] != "" && values[setting.HTTPCheck] != setting.None
}

// watchCheck fails if all hosts of some load balancer fail its check. Hosts keep their health across a reload, and reports do not say
// which check a result is from, so only those after [checkDelay] count.
func (w *waiter) watchCheck(ctx context.Context, v view) error {
	service := w.change.Service
	checksHosts := func(b hoststate.Balancer) bool {
		return b.Service == service && b.Runs() && !b.IsProbed() && slices.ContainsFunc(b.Hosts, reports.Host.Serves)
	}
	if !slices.ContainsFunc(v.hostReports, checksHosts) {
		return nil
	}
	if time.Until(w.Deadline) < checkDelay {
		w.Printf(`Warning:  no time is left to see whether the hosts pass the check; run "registry status"`)
		return nil
	}
	sleep.For(ctx, checkDelay)
	all, err := w.AllBalancers(ctx)
	if err != nil {
		return fmt.Errorf("failed to read whether the hosts pass the check: %w", err)
	}
	var failing []string
	for _, b := range all {
		switch failed, total := countFailed(b.Report); {
		case !checksHosts(b) || failed == 0:
		case failed == total:
			failing = append(failing, b.Balancer())
		default:
			w.Printf("Warning:  %s: the check fails for %d of %d hosts", b.Balancer(), failed, total)
		}
	}
	if len(failing) > 0 {
		const format = "all hosts of service %s fail the check on %s; correct the path, host or status of --http-check"
		return wait.Errorf(false, format, service, strings.Join(failing, ", "))
	}
	return nil
}

// countFailed counts the hosts that want requests, and those of them whose latest check has failed.
func countFailed(r reports.Report) (failed, total int) {
	for _, h := range r.Hosts {
		if !h.Serves() {
			continue
		}
		total++
		if slices.Contains(r.Failing, h.Addr) || slices.Contains(r.CheckFailed, h.Addr) {
			failed++
		}
	}
	return failed, total
}
