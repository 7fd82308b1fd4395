package routes

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/ops"
)

// firstCheckWait is how long a command without a wait gives the first check of a new host.
const firstCheckWait = 5 * time.Second

// A waiter follows the load balancers before and after one change, within one time limit.
type waiter struct {
	Operator
	*wait.Rollout
	wanted route.Route // without a target for a removal

	checks *wait.Checks
	// inquiry is the id of the question whether rules answer the name, and inquiries has its key.
	inquiry   string
	inquiries wait.Questions
	// serving are the load balancers of the services with a share.
	serving []hoststate.Balancer
}

func (o Operator) newWaiter(ctx context.Context, name route.Name, target route.Target) *waiter {
	return &waiter{
		Operator: o, Rollout: o.Follow(ctx, reports.Routes, cmp.Or(o.Wait, firstCheckWait), name.Key(), dirs.Checks),
		wanted: route.Route{Name: name, Target: target}, checks: wait.NewChecks(o.Source, o.Wait),
		inquiry: drain.NewID(), inquiries: wait.Questions{Client: o.Client},
	}
}

// read returns the one route before the change, with the reports.
func (w *waiter) read(ctx context.Context) (*snapshot.Routes, error) {
	v, err := w.ReadNamedRoutes(ctx, w.wanted.Name)
	if err == nil {
		w.Expect(ctx, wait.Present(v.Roll))
	}
	return v, err
}

// awaitReady returns a state in which the route passes all checks.
func (w *waiter) awaitReady(ctx context.Context, force bool) (v *snapshot.Routes, err error) {
	defer w.inquiries.Withdraw(ctx, time.Second)
	var o objection
	check := func(ctx context.Context) (bool, error) {
		next, err := w.read(ctx)
		if err != nil {
			return false, err
		}
		var found objection
		if e, _ := next.Entries.Find(w.wanted.Name); !force && e.Route != w.wanted {
			if found, err = w.objection(ctx, next); err != nil {
				return false, err
			}
		}
		v, o = next, found
		return o.text == "" || o.lasts || w.Wait == 0 && !o.passes, nil
	}
	done, err := check(ctx)
	if err == nil && !done {
		if !o.isRoutine {
			w.Printf("Waiting to set the route: %s", o.text)
		}
		_, err = w.Until(ctx, w.Deadline, check)
	}
	if err == nil && o.text != "" {
		err = ops.Refuse("route %s not set: %s. Use --force to set it anyway", w.wanted.Name, o.text+o.fix)
	}
	return v, err
}

// objection returns why the route should not be written now. The hosts are asked only once the load balancers are ready.
func (w *waiter) objection(ctx context.Context, v *snapshot.Routes) (objection, error) {
	found, err := w.object(ctx, v, w.wanted, w.Wait > 0)
	if err == nil && found.text != "" && w.isAnswered(ctx, v) {
		found = objection{}
	}
	if err != nil || found.text != "" {
		return found, err
	}
	lack, err := w.lacksCheck(ctx)
	return objection{text: lack, isRoutine: true}, err
}

// awaitApplied returns when all load balancers have confirmed a change.
func (w *waiter) awaitApplied(ctx context.Context, change Change) error {
	if w.Wait == 0 {
		return nil
	}
	id := drain.NewID()
	s, err := w.AwaitAnswers(ctx, change.Name.QuestionKey(id), func(ctx context.Context) (wait.Standing, error) {
		v, err := w.ReadNamedRoutes(ctx, change.Name)
		if err != nil {
			return wait.Standing{}, err
		}
		s := w.Judge(ctx, w.tally(v, id, change))
		if s.Reasons == "" {
			s.Reasons, err = w.lacksCheck(ctx)
		}
		return s, err
	})
	goal := "served everywhere"
	if change.Target == (route.Target{}) {
		goal = "removed everywhere"
	}
	if err == nil {
		err = s.Err("route "+string(change.Name), goal, w.Wait)
	}
	if err != nil && change.Undo != "" {
		return fmt.Errorf("%w\nTo undo: %s", err, change.Undo)
	}
	return err
}

// tally judges the reports, and prints their new warnings.
func (w *waiter) tally(v *snapshot.Routes, question string, change Change) wait.Tally {
	tally := wait.NewTally(v.Roll, func(b route.Report) wait.Answer { return judge(b, question, w.wanted) })
	tally.Conflict = overwritten(v, change)
	tally.IfNone = "no load balancer takes routes; see " + DocTurnOn
	tally.IfUnrelated = "no load balancer lists the domain and service below routes in its lbsync.yaml; see " + docLimits
	for _, b := range v.Reports {
		fault := b.FaultOf(change.Name)
		if fault.Reason.IsWarning() && tally.Conflict == "" {
			w.PrintOnce(fmt.Sprintf("Warning:  %s: %s", b.Balancer(), fault))
		}
	}
	return tally
}

// overwritten says what the registry has in place of a change; empty if it has the change.
func overwritten(v *snapshot.Routes, c Change) string {
	switch e, found := v.Entries.Find(c.Name); {
	case e.Target == c.Target && !e.FromHost && e.Fault == route.Fault{}:
		return ""
	case e.FromHost && c.Target == route.Target{}:
		return fmt.Sprintf("a host of %s has created it again; remove the route from that host's settings first", e.Target)
	case e.Target == c.Previous && e.Fault == route.Fault{}:
		return "the registry has the previous state again: somebody else has undone the change, or a node failed before replicating it"
	case !found:
		return "somebody else has removed it"
	default:
		return "somebody else has changed it to " + cmp.Or(e.Target.String(), "an invalid target")
	}
}
