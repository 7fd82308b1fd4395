package follow

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/timing"
)

const (
	// freeRelists is how many listings in a row may follow each other without a pause because the watch was lost. After
	// that there are pauses, so that a registry that loses every watch is not listed all the time.
	freeRelists = 5
	// maxLag is how long a change may wait behind others before a listing overtakes them, unless a listing takes longer than that.
	maxLag = 250 * time.Millisecond
	// causeWait is how long a listing waits for the causes of its missing keys. Those that take longer follow in a later update.
	causeWait = 500 * time.Millisecond
)

// A reader is the user of a mirror. It gets one update at a time.
type reader interface {
	update(ctx context.Context, u update)
	// fail says that the registry has not answered. The entries stay.
	fail(err error)
}

// An update is what a listing, a change or the history has brought.
type update struct {
	// entries are all that the prefix has. The reader may keep them.
	entries entrySet
	// index is where a later run has to begin in the history. It lies before the entries while causes are still searched for.
	index uint64
	// set are the entries that are new or have a new value.
	set []pool.Entry
	// removed says why keys are gone. A key with [guard.CauseUnknown] comes again if the history has its cause.
	removed map[string]guard.Cause
	// answered are the questions from before a listing that the entries include.
	answered []string

	isListing bool
	// change is nil unless the update comes from the watch.
	change *Change
}

// A mirror keeps a copy of the entries below a prefix, and passes each difference to its reader. It lists and watches, retries after
// failures, overtakes a watch that lags, and searches the history for the causes of removals that the watch has missed.
//
// To follow a further prefix, implement [reader], call [Options.newMirror], and add the mirror to [Follower.tasks].
type mirror struct {
	upstream
	timing timing.Delays
	reader reader

	// These are optional. Set them before the mirror runs.
	needsCause func(key string) bool       // whether the reader has to know why a key is gone
	questions  func() []string             // those that a listing answers if it begins now
	ready      func(context.Context) error // must succeed before a listing is used
	parts      *parts                      // the mirrors of directories that share this one's requests
	partOf     *parts                      // those of the parent, which lists and watches in place of this mirror

	asked chan struct{} // one slot: somebody needs a new listing

	// turn has one slot, and is the lock for what follows. A listing holds it, so that nothing later is applied before it. With a mutex,
	// the clock of synctest would stop during that request. The order of locks is: a parent, a service, the drains.
	turn     chan struct{}
	entries  entrySet
	index    uint64 // all changes up to it are in entries; 0 for unknown
	isListed bool
	searches searches
	answers  answerQueue
}

func (o Options) newMirror(prefix string, r reader) *mirror {
	return &mirror{
		prefix: prefix, source: o.Source, timing: o.Timing, reader: r,
		asked: make(chan struct{}, 1), turn: make(chan struct{}, 1), entries: newEntrySet(nil),
	}
}

func (m *mirror) lock()   { m.turn <- struct{}{} }
func (m *mirror) unlock() { <-m.turn }

// position returns the index of the entries.
func (m *mirror) position() uint64 {
	m.lock()
	defer m.unlock()
	return m.index
}

// lacks reports whether a change is later than the entries, and not left to their first listing.
func (m *mirror) lacks(c Change) bool {
	m.lock()
	defer m.unlock()
	return m.isListed && c.Index > m.index
}

// remember takes the entries that an earlier run had at an index. The first listing then shows which of them are gone, and why.
func (m *mirror) remember(entries []pool.Entry, index uint64) {
	m.lock()
	defer m.unlock()
	if !m.isListed {
		m.entries = newEntrySet(entries)
		m.index = index
	}
}

// forgetPosition is for a mirror whose parts continue without it.
func (m *mirror) forgetPosition() {
	m.lock()
	defer m.unlock()
	m.index = 0
}

// inherit continues where the mirror of the previous configuration has stopped.
func (m *mirror) inherit(previous *mirror) {
	previous.lock()
	defer previous.unlock()
	m.entries = previous.entries.clone()
	m.index = previous.index
	m.isListed = previous.isListed
	m.searches = slices.Clone(previous.searches)
	m.answers.given = previous.answers.given
	if m.ledger != nil && previous.ledger != nil {
		m.ledger.inherit(previous.ledger)
	}
}

// ask has the prefix listed again. Any goroutine may call it.
func (m *mirror) ask() {
	notify.Wake(m.asked)
	if m.partOf != nil {
		notify.Wake(m.partOf.asked)
	}
}

