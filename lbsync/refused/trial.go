package refused

import (
	"context"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/configfile"
)

// An entry that the balancer refuses is tried again by itself, beside the others: the reason may have been another one, and may have gone.

// A trial checks a file with one of the refused entries, in the background.
type trial struct {
	configfile.Candidate
	of    place
	began time.Time
	next  time.Time // when another trial may begin: together they take a tenth of the time at most
}

// due returns the refused entry that has waited longest for its trial.
func (l *List) due(now time.Time) (at place, due bool) {
	for other, r := range l.entries {
		if !now.Before(r.tryAt) && (!due || r.tryAt.Before(l.entries[at].tryAt)) {
			at, due = other, true
		}
	}
	return at, due
}

// Try begins a trial beside the present pools if one is due. Its outcome comes from [List.Trial].
func (l *List) Try(ctx context.Context, pools []pool.Pool) {
	now := time.Now()
	at, due := l.due(now)
	if !due || now.Before(l.trial.next) || l.trial.IsChecked() {
		return
	}
	text, err := l.Render(applyChanges(pools, []change{{at.service, l.entries[at].server}}))
	if err != nil {
		return
	}
	c, err := l.File.Stage(text)
	if err != nil {
		return // The next change reports it.
	}
	l.trial = trial{Candidate: c, of: at, began: now}
	l.trial.CheckLater(ctx)
}

// Trial has the outcome of the trial that runs. It is for [List.Tried].
func (l *List) Trial() <-chan error { return l.trial.Result }

// Tried ends a trial. It returns whether the entry is accepted now.
func (l *List) Tried(err error) bool {
	l.trial.Remove()
	l.trial.Result = nil
	now := time.Now()
	l.trial.next = now.Add(9 * now.Sub(l.trial.began))
	r, known := l.entries[l.trial.of]
	switch {
	case !known:
		return false
	case err == nil:
		l.Log.Info("load balancer now accepts the entry", "service", r.Service, "key", text.Shorten(r.Key), "addr", r.Addr)
		delete(l.entries, l.trial.of)
		l.set(l.entries)
		return true
	}
	r.trials++
	r.tryAt = now.Add(l.Retry(r.trials))
	l.entries[l.trial.of] = r
	return false
}

// DropTrial ends the trial that runs without an outcome.
func (l *List) DropTrial() { l.trial.Drop() }
