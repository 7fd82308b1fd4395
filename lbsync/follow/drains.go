package follow

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path"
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
	source Source
	timing timing.Delays
	log    *slog.Logger

	mu        sync.Mutex // guards what follows
	services  map[*Service]bool
	set       *drainSet // nil: not known yet
	questions questions // They come with the set.
	warned    bool      // whether the log says that they cannot be read
}

// questions are the ids of those that are open, sorted, by the prefix without slashes at its ends. Nobody changes them.
type questions map[string][]string

func (q questions) about(prefix string) []string { return q[strings.Trim(prefix, "/")] }

func newDrains(o Options) *drains {
	return &drains{source: o.Source, timing: o.Timing, log: o.Logger, services: map[*Service]bool{}}
}

func (d *drains) add(s *Service) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.services[s] = true
}

func (d *drains) remove(s *Service) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.services, s)
}

// run keeps the set up to date until ctx ends. Each change is followed by a listing, since there are few of both.
func (d *drains) run(ctx context.Context) {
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
	marks, questions := make(map[string]drain.Mark, len(listing.Entries)), questions{}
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
func (d *drains) replace(marks map[string]drain.Mark, open questions) {
	set := newDrainSet(marks, time.Now())
	d.mu.Lock()
	before, wereOpen, services := d.set, d.questions, slices.Collect(maps.Keys(d.services))
	if before == nil || !maps.Equal(before.marks, set.marks) {
		d.set = set
	}
	d.questions = open
	d.mu.Unlock()
	changes := set.changesSince(before)
	for _, s := range services {
		if slices.ContainsFunc(open.about(s.conf.Prefix), func(id string) bool { return !slices.Contains(wereOpen.about(s.conf.Prefix), id) }) {
			s.ask()
		}
		if before == nil || changes.concern(s) {
			Wake(s.dirty)
		}
	}
}

// open returns the ids of the questions about a prefix.
func (d *drains) open(prefix string) []string { return d.allOpen().about(prefix) }

func (d *drains) allOpen() questions {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.questions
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

// markChanges say where two sets differ.
type markChanges struct {
	keys map[string]bool // of the marks that are new, changed or gone
	dirs map[string]bool // all above these keys
}

// changesSince compares the set with an earlier one, which may be nil.
func (s *drainSet) changesSince(before *drainSet) markChanges {
	c := markChanges{keys: map[string]bool{}, dirs: map[string]bool{}}
	if before == nil {
		return c
	}
	for _, marks := range []map[string]drain.Mark{s.marks, before.marks} {
		for key := range marks {
			now, is := s.marks[key]
			if then, was := before.marks[key]; is != was || now != then {
				c.keys[key] = true
			}
		}
	}
	for key := range c.keys {
		for dir := path.Dir(key); dir != path.Dir(dir); dir = path.Dir(dir) {
			c.dirs[dir] = true
		}
	}
	return c
}

// concern reports whether a mark has changed for a key of the service, or for one of its machines.
func (c markChanges) concern(s *Service) bool {
	if len(c.keys) == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.dirs[strings.Trim(s.conf.Prefix, "/")] || slices.ContainsFunc(s.machines, func(id string) bool { return c.keys[id] })
}

// nextEnd returns when the next mark ends that is for a key below a prefix, or for one of the machines; zero is never.
func (s *drainSet) nextEnd(prefix string, machines []string) (next time.Time) {
	if s == nil || s.next.IsZero() {
		return next
	}
	note := func(m drain.Mark) {
		if !m.Until.IsZero() && (next.IsZero() || m.Until.Before(next)) {
			next = m.Until
		}
	}
	prefix = strings.Trim(prefix, "/") + "/"
	for key, m := range s.marks {
		if strings.HasPrefix(key, prefix) {
			note(m)
		}
	}
	for _, id := range machines {
		note(s.marks[id])
	}
	return next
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
