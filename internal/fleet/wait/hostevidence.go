package wait

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/registry/client"
)

// A report counts only if it is younger than the change. It proves that by naming the id of a drain mark that the caller has written, by
// the hash of a value that was never there before, or by naming the id of a question, see [drain.Question]. Any other mark proves little: a
// node that is cut off keeps it, and its confirmations, after the drain has ended elsewhere. It has to do for an agent, and if the registry
// refuses the question.

// reportLag is how old a report is taken to be at most where nothing proves its age: with an older lbsync, or without the right to ask.
const reportLag = rereadPeriod

// AboutHosts returns questions to the balancers of services. Their keys are those of [drain.Question].
func AboutHosts(c *client.Client) Questions {
	_, value := drain.Question("", "")
	return Questions{Client: c, Value: value}
}

// A question is the latest one of a [Host].
type question struct {
	id      string // empty: none
	about   snapshot.Registration
	keys    Questions
	refused bool
}

// ask makes sure that there is a question about the entry as it is now, if one is needed and allowed. It returns its id.
func (w *Host) ask(ctx context.Context, s observation) (id string, err error) {
	q := &w.question
	if q.id != "" && q.about != s.Registration {
		q.id = ""
	}
	if q.id == "" && (q.refused || !w.needsQuestion(s)) {
		return "", nil
	}
	if q.id == "" {
		*q = question{id: drain.NewID(), about: s.Registration, keys: AboutHosts(w.src.Client)}
	}
	for _, b := range s.Balancers {
		if b.Member == "" {
			continue
		}
		key, _ := drain.Question(b.Prefix, q.id)
		switch err := q.keys.Ask(ctx, key); {
		case err == nil, client.IsOutcomeUnknown(err) && ctx.Err() == nil:
		case client.IsUnavailable(err) || ctx.Err() != nil:
			return "", err
		case snapshot.IsDenied(err), s.Mark.ID != "": // With a mark, a full store must not fail the wait.
			*q = question{refused: true}
			return "", nil
		default:
			return "", fmt.Errorf("query the load balancers of %s: %w", b.Prefix, err)
		}
	}
	return q.id, nil
}

func (w *Host) needsQuestion(s observation) bool {
	if w.condition.missing(s) != "" {
		return false
	}
	markWillDo := s.Mark.ID != "" && (w.valueIsUnique || slices.Contains(w.ownMarks, s.Mark.ID)) // A unique value has its own proof.
	return slices.ContainsFunc(s.Balancers, func(b hoststate.Balancer) bool {
		hasLetGo := w.answers[idOf(&b)].IsMet() && !b.SetsAside(w.condition.name(&b))
		hasID := markWillDo || w.valueIsUnique && (s.Exists || hasLetGo)
		return b.Member != "" && (!w.condition.goal.IsDeparture() || !hasID || w.mayBeOlder(s, &b))
	})
}

// mayBeOlder reports whether a balancer's report may be from before the host registered.
func (w *Host) mayBeOlder(s observation, b *hoststate.Balancer) bool {
	h := w.condition.host(s, b)
	return !w.listed[idOf(b)] && !b.Lists(hoststate.Host{Key: h.Key}) && !b.Proves(h)
}

// judge returns the answer of each balancer, and of each that has vanished before it met the condition.
func (w *Host) judge(ctx context.Context, s observation) (answers []Answer) {
	if w.began.IsZero() {
		w.began = time.Now()
	}
	if s.Exists {
		w.removed = time.Time{}
	} else if w.removed.IsZero() {
		w.removed = time.Now()
	}
	w.recheckAt = time.Time{}
	present, gone := map[Identity]bool{}, w.condition.goal.IsDeparture()
	for i := range s.Balancers {
		b := &s.Balancers[i]
		a, reason := w.condition.check(s, b)
		switch {
		case !a.IsMet():
		case gone && w.mayBeOlder(s, b) && time.Since(w.began) < reportLag:
			a.Outcome = Pending
			a.Text = "its report may predate the host's registration"
			w.recheckAt = w.began.Add(reportLag)
		case gone && w.valueIsUnique && s.question == "" && time.Since(w.removed) < reportLag && b.SetsAside(w.condition.name(b)):
			a.Outcome = Pending
			a.Text = "its report predates the entry's removal"
			w.recheckAt = w.removed.Add(reportLag)
		case time.Since(w.back) < reportLag: // The registry may have started again with earlier reports, or without some members.
			a.Outcome = Pending
			a.Text = "its report may predate the registry outage"
			w.recheckAt = w.back.Add(reportLag)
		}
		w.listed[idOf(b)] = w.listed[idOf(b)] || b.Lists(hoststate.Host{Key: w.condition.name(b)})
		present[a.Identity] = present[a.Identity] || !a.IsMet() && !b.Ended && (b.Label != "" || b.Reports() && gone)
		if answers = append(answers, a); reason != hoststate.Unanswered { // That passes in a moment.
			w.note(idOf(b), a)
		}
	}
	for _, a := range s.holders {
		// Its report on a prefix that it has left may expire. This answer replaces that one.
		maps.DeleteFunc(w.census, func(one Identity, _ bool) bool { return one.Label == a.Label })
		present[a.Identity] = !a.IsMet()
		answers = append(answers, a)
	}
	for _, a := range w.census.Update(ctx, w.src, present) {
		answers = append(answers, a)
		w.note(fmt.Sprint(a.Identity), a)
	}
	return answers
}
