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

	"rollcall/internal/base/notify"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/registry/client"
)

// drains are the hosts that operators have drained. All services of one registry share it.
type drains struct {
	mirror *mirror
	log    *slog.Logger
	clock  func() time.Time // the registry's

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

// newDrains returns drains that save their ledger in a file, unless its path is empty.
func newDrains(o Options, ledgerFile string) *drains {
	d := &drains{log: o.Logger, clock: time.Now, services: map[*Service]bool{}}
	if source, hasClock := o.Source.(*registrySource); hasClock {
		d.clock = source.client.Now
	}
	d.mirror = o.newMirror(dirs.Drains, d)
	d.mirror.ledger = o.newLedger(dirs.Drains, ledgerFile, drainRules)
	return d
}

// drainRules keep a host drained if a node lacks its mark. A restore brings back no drain that has ended: its host may be the last one.
var drainRules = ledgerRules{
	ignores: func(key string) bool {
		_, _, is := drain.ParseQuestion(key)
		return is
	},
	isVoid:          func(value string) bool { return drain.Parse(value).Over(time.Now()) },
	yieldsToRestore: func(_ string, f fact) bool { return f.WithDirectory },
	isFleeting:      isPlainDeparture,
	putsBack:        true,
}

// isPlainDeparture reports whether a mark is only that of a machine that leaves. One that comes back does not end a mark that is lost.
func isPlainDeparture(value string) bool {
	m := drain.Parse(value)
	return !m.IsOrder() && m.Order == ""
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

func (d *drains) update(_ context.Context, u update) {
	edits := markEdits{}
	open := d.allOpen()
	for _, e := range u.set {
		if prefix, id, isQuestion := drain.ParseQuestion(e.Key); isQuestion {
			open = open.with(prefix, id, true)
		} else {
			edits[e.Key] = new(drain.Parse(e.Value))
		}
	}
	for key := range u.removed {
		if prefix, id, isQuestion := drain.ParseQuestion(key); isQuestion {
			open = open.with(prefix, id, false)
		} else {
			edits[key] = nil
		}
	}
	d.edit(edits, open)
}

// ready returns nil when the set is known. A service calls it before it uses its first listing, so that a drained host never gets traffic
// at the start. It fails if the registry does not answer any more. A registry that has answered the service and has no readable set
// drains nobody.
func (d *drains) ready(ctx context.Context) error {
	if d.current() != nil {
		return nil
	}
	d.mirror.lock()
	defer d.mirror.unlock()
	if d.current() != nil { // Another caller has asked meanwhile.
		return nil
	}
	_, err := d.mirror.listLocked(ctx)
	if err == nil || client.IsUnavailable(err) || ctx.Err() != nil {
		return err
	}
	d.fail(err)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.set = d.set.with(nil)
	return nil
}

// fail warns if the registry answers, and the set cannot be read. The services say it if the registry does not answer.
func (d *drains) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, refused := errors.AsType[*client.Error](err); refused && !d.warned && !client.IsUnavailable(err) {
		d.warned = true
		d.log.Warn("failed to read manual drains", "error", err)
	}
}

// edit edits the marks, sets the questions, and signals the services for which that is news.
func (d *drains) edit(edits markEdits, open questions) {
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
			s.mirror.ask()
		}
		if before == nil || edits.concern(s, dirs) {
			notify.Wake(s.dirty)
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
func (d *drains) current() *drainSet {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.set = d.set.withoutEnded(d.now())
	return d.set
}

// now returns the time by which marks end. That is the earlier one of this machine's and the registry's, because either may be ahead. If
// one is behind, a mark ends with its key.
func (d *drains) now() time.Time { return earlier(time.Now().Round(0), d.clock().Round(0)) }

// localTime returns the moment at which [drains.now] reaches a time. The zero time stays.
func (d *drains) localTime(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	ahead := time.Until(d.now()).Round(10 * time.Millisecond)
	return t.Add(-ahead)
}

// inherit takes over what is known. Only the first call counts, because the services of a second site share their drains.
func (d *drains) inherit(previous *drains) {
	if d.current() != nil {
		return
	}
	d.mirror.inherit(previous.mirror)
	previous.mu.Lock()
	defer previous.mu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.questions = previous.questions
	if previous.set != nil {
		d.set = previous.set.with(nil) // Each is copied under one lock only.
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
