package issuer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
)

// An advisor asks the CA for the renewal windows (ARI) of certificates, one at a time.
type advisor struct {
	ca  acmeClient
	log *slog.Logger
	// added wakes the advisor, and changed the issuer.
	added, changed signal

	mu      sync.Mutex
	tracked map[string]*tracked // by ID
}

type tracked struct {
	current
	askAt time.Time
}

// track sets the certificates to ask about.
func (a *advisor) track(all []current) {
	a.mu.Lock()
	defer a.mu.Unlock()
	previous := a.tracked
	a.tracked = make(map[string]*tracked, len(all))
	for _, c := range all {
		t := previous[c.id]
		if t == nil {
			t = &tracked{current: c, askAt: time.Now()}
			a.added.send()
		}
		a.tracked[c.id] = t
	}
}

func (a *advisor) adviceFor(id string) advice {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t := a.tracked[id]; t != nil {
		return t.advice
	}
	return advice{}
}

func (a *advisor) run(ctx context.Context) {
	for ctx.Err() == nil {
		t := a.first()
		if wait := time.Until(t.askAt); wait > 0 {
			sleep.Unless(ctx, a.added, wait)
			continue
		}
		err := a.ask(ctx, t)
		if problem, _ := errors.AsType[caError](err); problem.asksToWait() {
			sleep.For(ctx, min(problem.retryAt.Sub(a.ca.now()), day))
		}
	}
}

// first returns the certificate to ask about next. If there is none, its time is a day away.
func (a *advisor) first() *tracked {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := &tracked{askAt: time.Now().Add(day)}
	for _, t := range a.tracked {
		if t.askAt.Before(first.askAt) {
			first = t
		}
	}
	return first
}

func (a *advisor) ask(ctx context.Context, t *tracked) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	given, err := a.ca.renewalInfo(ctx, t.ca, t.leaf)
	now := a.ca.now()

	a.mu.Lock()
	defer a.mu.Unlock()
	interval := cmp.Or(given.retryAfter, 6*time.Hour)
	if err == nil {
		t.advice = given
	} else {
		interval = time.Hour
		a.log.Debug("the CA has given no renewal window", "names", t.leaf.DNSNames, "error", err)
	}
	shortest := min(time.Minute, t.lifetime()/100)
	t.askAt = time.Now().Add(min(max(interval, shortest), day))
	if t.renewal().Before(now.Add(maxRest)) {
		a.changed.send()
	}
	return err
}
