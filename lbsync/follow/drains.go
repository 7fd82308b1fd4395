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
	// listing has one slot, which is taken during a listing: an earlier one must not replace a later one, or the changes after that.
	listing chan struct{}

	mu        sync.Mutex // guards what follows
	services  map[*Service]bool
	set       *drainSet // nil: not known yet
	questions questions // They come with the set.
	warned    bool      // whether the log says that they cannot be read
}

// questions are the ids of those that are open, sorted, by the prefix without slashes at its ends. Nobody changes them.
type questions map[string][]string

func (q questions) about(prefix string) []string { return q[strings.Trim(prefix, "/")] }

// with returns the questions with one that is open, or without one that is not.
func (q questions) with(prefix, id string, isOpen bool) questions {
	next := questions{}
	maps.Copy(next, q)
	ids := slices.DeleteFunc(slices.Clone(q[prefix]), func(other string) bool { return other == id })
	if isOpen {
		ids = append(ids, id)
		slices.Sort(ids)
	}
	if next[prefix] = ids; len(ids) == 0 {
		delete(next, prefix)
	}
	return next
}

func newDrains(o Options) *drains {
	return &drains{source: o.Source, timing: o.Timing, log: o.Logger, listing: make(chan struct{}, 1), services: map[*Service]bool{}}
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

// run keeps the set up to date until ctx ends.
func (d *drains) run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		d.listing <- struct{}{}
		index, err := d.list(ctx)
		<-d.listing
		if err == nil {
			timing.Sleep(ctx, d.timing.ListGap)
			err = d.watch(ctx, index)
		}
		if err == nil {
			failures = 0
			continue
		}
		failures++
		timing.Sleep(ctx, d.timing.RegistryRetry(failures))
	}
}

// watch applies changes, and returns nil when it is time to list again.
func (d *drains) watch(ctx context.Context, index uint64) error {
	pause := d.timing.NextListing()
	l, isLedger := d.source.(*ledger)
	if isLedger && l.isUnsettled() {
		pause = min(pause, historyPause)
	}
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	for {
		c, err := d.source.Next(ctx, drain.Dir, index)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case c.Index <= index || isLedger && l.needsListing() || !d.apply(c):
			return nil
		}
		index = c.Index
	}
}

// apply applies one change. It returns false if that takes a listing.
func (d *drains) apply(c Change) (valid bool) {
	switch prefix, id, isQuestion := drain.ParseQuestion(c.Key); {
	case c.Kind == ChangeNone:
	case c.Kind == ChangeOther:
		return false
	case c.Dir:
		for range d.current(time.Now()).below(c.Key) {
			return false
		}
		return c.Key != "" && len(d.allOpen()) == 0
	case isQuestion:
		d.update(nil, d.allOpen().with(prefix, id, c.Kind == ChangeSet))
	case c.Kind == ChangeSet:
		d.update(markEdits{c.Key: new(drain.Parse(c.Value))}, d.allOpen())
	default:
		d.update(markEdits{c.Key: nil}, d.allOpen())
	}
	return true
}

// ready returns nil when the set is known. A service calls it before it uses its first listing, so that a drained host never gets traffic
// at the start. It fails if the registry does not answer any more. A registry that has answered the service and has no readable set
// drains nobody.
func (d *drains) ready(ctx context.Context) error {
	if d.current(time.Now()) != nil {
		return nil
	}
	select {
	case d.listing <- struct{}{}:
		defer func() { <-d.listing }()
	case <-ctx.Done():
		return ctx.Err()
	}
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
	marks, questions := make(markEdits, len(listing.Entries)), questions{}
	for _, e := range listing.Entries {
		if prefix, id, ok := drain.ParseQuestion(e.Key); ok {
			questions[prefix] = append(questions[prefix], id)
		} else {
			marks[e.Key] = new(drain.Parse(e.Value))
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

// replace sets all marks and questions.
func (d *drains) replace(marks markEdits, open questions) {
	edits, before := markEdits{}, d.current(time.Now())
	for key, m := range marks {
		if known, found := before.get(key); !found || known != *m {
			edits[key] = m
		}
	}
	if before != nil {
		for key := range before.marks.Scan {
			if marks[key] == nil {
				edits[key] = nil
			}
		}
	}
	d.update(edits, open)
}

// update edits the marks, sets the questions, and signals the services for which that is news.
func (d *drains) update(edits markEdits, open questions) {
	d.mu.Lock()
	before, wereOpen, services := d.set, d.questions, slices.Collect(maps.Keys(d.services))
	if before == nil || len(edits) > 0 {
		d.set = before.with(edits)
	}
	d.questions = open
	d.mu.Unlock()
	dirs := edits.dirs()
	for _, s := range services {
		if slices.ContainsFunc(open.about(s.conf.Prefix), func(id string) bool { return !slices.Contains(wereOpen.about(s.conf.Prefix), id) }) {
			s.ask()
		}
		if before == nil || edits.concern(s, dirs) {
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
	d.set = d.set.withoutEnded(now)
	return d.set
}

// succeed takes over what is known.
func (d *drains) succeed(former *drains) {
	former.mu.Lock()
	set := former.set
	if set != nil {
		set = set.with(nil) // Each is copied under one lock only.
	}
	former.mu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.set == nil {
		d.set = set
	}
}

// dirs returns all directories above the keys.
func (e markEdits) dirs() map[string]bool {
	dirs := map[string]bool{}
	for key := range e {
		for dir := path.Dir(key); dir != path.Dir(dir); dir = path.Dir(dir) {
			dirs[dir] = true
		}
	}
	return dirs
}

// concern reports whether a mark has changed for a key of the service, or for one of its machines. Dirs are those of the edits.
func (e markEdits) concern(s *Service, dirs map[string]bool) bool {
	if len(e) == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return dirs[strings.Trim(s.conf.Prefix, "/")] || slices.ContainsFunc(s.machines, func(id string) bool { _, isEdited := e[id]; return isEdited })
}
