package certs

import (
	"context"
	"slices"
	"time"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

// await returns when all goals are met. Without any, it waits until the load balancers are ready for certificates.
func (o Operator) await(ctx context.Context, v view, goals []goal, limit time.Duration) error {
	rollout := o.Follow(ctx, reports.HTTPS, limit)
	defer rollout.Close()
	rollout.Expect(ctx, v.present())
	var achieved []string
	standing, err := rollout.Await(ctx, func(ctx context.Context) (wait.Standing, error) {
		next, err := read(ctx, o.Source, v.HTTPS)
		if err != nil {
			return wait.Standing{}, err
		}
		v = next
		var tally wait.Tally
		if len(goals) == 0 {
			tally, achieved = v.tallyOfBalancers()
		} else {
			tally, achieved = v.tallyOf(goals)
		}
		tally.Present = v.present()
		tally.IsQuiet = true
		return rollout.Judge(ctx, tally), nil
	})
	if err != nil {
		return err
	}
	for _, line := range achieved {
		rollout.PrintOnce(line)
	}
	if len(goals) > 0 && goals[0].isRemoval {
		return standing.Err("the certificate", "removed everywhere", o.Wait)
	}
	return standing.Err("HTTPS", "ready everywhere", o.Wait)
}

// present does not let the wait miss a load balancer that is exempt.
func (v view) present() map[wait.Identity]bool {
	all := wait.Present(v.Roll)
	for _, r := range v.Reports {
		all[wait.IdentityOf(r.Header)] = !r.IsExempt
	}
	return all
}

// tallyOf also returns a line for all that is achieved. After one name has failed, the wait continues for those that are pending.
func (v view) tallyOf(goals []goal) (tally wait.Tally, achieved []string) {
	var successes, warnings remarks
	for _, g := range goals {
		for _, f := range v.judge(g) {
			tally.Answers = append(tally.Answers, wait.Answer{Outcome: f.outcome, Text: f.text, About: string(g.name)})
			switch f.outcome {
			case wait.Met:
				successes.add(g.name, f.text)
			case warning:
				warnings.add(g.name, f.text)
			default:
			}
		}
	}
	achieved = successes.lines()
	if len(goals) == 1 {
		achieved = successes.texts
	}
	for _, line := range warnings.lines() {
		achieved = append(achieved, "Warning:  "+line)
	}
	tally.Explain = func(unmet []wait.Answer) (string, []string) { return explain(goals, unmet) }
	return tally, achieved
}

// explain lists the names that lack their goal, and has a line for each cause.
func explain(goals []goal, unmet []wait.Answer) (reasons string, details []string) {
	var names []https.Name
	var failures remarks
	for _, g := range goals {
		for _, a := range unmet {
			if a.About == "" || a.About == string(g.name) {
				failures.add(g.name, a.String())
				names = append(names, g.name)
			}
		}
	}
	details = failures.lines()
	if len(goals) == 1 {
		details = failures.texts
	}
	return "check " + list(slices.Compact(names)), details
}

// tallyOfBalancers asks whether the load balancers are ready for certificates.
func (v view) tallyOfBalancers() (tally wait.Tally, achieved []string) {
	var lines []string
	for _, b := range v.balancers() {
		a := wait.Answer{Name: b.Name, Outcome: wait.Met, Text: b.Error}
		switch {
		case b.IsExempt:
			achieved = append(achieved, b.notes()...)
		case b.Error == "":
			achieved = append(achieved, b.Name.String()+": is ready for certificates")
		case b.usesScript:
			achieved = append(achieved, "Warning:  "+a.String())
		case b.isSilent:
			a.Outcome = wait.Unknown
		default:
			a.Outcome = wait.Stalled
			lines = append(lines, b.Lines...)
		}
		tally.Answers = append(tally.Answers, a)
	}
	tally.IfNone = noReports
	tally.Explain = func(unmet []wait.Answer) (string, []string) { return wait.Join(unmet), lines }
	return tally, achieved
}
