package drains

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/machines"
	"rollcall/registry/client"
)

// A host may be drained for several reasons at a time, and each of these drains ends by itself. They share one mark, because older
// balancers read only that: it says what holds of them together, and lists them in [drain.Mark.Parts].

// writeAttempts is how often a write is tried whose answer gets lost.
const writeAttempts = 3

// A state is what one mark's key holds.
type state struct {
	// drains have different reasons.
	drains []drain.Mark
	// departure is the mark of a machine that leaves, or nil. It keeps the drains as its Order.
	departure *drain.Mark
	// isUnsure is true if the node has no mark, and may have missed one.
	isUnsure bool
	// stale are the drains of the registry's mark, if load balancers keep this newer state. Other load balancers still follow them.
	stale []drain.Mark
}

func parseState(value string, now time.Time) (s state) {
	m := drain.Parse(value)
	if !m.IsOrder() {
		if m.Order != "" {
			s = parseState(m.Order, now)
		}
		if !m.Over(now) {
			s.departure = &m
		}
		return s
	}
	if json.Unmarshal([]byte(m.Parts), &s.drains) != nil || len(s.drains) == 0 {
		s.drains = []drain.Mark{m}
	}
	s.remove(func(d drain.Mark) bool { return d.Over(now) })
	return s
}

// all returns everything that keeps the host out of service.
func (s *state) all() []drain.Mark {
	if s.departure == nil {
		return s.drains
	}
	return append(slices.Clone(s.drains), *s.departure)
}

// isDrainedFor reports whether any load balancer may have a drain with a reason.
func (s *state) isDrainedFor(reason string) bool {
	return slices.ContainsFunc(slices.Concat(s.drains, s.stale), hasReason(reason))
}

// remove reports whether it has removed a drain.
func (s *state) remove(matches func(drain.Mark) bool) bool {
	before := len(s.drains)
	s.drains = slices.DeleteFunc(s.drains, matches)
	return len(s.drains) < before
}

// put adds a drain in place of one with the same reason.
func (s *state) put(d drain.Mark) {
	s.remove(hasReason(d.Reason))
	s.drains = append(s.drains, d)
}

func hasReason(reason string) func(drain.Mark) bool {
	return func(d drain.Mark) bool { return d.Reason == reason }
}

// mark returns the mark for a state that is not empty.
func (s *state) mark(now time.Time) drain.Mark {
	if s.departure == nil {
		return join(s.drains)
	}
	m := *s.departure
	if m.Order = ""; len(s.drains) > 0 {
		m.Order = join(s.drains).Value()
	} else if m.Until.IsZero() { // Only a drain made it last for good.
		m.Until = now.Add(max(m.Deadline.Sub(now), 0) + machines.Stay).UTC().Truncate(time.Second)
	}
	return m
}

// join returns one mark for some drains. It is as strict as the strictest, and has the words of the one that lasts longest, a person's
// before a deploy's.
func join(drains []drain.Mark) drain.Mark {
	m := drains[0]
	for _, d := range drains[1:] {
		if !m.Until.IsZero() && (d.Until.IsZero() || d.Until.After(m.Until)) || d.Until.Equal(m.Until) && d.Turn.IsZero() {
			m = d
		}
	}
	for _, d := range drains {
		m = m.With(d)
	}
	if len(drains) > 1 {
		parts, _ := json.Marshal(drains) // It fails for a time beyond the year 9999, which no duration reaches.
		m.Parts = string(parts)
	}
	m.ID = drain.NewID()
	return m
}

// read returns the state of a key or machine, and the mark's key if there is one.
func read(ctx context.Context, c *client.Client, key string) (state, *client.Node, error) {
	resp, err := c.Get(ctx, drain.Key(key), client.GetOptions{Versions: true})
	switch {
	case client.IsNotFound(err):
		refusal, _ := errors.AsType[*client.Error](err)
		return state{isUnsure: refusal.Outdated != 0}, nil, nil
	case err != nil || resp.Node == nil:
		return state{}, nil, err
	case resp.Node.Dir:
		return state{}, resp.Node, nil
	}
	return parseState(resp.Node.Value, c.Now()), resp.Node, nil
}

