package follow

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/lbsync/drain"
	"rollcall/lbsync/timing"
	"rollcall/registry/client"
)

// drains are the hosts that operators have drained. All services of one registry share it.
type drains struct {
	source   Source
	timing   timing.Delays
	log      *slog.Logger
	services []*Service

	mu  sync.Mutex // guards what follows
	set *drainSet  // nil: not known yet
	// questions are the ids of those that are open, sorted, by the prefix without slashes at its ends. They come with the set.
	questions map[string][]string
	warned    bool // whether the log says that they cannot be read
}

func newDrains(o Options) *drains { return &drains{source: o.Source, timing: o.Timing, log: o.Logger} }

// follow keeps the set up to date until ctx ends. Each change is followed by a listing, since there are few of both.
func (d *drains) follow(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		index, err := d.list(ctx)
		if err == nil {
			timing.Sleep(ctx, d.timing.ListGap)
			err = d.wait(ctx, index)
		}
		if err == nil {
			failures = 0
			continue
		}
		failures++
		timing.Sleep(ctx, d.timing.RegistryRetry(failures))
	}
}

// wait returns nil when it is time to list again.
func (d *drains) wait(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, d.timing.NextListing())
	defer cancel()
	_, err := d.source.Next(ctx, drain.Dir, index)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// ready returns nil when the set is known. A service calls it before it uses its first listing, so that a drained host never gets traffic
// at the start. It fails if the registry does not answer any more. A registry that has answered the service and has no readable set
// drains nobody.
func (d *drains) ready(ctx context.Context) error {
	if d.current(time.Now()) != nil {
		return nil
	}
	_, err := d.list(ctx)
	if err == nil || client.IsUnavailable(err) || ctx.Err() != nil {
		return err
	}
	d.replace(nil, nil)
	return nil
}

func (d *drains) list(ctx context.Context) (index uint64, err error) {
	listing, err := d.source.List(ctx, drain.Dir)
	if err != nil {
		d.noteFailure(ctx, err)
		return 0, err
	}
	marks, questions := make(map[string]drain.Mark, len(listing.Entries)), map[string][]string{}
	for _, e := range listing.Entries {
		if prefix, id, ok := drain.ParseQuestion(e.Key); ok {
			questions[prefix] = append(questions[prefix], id)
		} else {
			marks[e.Key] = drain.Parse(e.Value)
		}
	}
	for _, ids := range questions {
		slices.Sort(ids)
	}
	d.replace(marks, questions)
	return listing.Index, nil
}

// noteFailure warns if the registry answers, and the set cannot be read. The services say it if the registry does not answer.
func (d *drains) noteFailure(ctx context.Context, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, refused := errors.AsType[*client.Error](err); refused && !d.warned && !client.IsUnavailable(err) && ctx.Err() == nil {
		d.warned = true
		d.log.Warn("failed to read manual drains", "error", err)
	}
}

// replace sets the marks and questions, and signals the services for which that is news.
func (d *drains) replace(marks map[string]drain.Mark, questions map[string][]string) {
	set := newDrainSet(marks, time.Now())
	d.mu.Lock()
	defer d.mu.Unlock()
	changed := d.set == nil || !maps.Equal(d.set.marks, set.marks)
	if changed {
		d.set = set
	}
	for _, s := range d.services {
		prefix := strings.Trim(s.conf.Prefix, "/")
		if slices.ContainsFunc(questions[prefix], func(id string) bool { return !slices.Contains(d.questions[prefix], id) }) {
			Wake(s.asked)
		}
		if changed {
			Wake(s.dirty)
		}
	}
	d.questions = questions
}

// open returns the ids of the questions about a prefix.
func (d *drains) open(prefix string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.questions[strings.Trim(prefix, "/")]
}

// current returns the set without the marks that have ended. It is nil as long as it is not known. It is the same one until something
// changes.
func (d *drains) current(now time.Time) *drainSet {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.set != nil && !d.set.next.IsZero() && !now.Before(d.set.next) {
		d.set = newDrainSet(d.set.marks, now)
	}
	return d.set
}

// succeed takes over what is known.
func (d *drains) succeed(former *drains) {
	set := former.current(time.Now())
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.set == nil {
		d.set = set
	}
}

// A drainSet has the marks at one moment. Nobody changes it.
type drainSet struct {
	marks map[string]drain.Mark // by the key of the entry, without its first slash, or the id of the machine
	next  time.Time             // when the next one ends; zero: none ends by itself
}

func newDrainSet(marks map[string]drain.Mark, now time.Time) *drainSet {
	set := &drainSet{marks: make(map[string]drain.Mark, len(marks))}
	for key, m := range marks {
		if m.Over(now) {
			continue
		}
		set.marks[key] = m
		if !m.Until.IsZero() && (set.next.IsZero() || m.Until.Before(set.next)) {
			set.next = m.Until
		}
	}
	return set
}

// ends returns when the next mark ends; zero is never.
func (s *drainSet) ends() time.Time {
	if s == nil {
		return time.Time{}
	}
	return s.next
}

// idsBelow returns the ids of the marks for keys below a prefix.
func (s *drainSet) idsBelow(prefix string) (ids []string) {
	if s == nil {
		return nil
	}
	prefix = strings.Trim(prefix, "/") + "/"
	for key, m := range s.marks {
		if strings.HasPrefix(key, prefix) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// of returns the mark for a key below a prefix, or else that of its machine. The first does not soften the second.
func (s *drainSet) of(prefix, key, instanceID string) (m drain.Mark, drained bool) {
	if s == nil || len(s.marks) == 0 {
		return m, false
	}
	machine, leaves := s.marks[drain.Machine(key, instanceID)]
	if m, drained = s.marks[strings.Trim(prefix, "/")+"/"+key]; drained {
		return m.With(machine), true
	}
	return machine, leaves
}