// run alternates between listing and watching until ctx ends.
func (m *mirror) run(ctx context.Context) {
	var saving sync.WaitGroup
	defer saving.Wait()
	defer m.awaitSearches()
	if m.ledger != nil {
		saving.Go(func() { m.ledger.run(ctx) })
	}
	for failures, relists := 0, 0; ctx.Err() == nil; {
		began := time.Now()
		period, err := m.list(ctx)
		listed := time.Now()
		if m.parts != nil && isForbidden(err) {
			m.forgetPosition()
			m.parts.followEach(ctx, m.upstream)
			continue
		}
		hasWatched := false
		if err == nil {
			failures = 0
			relists++
			hasWatched, err = m.watch(ctx, period, max(maxLag, listed.Sub(began)))
		}
		if hasWatched {
			relists = 0
		}
		if err != nil && ctx.Err() == nil {
			failures++
			m.reader.fail(err)
		}
		if retries := max(failures, relists-freeRelists); retries > 0 {
			sleep.For(ctx, m.timing.RegistryRetry(retries))
		}
		sleep.For(ctx, m.timing.ListGap-time.Since(listed))
	}
}

// once lists the prefix and reads the history to its end, in place of run.
func (m *mirror) once(ctx context.Context) error {
	if _, err := m.list(ctx); err != nil {
		m.reader.fail(err)
		return err
	}
	m.finishSearches(ctx)
	return nil
}

// finishSearches waits for the running searches, and gives the reader their results.
func (m *mirror) finishSearches(ctx context.Context) {
	m.awaitSearches()
	m.passCauses(ctx)
}

// list replaces the entries by a listing, and returns the time until the next one.
func (m *mirror) list(ctx context.Context) (time.Duration, error) {
	m.lock()
	defer m.unlock()
	return m.listLocked(ctx)
}

func (m *mirror) listLocked(ctx context.Context) (time.Duration, error) {
	questions := m.beginListing()
	questionsOfParts := m.parts.beginListing()
	l, err := m.fetch(ctx)
	if err == nil && m.ready != nil {
		err = m.ready(ctx)
	}
	if err != nil {
		return 0, err
	}
	l.Entries = m.withoutRestoredLocked(l)
	watched := m.index
	m.replaceLocked(ctx, l, questions)
	distribute(ctx, l, questionsOfParts, watched)
	if l.complete != nil {
		l, err = l.complete(ctx)
		if err != nil {
			return 0, err
		}
		m.replaceLocked(ctx, l, questions)
	}
	if l.recheck > 0 {
		return min(l.recheck, m.timing.NextListing()), nil
	}
	return m.timing.NextListing(), nil
}

// beginListing returns the questions that a listing answers if it is requested afterwards.
func (m *mirror) beginListing() []string {
	clearSignal(m.asked)
	if m.questions == nil {
		return nil
	}
	return m.questions()
}

// replacePart gives a part its listing. The shared watch had come to the index watched.
func (m *mirror) replacePart(ctx context.Context, l listing, questions []string, watched uint64) {
	m.lock()
	defer m.unlock()
	if m.isListed {
		m.index = max(m.index, watched)
	}
	l.Entries = m.withoutRestoredLocked(l)
	m.replaceLocked(ctx, l, questions)
}

// withoutRestoredLocked returns a listing's entries with what the mirror knows in place of the restored hosts. Since the backup, these may
// have moved, drained or ended. A mirror that knows nothing takes them, and one that has only saved keys takes their values.
func (m *mirror) withoutRestoredLocked(l listing) []pool.Entry {
	if len(l.restored) == 0 || !m.isListed && m.entries.len() == 0 {
		return l.Entries
	}
	var entries []pool.Entry
	for _, e := range l.Entries {
		value, isKnown := m.entries.get(e.Key)
		switch {
		case !l.restored[e.Key], isKnown && !m.isListed:
			entries = append(entries, e)
		case isKnown:
			entries = append(entries, pool.Entry{Key: e.Key, Value: value})
		}
	}
	return entries
}

func (m *mirror) replaceLocked(ctx context.Context, l listing, questions []string) {
	listed := newEntrySet(l.Entries)
	u := update{isListing: true, set: listed.changedSince(m.entries), removed: map[string]guard.Cause{}}
	missing := gap{keys: missingKeys{}, after: m.index}
	for key := range m.entries.keys {
		if listed.has(key) {
			continue
		}
		u.removed[key] = guard.CauseUnknown
		if m.index != 0 && m.needsCause != nil && m.needsCause(key) {
			missing.keys[key] = momentOf(m.index)
		}
	}
	for _, key := range l.deleted {
		u.removed[key] = guard.CauseDeleted
		delete(missing.keys, key)
	}
	maps.DeleteFunc(l.unsure.keys, func(key string, _ moment) bool { return missing.keys.has(key) })
	m.entries = listed
	m.index = l.Index
	m.isListed = true

	if l.complete == nil {
		m.searches.dropListed(listed, l.unsure)
	}
	m.takeCausesLocked(&u)
	added := m.searches.add(missing)
	m.searches.add(l.unsure)
	for _, s := range m.searches {
		s.resume(ctx, m.upstream, l.Index, func() { m.passCauses(ctx) })
	}
	m.answers.add(questions, slices.Clone(m.searches))
	added.await(time.After(causeWait))
	m.takeCausesLocked(&u)
	m.publishLocked(ctx, u)
}