// readLatest is read with the newer state that load balancers keep, if any. After a restore, a deploy would otherwise end a drain that
// the registry has lost, or renew one that has ended.
func readLatest(ctx context.Context, from snapshot.Source, key string) (state, *client.Node, error) {
	all, _ := from.Kept(ctx) // Not all who may drain may list.
	s, old, err := read(ctx, from.Client, key)
	kept, isKept := all[drain.Key(key)]
	if err != nil || !isKept || old != nil && (old.Version == "" || old.Version > kept.Version) {
		return s, old, err
	}
	if old == nil {
		fates, _ := from.Client.Fates(ctx, map[string]string{kept.Key: kept.Version}) // An older node cannot say.
		if fate, isKnown := fates[kept.Key]; !isKnown || fate.Removal != "" || fate.IsReplaced {
			return s, nil, nil
		}
	}
	var newer state
	if !kept.Deleted {
		newer = parseState(kept.Value, from.Client.Now())
	}
	newer.isUnsure = old == nil
	newer.stale = s.drains
	return newer, old, nil
}

// update changes the state of a key or machine by compare-and-swap, and returns the new one. change may be called several times, and
// reports whether to write. The answer is nil if nothing was written.
func update(ctx context.Context, from snapshot.Source, key string, change func(*state) bool) (state, *client.Response, error) {
	for lost := 0; ; {
		s, old, err := readLatest(ctx, from, key)
		if err != nil || !change(&s) {
			return s, nil, err
		}
		resp, err := write(ctx, from.Client, key, s, old)
		switch {
		case client.IsTestFailed(err) || client.IsExists(err) || client.IsNotFound(err):
		case client.IsOutcomeUnknown(err) && ctx.Err() == nil && lost+1 < writeAttempts:
			lost++
		default:
			return s, resp, err
		}
	}
}

func write(ctx context.Context, c *client.Client, key string, s state, old *client.Node) (*client.Response, error) {
	switch {
	case len(s.all()) > 0:
		now := c.Now()
		m := s.mark(now)
		options := client.SetOptions{TTL: drain.TTL(m, now), PrevExist: client.PrevAbsent}
		if old != nil {
			options = client.SetOptions{TTL: drain.TTL(m, now), PrevValue: old.Value}
		}
		return c.Set(ctx, drain.Key(key), m.Value(), options)
	case old != nil:
		return c.Delete(ctx, drain.Key(key), client.DeleteOptions{PrevValue: old.Value})
	}
	if s.isUnsure {
		return deleteMissing(ctx, c, key)
	}
	return nil, nil //nolint:nilnil // There is nothing to write.
}

// deleteMissing ends a mark that the node lacks, and that load balancers or other nodes may have. Only a later deletion does that.
func deleteMissing(ctx context.Context, c *client.Client, key string) (*client.Response, error) {
	ended := drain.Mark{Until: time.Unix(1, 0).UTC()}.Value()
	if _, err := c.Create(ctx, drain.Key(key), ended, client.CreateOptions{}); err != nil {
		return nil, err
	}
	return c.Delete(ctx, drain.Key(key), client.DeleteOptions{PrevValue: ended})
}

// EndAll ends every drain of a key or machine, also one that only load balancers have.
func EndAll(ctx context.Context, c *client.Client, key string) error {
	_, err := c.Delete(ctx, drain.Key(key), client.DeleteOptions{})
	if client.IsNotFound(err) {
		_, err = deleteMissing(ctx, c, key)
	}
	return err
}

// Add drains a key or machine as of now and for a time; 0 is for good. It replaces a drain with the same reason, and a departure. Drains
// with other reasons stay. It returns the registry's answer.
func Add(ctx context.Context, from snapshot.Source, key string, d drain.Mark, life time.Duration) (*client.Response, error) {
	return add(ctx, from, key, d, life, func(s *state) bool {
		s.departure = nil
		return true
	})
}

// add is [Add] if prepare agrees. Otherwise the answer is nil.
func add(
	ctx context.Context, from snapshot.Source, key string, d drain.Mark, life time.Duration, prepare func(*state) bool,
) (*client.Response, error) {
	s, resp, err := update(ctx, from, key, func(s *state) bool {
		if !prepare(s) {
			return false
		}
		now := from.Client.Now().UTC()
		d.At = now.Truncate(time.Second)
		if life > 0 {
			d.Until = now.Add(life)
		}
		s.put(d)
		return true
	})
	if err != nil || resp == nil || resp.Node == nil || life == 0 || len(s.drains) > 1 {
		return resp, err
	}
	// This makes the end exact. Scripts get its answer from "drain --for --json", so it cannot be left out.
	m := drain.Parse(resp.Node.Value)
	m.Until = resp.Node.Expiration.Truncate(time.Second)
	corrected, err := from.Client.Set(ctx, drain.Key(key), m.Value(), client.SetOptions{TTL: life, PrevValue: resp.Node.Value})
	if client.IsTestFailed(err) || client.IsNotFound(err) || client.IsOutcomeUnknown(err) && ctx.Err() == nil {
		return resp, nil
	}
	return corrected, err
}
