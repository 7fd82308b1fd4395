package wait

import (
	"context"
	"slices"

	"rollcall/internal/model/reports"
)

// A Round is what one reading of the registry says about a change. A topic fills it in, and [Rollout.Judge] decides.
type Round struct {
	// Present are the load balancers that the registry has, each with whether the wait must miss it if it vanishes.
	Present map[Identity]bool
	Answers []Answer
	// Conflict says what the registry has in place of the change; empty if it has the change.
	Conflict string
	// IfNone is the reason to go on waiting if there is no answer, and IfUnrelated the reason to give up if all are [Unrelated]. Without
	// the reason, the wait succeeds.
	IfNone, IfUnrelated string
	// Explain words the unmet answers. By default, they are joined.
	Explain func(unmet []Answer) (reasons string, details []string)
	// IsQuiet is true if the topic prints the progress itself.
	IsQuiet bool
}

// NewRound has an answer for each report, and for each member that is silent.
func NewRound[R reports.TopicReport](roll reports.Roll[R], judge func(R) Answer) Round {
	round := Round{Present: Present(roll)}
	for _, r := range roll.Reports {
		a := judge(r)
		a.Identity = IdentityOf(r.Head())
		round.Answers = append(round.Answers, a)
	}
	for _, m := range roll.Silent {
		round.Answers = append(round.Answers, Silent(m))
	}
	return round
}

// Present returns [Round].Present for a topic. The wait must miss the load balancers that report on it, or should.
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

// Expect notes the load balancers from before a change, so that the wait misses one that vanishes before its first round.
func (r *Rollout) Expect(ctx context.Context, present map[Identity]bool) {
	r.census.Update(ctx, r.source, present)
}

// Judge adds the load balancers that have vanished to a round, prints what is new, and says whether the wait can end.
func (r *Rollout) Judge(ctx context.Context, round Round) Standing {
	round.Answers = slices.Concat(round.Answers, r.census.Update(ctx, r.source, round.Present))
	if round.Conflict != "" {
		return Standing{Reasons: round.Conflict, IsHopeless: true}
	}
	for _, a := range round.Answers {
		if !round.IsQuiet && (a.IsMet() || a.IsUnknown()) {
			r.PrintOnce(a.String())
		}
	}
	return round.standing()
}

// standing is the one rule that ends a wait. A wait succeeds when all answers are met. It gives up early when some answer is final and
// none is pending, so that its error names all load balancers that refuse. Otherwise it lasts until its deadline.
func (round Round) standing() Standing {
	has := func(outcomes ...Outcome) bool {
		return slices.ContainsFunc(round.Answers, func(a Answer) bool { return slices.Contains(outcomes, a.Outcome) })
	}
	open, areUnknown := unmet(round.Answers)
	switch {
	case len(round.Answers) == 0:
		return Standing{Reasons: round.IfNone}
	case len(open) == 0 && !has(Met) && round.IfUnrelated != "":
		return Standing{Reasons: round.IfUnrelated, IsHopeless: true}
	case len(open) == 0:
		return Standing{}
	}
	s := Standing{Reasons: Join(open), IsUnknown: areUnknown, IsHopeless: has(Refused, Unverifiable) && !has(Pending)}
	if round.Explain != nil {
		s.Reasons, s.Details = round.Explain(open)
	}
	return s
}
