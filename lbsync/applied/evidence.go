package applied

import (
	"context"
	"maps"
	"slices"
	"time"

	"rollcall/internal/hoststate"
	"rollcall/lbsync/drain"
	"rollcall/registry/client"
)

// A report counts only if it is younger than the change. It proves that by naming the id of the host's drain mark, by the hash of a value
// that was never there before, or by naming the id of a question, see [drain.Question].

const (
	// questionTTL is how long a question outlasts its wait.
	questionTTL = 5 * rereadPeriod
	// reportLag is how old a report is taken to be at most where nothing proves its age: with an older lbsync, or without the right to ask.
	reportLag = rereadPeriod
)

// A question is the latest one of a Waiter.
type question struct {
	id      string // empty: none
	about   entry
	sentAt  map[string]time.Time // by prefix
	refused bool
}

// ask makes sure that there is a question about the entry as it is now, if one is needed and allowed. It returns its id.
func (w *Waiter) ask(ctx context.Context, s snapshot) (id string, err error) {
	q := &w.question
	if q.id != "" && q.about != s.entry {
		q.id = ""
	}
	if q.id == "" && (q.refused || !w.needsQuestion(s)) {
		return "", nil
	}
	if q.id == "" {
		*q = question{id: drain.NewID(), about: s.entry, sentAt: map[string]time.Time{}}
	}
	for _, b := range s.balancers {
		if b.Member == "" || time.Since(q.sentAt[b.Prefix]) < rereadPeriod { // It is renewed, also in case that its node has died.
			continue
		}
		key, value := drain.Question(b.Prefix, q.id)
		_, err := w.registry.Client.Set(ctx, key, value, client.SetOptions{TTL: questionTTL})
		switch {
		case err == nil:
			q.sentAt[b.Prefix] = time.Now()
		case client.IsOutcomeUnknown(err) && ctx.Err() == nil:
		case client.IsUnavailable(err) || ctx.Err() != nil:
			return "", err
		default:
			*q = question{refused: true}
			return "", nil
		}
	}
	return q.id, nil
}

func (w *Waiter) needsQuestion(s snapshot) bool {
	if w.condition.missing(s) != "" {
		return false
	}
	return slices.ContainsFunc(s.balancers, func(b hoststate.Balancer) bool {
		hasID := s.mark.ID != "" || w.valueIsUnique && (s.present || w.results[idOf(&b)].met)
		return b.Member != "" && (!w.condition.goal.IsDeparture() || !hasID || w.mayBeOlder(s, &b))
	})
}

// mayBeOlder reports whether a balancer's report may be from before the host registered.
func (w *Waiter) mayBeOlder(s snapshot, b *hoststate.Balancer) bool {
	h := w.condition.host(s, b)
	return !w.listed[idOf(b)] && !b.Lists(h) && !b.Proves(h)
}

// judge returns a result for each balancer, and for each that has vanished during the wait.
func (w *Waiter) judge(s snapshot) (results []result) {
	if w.began.IsZero() {
		w.began = time.Now()
	}
	vanished := maps.Clone(w.unfinished)
	for i := range s.balancers {
		b := &s.balancers[i]
		r, h := w.condition.check(s, b), w.condition.host(s, b)
		switch {
		case !r.met || b.Proves(h):
		case w.condition.goal.IsDeparture() && w.mayBeOlder(s, b) && time.Since(w.began) < reportLag:
			r.met, r.reason = false, "its report may be older than the host"
		case time.Since(w.back) < reportLag: // The registry may have started again with earlier reports.
			r.met, r.reason = false, "its report may be from before the registry was away"
		}
		w.listed[r.id] = w.listed[r.id] || b.Lists(h)
		maps.DeleteFunc(vanished, func(_, name string) bool { return name == r.name })
		if delete(w.unfinished, r.id); !r.met && b.Member == "" && b.Reports() && !b.Ended && w.condition.goal.IsDeparture() {
			w.unfinished[r.id] = r.name
		}
		results = append(results, r)
	}
	for _, id := range slices.Sorted(maps.Keys(vanished)) {
		results = append(results, result{id: id, name: vanished[id], unknown: true, reason: "its lbsync has stopped to report, and it had not let go"})
	}
	return results
}
