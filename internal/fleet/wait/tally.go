package wait

import (
	"context"
	"slices"

	"rollcall/internal/model/reports"
)

// A Tally is what one reading of the registry says about a change. A topic fills it in, and [Rollout.Judge] decides.
type Tally struct {
	// Present are the load balancers that the registry has, each with whether the wait must miss it if it vanishes.
	Present map[Identity]bool
	Answers []Answer
	// Conflict says what the registry has in place of the change; empty if it has the change.
	Conflict string
	// IfNone is the reason to go on waiting while there is no answer. If it is empty, the wait succeeds without any load balancer.
	IfNone string
	// IfUnrelated is the reason to give up if all answers are [Unrelated]. If it is empty, the wait succeeds then.
	IfUnrelated string
	// Explain words the unmet answers. By default, they are joined.
	Explain func(unmet []Answer) (reasons string, details []string)
	// IsQuiet is true if the topic prints the progress itself.
	IsQuiet bool
}

// NewTally has an answer for each report, and for each member that is silent.
func NewTally[R reports.TopicReport](roll reports.Roll[R], judge func(R) Answer) Tally {
	tally := Tally{Present: Present(roll)}
	for _, r := range roll.Reports {
		a := judge(r)
		a.Identity = IdentityOf(r.Head())
		tally.Answers = append(tally.Answers, a)
	}
	for _, m := range roll.Silent {
		tally.Answers = append(tally.Answers, Silent(m))
	}
	return tally
}

// Present returns [Tally].Present for a topic. The wait must miss the load balancers that report on it, or should.
func Present[R reports.TopicReport](roll reports.Roll[R]) map[Identity]bool {
	all := map[Identity]bool{}
	for _, m := range roll.Members {
		all[IdentityOf(reports.HeaderOf(m))] = false
	}
	for _, m := range roll.Silent {
		all[IdentityOf(reports.HeaderOf(m))] = true
	}
	for _, r := range roll.Reports {
		all[IdentityOf(r.Head())] = true
	}
	return all
}

// Expect notes the load balancers from before a change, so that the wait misses one that vanishes before its first tally.
func (r *Rollout) Expect(ctx context.Context, present map[Identity]bool) {
	r.census.Update(ctx, r.source, present)
}

// Judge adds the load balancers that have vanished to a tally, prints what is new, and says whether the wait can end.
func (r *Rollout) Judge(ctx context.Context, tally Tally) Standing {
	tally.Answers = slices.Concat(tally.Answers, r.census.Update(ctx, r.source, tally.Present))
	if tally.Conflict != "" {
		return Standing{Reasons: tally.Conflict, IsHopeless: true}
	}
	for _, a := range tally.Answers {
		if !tally.IsQuiet && (a.IsMet() || a.IsUnknown()) {
			r.PrintOnce(a.String())
		}
	}
	return tally.standing()
}

// standing is the one rule that ends a wait. A wait succeeds when all answers are met. It gives up early when some answer is final and
// none is pending, so that its error names all load balancers that refuse. Otherwise it lasts until its deadline. [Rollout.Await]
// gives up only after [replicationLag].
func (tally Tally) standing() Standing {
	has := func(outcomes ...Outcome) bool {
		return slices.ContainsFunc(tally.Answers, func(a Answer) bool { return slices.Contains(outcomes, a.Outcome) })
	}
	open, areUnknown := unmet(tally.Answers)
	switch {
	case len(tally.Answers) == 0:
		return Standing{Reasons: tally.IfNone}
	case len(open) == 0 && !has(Met) && tally.IfUnrelated != "":
		return Standing{Reasons: tally.IfUnrelated, IsHopeless: true}
	case len(open) == 0:
		return Standing{}
	}
	s := Standing{Reasons: Join(open), IsUnknown: areUnknown, IsHopeless: has(Refused, Unverifiable) && !has(Pending)}
	if tally.Explain != nil {
		s.Reasons, s.Details = tally.Explain(open)
	}
	return s
}
