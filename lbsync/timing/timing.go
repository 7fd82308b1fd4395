// Package timing says when lbsync does things: how long it waits for further changes, after failures and between reloads.
package timing

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/lbsync/config"
)

// Delays are those of a Syncer. A zero field means its default.
type Delays struct {
	// Quiet is the time without a further change after which a burst counts as over. Default 200 ms.
	Quiet time.Duration
	// MaxDelay is the longest delay of a change during a burst. Default 2 s.
	MaxDelay time.Duration
	// ChurnQuiet replaces Quiet in churn, see [Pace.InChurn]. Default Quiet if that is given, else 500 ms.
	ChurnQuiet time.Duration
	// LiveGap is the shortest time between two rounds for a balancer that takes changes without a reload. Default 20 ms.
	LiveGap time.Duration
	// Relist is how often a prefix is listed even if nothing has changed. Default 60 s.
	Relist time.Duration
	// Drift is how often a running balancer and its file are compared with the desired state. Default 5 s.
	Drift time.Duration
	// LeavingCheck replaces Drift while a removed or drained server still finishes its sessions. Default 250 ms.
	LeavingCheck time.Duration
	// RestartCheck is how often a target checks whether somebody else has restarted the balancer. Default 250 ms.
	RestartCheck time.Duration
	// StartWait is how long a target waits for its other services at the start, once one of them is known. Default 5 s.
	StartWait time.Duration
	// RetryMin and RetryMax bound the pause after a failure, which doubles from one to the other. Defaults 500 ms, 15 s.
	RetryMin, RetryMax time.Duration
	// ListGap is the shortest time between two listings of one prefix. Default 50 ms.
	ListGap time.Duration
}

// WithDefaults fills in what is zero.
func (t Delays) WithDefaults() Delays {
	t.ChurnQuiet = cmp.Or(t.ChurnQuiet, t.Quiet)
	for field, value := range map[*time.Duration]time.Duration{
		&t.Quiet:        200 * time.Millisecond,
		&t.MaxDelay:     2 * time.Second,
		&t.ChurnQuiet:   500 * time.Millisecond,
		&t.LiveGap:      20 * time.Millisecond,
		&t.Relist:       time.Minute,
		&t.Drift:        5 * time.Second,
		&t.LeavingCheck: 250 * time.Millisecond,
		&t.RestartCheck: 250 * time.Millisecond,
		&t.StartWait:    5 * time.Second,
		&t.RetryMin:     500 * time.Millisecond,
		&t.RetryMax:     15 * time.Second,
		&t.ListGap:      50 * time.Millisecond,
	} {
		if *field <= 0 {
			*field = value
		}
	}
	return t
}

// Of returns the configured delays; what is not given is zero.
func Of(c config.Timing) Delays {
	return Delays{
		Quiet: time.Duration(c.Quiet), MaxDelay: time.Duration(c.MaxDelay),
		Relist: time.Duration(c.Relist), Drift: time.Duration(c.Drift),
	}
}

// Retry returns the pause after a number of failures in a row, at least 1. A random part of a tenth keeps many lbsyncs
// from asking at the same moment.
func (t Delays) Retry(failures int) time.Duration {
	return sleep.Backoff(failures, t.RetryMin, t.RetryMax)
}

// maxRegistryRetry is the longest pause between two requests while the registry is away. Changes wait for that long after its return.
const maxRegistryRetry = time.Second

// RegistryRetry is Retry for requests to the registry. Half of the pause is random.
func (t Delays) RegistryRetry(failures int) time.Duration {
	pause := min(t.Retry(failures), maxRegistryRetry)
	return pause - rand.N(pause/2+1)
}

// maxReloadRetry is the longest pause after failed reloads.
const maxReloadRetry = 5 * time.Minute

// ReloadRetry returns the pause after a number of failed reloads in a row, at least 1. Each is four times the one before: HAProxy pauses its
// listeners for up to 2 seconds in each attempt.
func (t Delays) ReloadRetry(failed int) time.Duration {
	return min(t.RetryMin<<min(2*(failed-1), 16), maxReloadRetry)
}

// NextListing returns the time until the next regular listing. A tenth of it is random.
func (t Delays) NextListing() time.Duration { return t.Relist - rand.N(t.Relist/10+1) }