// passCauses gives the reader what searches have found since the latest update.
func (m *mirror) passCauses(ctx context.Context) {
	m.lock()
	defer m.unlock()
	if ctx.Err() != nil { // The next configuration may have the searches by now.
		return
	}
	u := update{removed: map[string]guard.Cause{}}
	m.takeCausesLocked(&u)
	if len(u.removed) > 0 || len(m.answers.pending) > 0 {
		m.publishLocked(ctx, u)
	}
}

// takeCausesLocked adds the results of searches to an update. A search that was interrupted asks for a listing, which resumes it.
func (m *mirror) takeCausesLocked(u *update) {
	for key, removal := range m.searches.collect(m.timing.Retry, m.ask) {
		isLatest := m.ledger == nil || m.ledger.noteRemoval(key, removal)
		if isLatest {
			u.removed[key] = removal.cause()
			m.entries.remove(key) // The ledger may have kept it.
		}
	}
	u.set = slices.DeleteFunc(u.set, func(e pool.Entry) bool {
		_, isRemoved := u.removed[e.Key]
		return isRemoved
	})
}

// awaitSearches waits until neither the mirror nor one of its parts reads the history.
func (m *mirror) awaitSearches() {
	for _, one := range append(m.parts.all(), m) {
		one.lock()
		one.searches.await(nil)
		one.unlock()
	}
}

func (m *mirror) publishLocked(ctx context.Context, u update) {
	u.entries = m.entries.clone()
	u.index = m.searches.settledIndex(m.index)
	u.answered = m.answers.current()
	m.reader.update(ctx, u)
}

// watch applies changes until it is time to list again, and reports whether the watch has worked.
func (m *mirror) watch(ctx context.Context, period, lagLimit time.Duration) (hasWorked bool, _ error) {
	untilDue, cancel := context.WithTimeout(ctx, period)
	defer cancel()
	untilListing, stop := untilSignal(untilDue, m.asked)
	defer stop()
	behind := &lag{limit: lagLimit}
	for {
		untilAsked, stop := untilSignal(untilListing, m.parts.signal())
		applied, err := m.applyChanges(ctx, untilAsked, behind)
		isInterrupted := err != nil && untilAsked.Err() != nil
		stop()
		hasWorked = hasWorked || applied > 0 || isInterrupted
		switch {
		case errors.Is(err, ErrLostPlace):
			return hasWorked, nil
		case !isInterrupted:
			return hasWorked, err
		case untilListing.Err() != nil:
			return hasWorked, nil
		}
		areListed := m.parts.listAsked(ctx, m.position())
		if !areListed {
			return hasWorked, nil
		}
	}
}

// applyChanges watches at the node that has answered the latest listing, until waiting ends. It returns no error if it needs a listing.
func (m *mirror) applyChanges(ctx, waiting context.Context, behind *lag) (applied int, _ error) {
	changes := m.cursor(m.position())
	for waiting.Err() == nil {
		e, err := changes.next(waiting)
		if err != nil {
			return applied, err
		}
		if !m.lacks(e.Change) { // A repeated or late change may undo a later one.
			return applied, nil
		}
		isValid := m.apply(ctx, e)
		applied++
		behind.see(e)
		if !isValid || behind.isTooLong() {
			return applied, nil
		}
	}
	return applied, waiting.Err()
}

// apply applies one change. It returns false if that takes a listing.
func (m *mirror) apply(ctx context.Context, e event) (isValid bool) {
	m.lock()
	defer m.unlock()
	c := m.admit(e)
	u := update{change: &c, removed: map[string]guard.Cause{}}
	if c.Kind == ChangeSet {
		m.searches.drop(c.Key)
		if !m.entries.contains(c.Entry) {
			m.entries.put(c.Entry)
			u.set = []pool.Entry{c.Entry}
		}
	}
	for _, key := range c.removes(m.entries.below(c.Key)) {
		m.searches.drop(key)
		m.entries.remove(key)
		u.removed[key] = c.cause()
	}
	m.index = c.Index
	m.publishLocked(ctx, u)
	if m.parts != nil {
		return m.parts.apply(ctx, c)
	}
	return c.Kind != ChangeOther
}
