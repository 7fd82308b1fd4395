package wait

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/hoststate"
	"rollcall/registry/client"
)

// An entry that is up may describe the release that ran a moment ago. So a wait for health asks the host's agent for a new check.
//
// An older agent does not answer, and its entry looks like one that curl keeps alive. Such an entry counts once it has stayed up for as
// long as an agent needs to notice a failure, or sooner if it has just come up. An entry without a TTL has no agent.

const (
	// noticeTime covers three failed checks at the ordinary interval, and the time-out of a fast check.
	noticeTime = 7 * time.Second
	// answerTime is how long an agent takes at most to acknowledge a question, unless something is wrong.
	answerTime = time.Second
)

// Checks finds out whether hosts have passed a health check that began during one wait.
type Checks struct {
	src      snapshot.Source
	limit    time.Duration
	deadline time.Time
	hosts    map[string]*hostCheck // by key
}

// NewChecks returns those of a wait with a time limit.
func NewChecks(src snapshot.Source, limit time.Duration) *Checks {
	return &Checks{src: src, limit: limit, deadline: time.Now().Add(limit), hosts: map[string]*hostCheck{}}
}

// A hostCheck is what a wait knows about the check of one host.
type hostCheck struct {
	question string
	askedAt  time.Time // the first time
	// isRefused is true if the registry does not take the question. wasDown is true if the entry was not up at some time.
	isRefused, wasDown bool
	// hasAgent is true once an agent has answered. Then only its word counts.
	hasAgent, hasPassed bool
	cause               string // of the agent's latest failed check
}

// Lacks returns why a host has not passed yet, or the empty string. It asks the agent if that is due.
func (c *Checks) Lacks(ctx context.Context, key string, r snapshot.Registration) (reason string, err error) {
	h := c.hosts[key]
	if h == nil {
		h = &hostCheck{question: drain.NewID()}
		c.hosts[key] = h
	}
	if !r.Exists || !hoststate.WantsTraffic(r.Value) {
		h.wasDown = true
		return "its entry is not up", nil
	}
	if !r.HasTTL || h.hasPassed {
		return "", nil
	}
	if err := c.exchange(ctx, healthcheck.Key(key), h); err != nil {
		return "", err
	}
	switch {
	case h.hasPassed, !h.hasAgent && !time.Now().Before(c.trustedAt(h)):
		return "", nil
	case h.cause != "":
		return "its health check fails (" + text.Printable(h.cause) + ")", nil
	}
	return "it has not passed a health check since the wait began", nil
}

// trustedAt returns from when on an entry counts without an answer. That leaves half of the remaining time, so that a short wait can succeed.
func (c *Checks) trustedAt(h *hostCheck) time.Time {
	least := min(answerTime, c.limit/2)
	if h.wasDown {
		return h.askedAt.Add(least)
	}
	left := c.deadline.Sub(h.askedAt)
	return h.askedAt.Add(max(least, min(noticeTime, left/2)))
}

// exchange reads the agent's answer. It writes the question at first, and again if the key has neither an answer to it nor another question.
func (c *Checks) exchange(ctx context.Context, key string, h *hostCheck) error {
	if h.isRefused {
		return nil
	}
	if !h.askedAt.IsZero() {
		value, _, err := c.src.Value(ctx, key)
		if err != nil {
			return err
		}
		m := healthcheck.Parse(value)
		h.hasPassed = slices.Contains(m.Passed, h.question)
		if h.hasPassed || slices.Contains(m.Pending, h.question) {
			h.hasAgent = true
			h.cause = m.Cause
			return nil
		}
		if m.Question != "" {
			return nil
		}
	}
	_, err := c.src.Client.Set(ctx, key, healthcheck.Message{Question: h.question}.Value(), client.SetOptions{TTL: healthcheck.TTL})
	if client.IsUnavailable(err) || ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	}
	h.isRefused = err != nil && !client.IsOutcomeUnknown(err) // The caller may only read, or the store is full.
	h.askedAt = cmp.Or(h.askedAt, time.Now())
	return nil
}

// LackAmong returns why too few of some hosts of a service have passed, or the empty string. It asks only as many as it takes, and a
// further one for each that fails.
func (c *Checks) LackAmong(ctx context.Context, s *hoststate.Service, names []string, needed int) (reason string, err error) {
	var passed, awaited int
	for _, name := range slices.Sorted(slices.Values(names)) {
		if passed+awaited >= needed {
			break
		}
		key := s.Key(name)
		lack, err := c.Lacks(ctx, key, snapshot.RegistrationOf(s.Entries[name]))
		switch {
		case err != nil:
			return "", err
		case lack == "":
			passed++
			continue
		case c.hosts[key].cause == "":
			awaited++
		}
		reason = dirs.HostName(key) + ": " + lack
	}
	if passed >= needed {
		return "", nil
	}
	return cmp.Or(reason, "too few hosts of "+dirs.ServiceName(s.Prefix)+" are up"), nil
}

// ForgetDrained drops what is known about the drained hosts of a service, because they may be getting another release.
func (c *Checks) ForgetDrained(s *hoststate.Service, now time.Time) {
	maps.DeleteFunc(c.hosts, func(key string, _ *hostCheck) bool {
		name, isBelow := s.Name(key)
		return isBelow && s.IsDrained(name, now)
	})
}

// Due returns when a result changes without an event, or the zero time.
func (c *Checks) Due() (due time.Time) {
	for _, h := range c.hosts {
		at := c.trustedAt(h)
		if !h.hasAgent && at.After(time.Now()) && (due.IsZero() || at.Before(due)) {
			due = at
		}
	}
	return due
}

// AwaitVerdicts returns when the entries of some keys are no longer known to be outdated: each host has passed a new check, is down, or has no
// agent that answers. It also returns at a deadline and on an error, which the wait that follows will meet again.
func (c *Checks) AwaitVerdicts(ctx context.Context, keys []string, deadline time.Time) {
	index, err := c.src.Index(ctx, dirs.Checks)
	if err != nil {
		return
	}
	watcher := Watch(ctx, c.src.Client, answerTime, index, append([]string{dirs.Checks}, keys...)...)
	defer watcher.Close()
	watcher.Wake()
	_, _ = watcher.Until(ctx, deadline, func(ctx context.Context) (isOver bool, _ error) {
		isOver = true
		for _, key := range keys {
			isOver = !c.expectsVerdict(ctx, key) && isOver
		}
		return isOver, nil
	})
}

func (c *Checks) expectsVerdict(ctx context.Context, key string) bool {
	r, err := c.src.ReadRegistration(ctx, key)
	if err != nil {
		return false
	}
	lack, err := c.Lacks(ctx, key, r)
	h := c.hosts[key]
	mayAnswer := h.hasAgent || !h.isRefused && time.Since(h.askedAt) < answerTime
	return err == nil && lack != "" && !h.wasDown && mayAnswer
}