// ApplyAt returns when to apply a burst of changes if each application is expensive. first and last are the times of
// its first and latest change; lastApplied is when the burst before was applied, or zero. After a quiet time the answer
// is at once. Otherwise it is after a pause without changes; the longer the burst lasts, the shorter the pause, and
// after MaxDelay there is none.
func (t Delays) ApplyAt(first, last, lastApplied time.Time) time.Time {
	if lastApplied.IsZero() || first.Sub(lastApplied) >= t.Quiet {
		return first
	}
	lasted := min(last.Sub(first), t.MaxDelay)
	share := float64(t.MaxDelay-lasted) / float64(t.MaxDelay)
	at := last.Add(time.Duration(share * float64(t.Quiet)))
	if limit := first.Add(t.MaxDelay); at.After(limit) {
		return limit
	}
	return at
}

// maxBatchDelay leaves time for the reload itself, so that a change is in use within the default of MaxDelay.
const maxBatchDelay = 1500 * time.Millisecond

// BatchUntil returns how long a reload in churn waits for more changes. first and last are the times of the first and the latest pending one.
func (t Delays) BatchUntil(first, last time.Time) time.Time {
	return Earlier(last.Add(t.ChurnQuiet), first.Add(min(t.MaxDelay, maxBatchDelay)))
}

// Pace limits how often a balancer is reloaded. A reload that has to wait is delayed, never dropped. A zero field means
// its default; a negative one means no limit.
type Pace struct {
	// MinGap is the shortest time from the end of one reload to the beginning of the next. Default 1 s.
	MinGap time.Duration
	// PerMinute is how many reloads there may be within any minute. Default 60.
	PerMinute int
	// Jitter is the longest random delay before a reload, so that a fleet does not reload at the same moment. Default
	// 100 ms.
	Jitter time.Duration
	// Batch is for a balancer whose reloads cost requests: in churn, they wait for more changes.
	Batch bool
	// Hurry is for a balancer that reloads for each new host: the first host of a service that has none skips MinGap and Jitter.
	Hurry bool
}

// Churn is churnReloads within churnWindow. Batched reloads are frequent enough to count as churn, too.
const (
	churnReloads = 3
	churnWindow  = 7 * time.Second
)

// InChurn reports whether reloads are to be batched now. earlier are the ends of previous reloads, in their order.
func (p Pace) InChurn(now time.Time, earlier []time.Time) bool {
	n := len(earlier)
	return p.Batch && n >= churnReloads && now.Sub(earlier[n-churnReloads]) < churnWindow
}

// WithDefaults fills in what is zero.
func (p Pace) WithDefaults() Pace {
	p.MinGap = cmp.Or(p.MinGap, time.Second)
	p.PerMinute = cmp.Or(p.PerMinute, 60)
	p.Jitter = cmp.Or(p.Jitter, 100*time.Millisecond)
	return p
}

// Next returns when a reload that is needed now may begin. earlier are the ends of former reloads, in their order.
func (p Pace) Next(now time.Time, earlier []time.Time) time.Time {
	at := now
	if p.Jitter > 0 {
		at = at.Add(rand.N(p.Jitter))
	}
	if n := len(earlier); n > 0 && p.MinGap > 0 {
		at = Later(at, earlier[n-1].Add(p.MinGap))
	}
	if n := len(earlier); p.PerMinute > 0 && n >= p.PerMinute {
		at = Later(at, earlier[n-p.PerMinute].Add(time.Minute))
	}
	return at
}

// Later returns the later time.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Earlier returns the earlier time.
func Earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// NewPace returns the pace of lbsync.yaml, with missing values from defaults. An operator who sets a limit gets that one alone.
func NewPace(c config.Pace, defaults Pace) Pace {
	p := defaults
	p.Batch = p.Batch && c.MinGap == nil && c.PerMinute == 0
	p.Hurry = p.Hurry && c == config.Pace{}
	if c.MinGap != nil {
		p.MinGap = orNone(*c.MinGap)
	}
	if c.PerMinute != 0 {
		p.PerMinute = c.PerMinute
	}
	if c.Jitter != nil {
		p.Jitter = orNone(*c.Jitter)
	}
	return p
}

// orNone converts a 0 of lbsync.yaml, which means no limit, into the negative duration that means the same in a [Pace].
func orNone(d config.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return time.Duration(d)
}

// Sleep waits for d or for the end of ctx.
func Sleep(ctx context.Context, d time.Duration) {
	sleep.For(ctx, d)
}
