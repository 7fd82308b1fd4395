package tuning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/setting"
	"rollcall/internal/fleet/wait"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/reports"
	"rollcall/lbsync/timing"
)

const (
	// rereadPeriod is how often a wait reads the registry without an event.
	rereadPeriod = time.Second
	// replicationLag is how long a failure must last to end a wait early. A node may have the question before it has the change.
	replicationLag = 2 * time.Second
	// withdrawTimeout limits the time to delete a question.
	withdrawTimeout = time.Second
	// checkDelay is how long a load balancer needs to try a new check on its hosts, and to report failures.
	checkDelay = 5 * time.Second
)

// A waiter follows the load balancers after one change.
type waiter struct {
	Operator
	change   Change
	wanted   setting.Values
	question string
	deadline time.Time
	watcher  *wait.Watcher
	census   wait.Census
	printed  map[string]bool
}

// A standing is how far all load balancers have a change.
type standing struct {
	reasons           string   // why the wait cannot end; empty if it can
	details           []string // lines below the reasons
	unknown, hopeless bool
}

// await returns when all load balancers have confirmed a change. The view is from before it.
func (o Operator) await(ctx context.Context, v view, change Change) error {
	dir := setting.ServiceDir(change.Service)
	after, _ := o.Index(ctx, dir) // The first read fails in the same way.
	w := &waiter{
		Operator: o, change: change, wanted: setting.Values{}, question: drain.NewID(), deadline: time.Now().Add(o.Wait),
		watcher: wait.Watch(ctx, o.Client, rereadPeriod, after, dir, setting.ReportDir(o.Reports), reports.MemberDir(o.Reports)),
		census:  wait.Census{}, printed: map[string]bool{},
	}
	defer w.watcher.Close()
	for _, e := range change.Settings {
		w.wanted[e.Name] = e.Value
	}
	w.census.Update(ctx, o.Source, w.present(v))
	err := w.awaitAnswers(ctx)
	if _, isUnmet := errors.AsType[*wait.Error](err); setsCheck(w.wanted) && (err == nil || isUnmet) {
		return errors.Join(w.watchCheck(ctx, v), err)
	}
	return err
}

func (w *waiter) awaitAnswers(ctx context.Context) error {
	service := w.change.Service
	questions := wait.Questions{Client: w.Client}
	defer questions.Withdraw(ctx, withdrawTimeout)
	s := standing{reasons: "no load balancer has answered yet"}
	hopeAt := time.Now()
	w.watcher.Wake()
	_, err := w.watcher.Until(ctx, w.deadline, func(ctx context.Context) (bool, error) {
		if err := questions.Ask(ctx, setting.QuestionKey(service, w.question)); err != nil {
			return false, fmt.Errorf("failed to query the load balancers: %w", err)
		}
		v, err := read(ctx, w.Source, service)
		if err != nil {
			return false, err
		}
		s = w.assess(v, w.census.Update(ctx, w.Source, w.present(v)))
		if !s.hopeless {
			hopeAt = time.Now()
		}
		return s.reasons == "" || time.Since(hopeAt) >= replicationLag, nil
	})
	if err != nil || s.reasons == "" {
		return err
	}
	err = w.failure(s)
	for _, line := range s.details {
		err = fmt.Errorf("%w\n  %s", err, text.Printable(line))
	}
	return err
}

func (w *waiter) failure(s standing) error {
	subject := "the change of service " + w.change.Service
	switch {
	case s.hopeless && s.unknown:
		return wait.Errorf(true, "cannot confirm that %s is applied everywhere: %s", subject, s.reasons)
	case s.hopeless:
		return wait.Errorf(false, "%s is not applied everywhere: %s", subject, s.reasons)
	}
	return wait.Timeout(s.unknown, subject, "applied everywhere", w.Wait, s.reasons)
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
func (w *waiter) assess(v view, vanished []wait.Answer) standing {
	service := w.change.Service
	if reason := overwritten(v, w.change); reason != "" {
		return standing{reasons: reason, hopeless: true}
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
		if (r.IsMet || r.IsUnknown) && !w.printed[r.String()] {
			w.printed[r.String()] = true
			w.printf("%s", r.Answer)
		}
	}
	switch {
	case len(results) == 0:
		return standing{reasons: `no load balancer reports; check "registry balancers"`}
	case !isRelated && len(flagsOf(w.wanted)) > 0:
		return standing{reasons: v.unknownService(service) + "; check services in lbsync.yaml", hopeless: true}
	}
	_, areUnknown := wait.Unmet(answers)
	reasons, details := explain(results)
	return standing{reasons, details, areUnknown, isFinal && !isPending}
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
	if time.Until(w.deadline) < checkDelay {
		w.printf(`Warning:  no time is left to see whether the hosts pass the check; run "registry status"`)
		return nil
	}
	timing.Sleep(ctx, checkDelay)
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
			w.printf("Warning:  %s: the check fails for %d of %d hosts", b.Balancer(), failed, total)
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
