package applied

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/hoststate"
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
		case isUnauthorized(err):
			*q = question{refused: true}
			return "", nil
		default:
			return "", fmt.Errorf("query the load balancers of %s: %w", b.Prefix, err)
		}
	}
	return q.id, nil
}

func isUnauthorized(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Code == client.CodeUnauthorized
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
	return !w.listed[idOf(b)] && !b.Lists(hoststate.Host{Key: h.Key}) && !b.Proves(h)
}

// judge returns a result for each balancer, and for each that has vanished during the wait.
func (w *Waiter) judge(ctx context.Context, s snapshot) (results []result) {
	if w.began.IsZero() {
		w.began = time.Now()
	}
	vanished := maps.Clone(w.unfinished)
	for i := range s.balancers {
		b := &s.balancers[i]
		r, gone := w.condition.check(s, b), w.condition.goal.IsDeparture()
		switch {
		case !r.met:
		case gone && w.mayBeOlder(s, b) && time.Since(w.began) < reportLag:
			r.met, r.reason = false, "its report may predate the host's registration"
		case time.Since(w.back) < reportLag: // The registry may have started again with earlier reports, or without some members.
			r.met, r.reason = false, "its report may predate the registry outage"
		}
		w.listed[r.id] = w.listed[r.id] || b.Lists(hoststate.Host{Key: w.condition.host(s, b).Key})
		for one := range vanished {
			if one.name == r.name && one.prefix == b.Prefix && (one.label == b.Label || one.label == "") {
				delete(vanished, one)
				delete(w.unfinished, one)
			}
		}
		if !r.met && !b.Ended && (b.Label != "" || b.Reports() && gone) {
			w.unfinished[balancerID{r.name, b.Prefix, b.Label}] = true
		}
		results = append(results, r)
	}
	return append(results, w.judgeVanished(ctx, vanished)...)
}

// A balancerID outlasts a balancer's reports. The label is empty for one that is no member.
type balancerID struct{ name, prefix, label string }

// judgeVanished returns the results of balancers that had not met the condition, and of which the registry has nothing now. It may have
// lost a member in a restart. The lbsync of any other may have died a moment ago.
func (w *Waiter) judgeVanished(ctx context.Context, vanished map[balancerID]bool) (results []result) {
	for one := range vanished {
		r := result{id: fmt.Sprint(one), name: one.name, unknown: true, reason: "its lbsync stopped reporting before it released the host"}
		if one.label != "" {
			r.reason = "the registry lost its record of this load balancer, and its lbsync has not reported since"
		}
		if one.label != "" && w.registry.HasEnded(ctx, one.label) {
			delete(w.unfinished, one)
		} else {
			results = append(results, r)
		}
	}
	slices.SortFunc(results, func(a, b result) int { return strings.Compare(a.id, b.id) })
	return results
}
