package follow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/registry/client"
)

// maxSingleListings is how many directories are listed one by one. For more, one listing of the whole prefix is quicker.
const maxSingleListings = 8

// parts are the mirrors of directories that share the watch and the listings of their parent's mirror. Each reads its own history: in that
// of the parent, a busy directory would delay all others. A nil *parts has none.
type parts struct {
	asked chan struct{} // one slot: one of them needs a listing
	// retry returns the pause before a forbidden parent is tried again.
	retry func(failures int) time.Duration

	mu     sync.Mutex // guards byName
	byName map[string]*mirror
}

func (p *parts) add(m *mirror) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byName[path.Base(m.prefix)] = m
	m.ask()
}

func (p *parts) remove(m *mirror) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byName, path.Base(m.prefix))
}

func (p *parts) all() []*mirror {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.byName))
}

func (p *parts) signal() <-chan struct{} {
	if p == nil {
		return nil
	}
	return p.asked
}

// beginListing is [mirror.beginListing] for each part. One that is added later needs a later listing.
func (p *parts) beginListing() map[*mirror][]string {
	clearSignal(p.signal())
	questions := map[*mirror][]string{}
	for _, m := range p.all() {
		questions[m] = m.beginListing()
	}
	return questions
}

// distribute gives each of some parts its directory in the parent's listing. They wait for their histories side by side.
func distribute(ctx context.Context, l listing, questions map[*mirror][]string, watched uint64) {
	if len(questions) == 0 {
		return
	}
	entries := make(map[string][]pool.Entry, len(questions))
	isFile := map[string]bool{}
	for _, e := range l.Entries {
		if name, key, isBelow := strings.Cut(e.Key, "/"); isBelow {
			entries[name] = append(entries[name], pool.Entry{Key: key, Value: e.Value})
		} else {
			isFile[name] = true
		}
	}
	restored := map[string]map[string]bool{}
	for key := range l.restored {
		name, below, _ := strings.Cut(key, "/")
		if restored[name] == nil {
			restored[name] = map[string]bool{}
		}
		restored[name][below] = true
	}
	var group sync.WaitGroup
	defer group.Wait()
	for m := range questions {
		name := path.Base(m.prefix)
		if isFile[name] {
			m.reader.fail(fmt.Errorf("list %s: not a directory", m.prefix))
			continue
		}
		own := listing{Listing: Listing{entries[name], l.Index}, restored: restored[name]}
		group.Go(func() { m.replacePart(ctx, own, questions[m], watched) })
	}
}

// apply hands a change of the parent to its part. It returns false if the parent has to be listed.
func (p *parts) apply(ctx context.Context, c Change) (isValid bool) {
	name, key, _ := strings.Cut(c.Key, "/")
	c.Key = key
	p.mu.Lock()
	m := p.byName[name]
	p.mu.Unlock()
	switch {
	case name == "": // If the parent itself is gone, that explains the loss of no host: all services hold theirs.
		return c.Kind == ChangeNone
	case m == nil || !m.lacks(c):
		return true
	case key == "" && !c.Dir: // An entry is, or was, in the place of the directory.
		return false
	}
	return m.apply(ctx, event{Change: c})
}

// listAsked lists the directories that somebody has asked for. It returns false if the parent has to be listed instead.
//
// These listings are ahead of the watch, so their parts skip changes up to their indexes. That needs indexes of the same node.
func (p *parts) listAsked(ctx context.Context, watched uint64) bool {
	asked := slices.DeleteFunc(p.all(), func(m *mirror) bool { return len(m.asked) == 0 })
	if len(asked) > maxSingleListings {
		return false
	}
	for _, m := range asked {
		questions := m.beginListing()
		l, err := m.fetch(ctx)
		if err != nil || !isSameNode(l.Index, watched) || l.Index < max(watched, m.position()) {
			return false
		}
		m.replacePart(ctx, l, questions, watched)
	}
	return true
}

// isForbidden reports whether the registry has refused the credentials for a request.
func isForbidden(err error) bool {
	e, refused := errors.AsType[*client.Error](err)
	return refused && e.Code == client.CodeUnauthorized
}

// followEach runs each part by itself until the parent can be read. A token may be valid for some directories only.
func (p *parts) followEach(ctx context.Context, parent upstream) {
	var own workers[*mirror]
	defer own.stop()
	for failures := 1; ctx.Err() == nil; failures++ {
		own.set(ctx, p.all(), (*mirror).run)
		select {
		case <-time.After(p.retry(failures)):
			if _, err := parent.fetch(ctx); err == nil {
				return
			}
		case <-p.asked:
		case <-ctx.Done():
		}
	}
}

// A sharedError is a failure of the parent that the reader of another part logs and counts.
type sharedError struct{ error }

// fail tells the readers of all parts that the registry has not answered.
func (p *parts) fail(err error) {
	all := p.all()
	slices.SortFunc(all, func(a, b *mirror) int { return strings.Compare(a.prefix, b.prefix) })
	for i, m := range all {
		if i == 0 {
			m.reader.fail(err)
		} else {
			m.reader.fail(sharedError{err})
		}
	}
}
