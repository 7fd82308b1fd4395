package certs

import (
	"context"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

// await returns when all goals are met. Without any, it waits until the load balancers are ready for certificates.
func (o Operator) await(ctx context.Context, v view, goals []goal, limit time.Duration) error {
	rollout := o.Follow(ctx, reports.HTTPS, limit)
	defer rollout.Close()
	rollout.Census.Update(ctx, o.Source, v.present())
	var achieved []string
	standing, err := rollout.Await(ctx, func(ctx context.Context) (s wait.Standing, err error) {
		next, err := read(ctx, o.Source, v.HTTPS)
		if err != nil {
			return s, err
		}
		v = next
		if len(goals) == 0 {
			s, achieved = v.assessBalancers()
		} else {
			s, achieved = v.assess(goals, rollout.Census.Update(ctx, o.Source, v.present()))
		}
		return s, nil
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

// present returns the load balancers that the registry has, and whether the wait must miss them if they vanish.
func (v view) present() map[wait.Identity]bool {
	all := map[wait.Identity]bool{}
	for _, m := range v.routes.Members {
		all[wait.Silent(m).Identity] = false
	}
	for _, m := range v.Silent {
		all[wait.Silent(m).Identity] = true
	}
	for _, r := range v.Reports {
		who := wait.Identity{Name: r.Balancer()}
		if r.Member != "" {
			who.Label = reports.Member{Name: r.Name, ID: r.Member}.Label()
		}
		all[who] = !r.IsExempt
	}
	return all
}

// assess also returns a line for all that is achieved. After one name has failed, the wait continues for the others.
func (v view) assess(goals []goal, vanished []wait.Answer) (s wait.Standing, achieved []string) {
	var successes, warnings, failures remarks
	var unmet []https.Name
	var all []finding
	for _, g := range goals {
		findings := v.judge(g)
		for _, a := range vanished {
			findings = append(findings, finding{unknown, a.String()})
		}
		all = append(all, findings...)
		for _, f := range findings {
			switch f.outcome {
			case met:
				successes.add(g.name, f.text)
			case warning:
				warnings.add(g.name, f.text)
			default:
				failures.add(g.name, f.text)
				unmet = append(unmet, g.name)
			}
		}
	}
	achieved = successes.lines()
	details := failures.lines()
	if len(goals) == 1 {
		achieved = successes.texts
		details = failures.texts
	}
	for _, line := range warnings.lines() {
		achieved = append(achieved, "Warning:  "+line)
	}
	if len(unmet) == 0 {
		return s, achieved
	}
	return wait.Standing{
		Reasons: "check " + list(slices.Compact(unmet)), Details: details,
		IsUnknown: !has(all, pending) && !has(all, hopeless), IsHopeless: !has(all, pending) && has(all, hopeless),
	}, achieved
}

func (v view) assessBalancers() (s wait.Standing, achieved []string) {
	if len(v.balancers()) == 0 {
		return wait.Standing{Reasons: noReports}, nil
	}
	var answers []wait.Answer
	for _, b := range v.balancers() {
		switch {
		case b.IsExempt:
			achieved = append(achieved, b.notes()...)
		case b.Error == "":
			achieved = append(achieved, b.Name+": is ready for certificates")
		case b.usesScript:
			achieved = append(achieved, "Warning:  "+b.Name+": "+b.Error)
		default:
			answers = append(answers, wait.Answer{Identity: wait.Identity{Name: b.Name}, IsUnknown: b.isSilent, Text: b.Error})
			s.Details = append(s.Details, b.Lines...)
		}
	}
	reasons, areUnknown := wait.Unmet(answers)
	s.Reasons = strings.Join(reasons, "; ")
	s.IsUnknown = areUnknown
	return s, achieved
}
