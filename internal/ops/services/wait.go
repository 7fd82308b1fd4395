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
	w.Expect(ctx, w.tally(v).Present)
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
		return w.Judge(ctx, w.tally(v)), nil
	})
	if err != nil {
		return err
	}
	return s.Err("the change of service "+service, "applied everywhere", w.Wait)
}

// tally judges the reports. An lbsync from before settings has none, so the reports about its hosts stand in.
func (w *waiter) tally(v view) wait.Tally {
	service := w.change.Service
	tally := wait.NewTally(v.Roll, func(b setting.Report) wait.Answer { return judge(b, w.question, w.wanted) })
	var older []wait.Answer
	for _, b := range v.older(service) {
		tally.Present[b.Identity] = b.hasService
		older = append(older, b.judge(service, w.wanted))
	}
	tally.Answers = slices.Insert(tally.Answers, len(v.Reports), older...) // The silent ones are named last.
	for _, a := range v.silentOlder(service) {
		tally.Present[a.Identity] = true
		tally.Answers = append(tally.Answers, a)
	}
	tally.Conflict = overwritten(v, w.change)
	tally.IfNone = `no load balancer reports; check "registry balancers"`
	if len(flagsOf(w.wanted)) > 0 {
		tally.IfUnrelated = v.unknownService(service) + "; check services in lbsync.yaml"
	}
	tally.Explain = explain
	return tally
}

// explain names the load balancers that lack a change, and has a line for each cause.
func explain(unmet []wait.Answer) (reasons string, details []string) {
	var names []string
	var causes findings
	for _, a := range unmet {
		names = append(names, a.Name.String())
		if len(a.Causes) == 0 {
			causes.add(a.Name.String(), a.Text)
		}
		for _, cause := range a.Causes {
			causes.add(a.Name.String(), cause)
		}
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
