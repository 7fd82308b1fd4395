package follow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/lbsync/pool"
	"rollcall/lbsync/timing"
	"rollcall/registry/client"
)

// A Discovery sees all that is below prefixes such as /services/*, through the watch that their services share. That watch waits for its
// functions. The zero value sees nothing.
type Discovery struct {
	// Prefixes are without the wildcard, as in /services.
	Prefixes []string
	// Listed gets each listing of a prefix.
	Listed func(prefix string, entries []pool.Entry)
	// Changed gets the changes after a listing. It returns true to have the next listing within seconds.
	Changed func(ctx context.Context, prefix string, c Change) (needsListing bool)
}

const (
	// maxSingleListings is how many directories are listed one by one. For more, one listing of the whole prefix is quicker.
	maxSingleListings = 8
	// discoveryGap is the shortest time between a listing and one that a Discovery asks for.
	discoveryGap = 10 * time.Second
)

// A wildcard follows a prefix such as /services/* with one watch and one periodic listing. It hands each change to the service that it
// concerns.
type wildcard struct {
	prefix    string // without the wildcard
	source    Source
	timing    timing.Delays
	drains    *drains
	discovery *Discovery    // nil: none
	asked     chan struct{} // one slot: there is a new one in pending

	// Only the goroutine in run uses these.
	index    uint64 // all changes up to it were handed on; 0: unknown
	listedAt time.Time

	mu       sync.Mutex          // guards what follows
	services map[string]*Service // by name, which is that of the directory
	pending  map[*Service]bool   // those that need a listing
}

// wildcardOf returns the one for a prefix in the registry of these options.
func (o Options) wildcardOf(prefix string) *wildcard {
	if o.wildcards[prefix] == nil {
		o.wildcards[prefix] = &wildcard{
			prefix: prefix, source: o.Source, timing: o.Timing, drains: o.drains, asked: make(chan struct{}, 1),
			services: map[string]*Service{}, pending: map[*Service]bool{},
		}
	}
	return o.wildcards[prefix]
}

func (w *wildcard) add(s *Service) {
	w.mu.Lock()
	w.services[s.Name] = s
	w.mu.Unlock()
	w.ask(s)
}

func (w *wildcard) remove(s *Service) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.services, s.Name)
}

// ask has the directory of a service listed.
func (w *wildcard) ask(s *Service) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending[s] = true
	Wake(w.asked)
}

// takePending returns the services that need a listing, and leaves that to the caller.
func (w *wildcard) takePending() []*Service {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-w.asked:
	default:
	}
	defer clear(w.pending)
	return slices.Collect(maps.Keys(w.pending))
}

func (w *wildcard) all() []*Service {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Values(w.services))
}

// service returns that of a directory; nil for none.
func (w *wildcard) service(name string) *Service {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.services[name]
}

// run keeps the views of the services up to date until ctx ends.
func (w *wildcard) run(ctx context.Context) { listAndWatch(ctx, w.timing, w) }

// list replaces the views of all services by one listing.
func (w *wildcard) list(ctx context.Context) error {
	w.takePending()
	services, questions := w.all(), w.drains.allOpen() // A service that is added later needs a later listing.
	listing, err := w.source.List(ctx, w.prefix)
	if isForbidden(err) {
		w.followEach(ctx)
		w.takePending()
		services, questions = w.all(), w.drains.allOpen()
		listing, err = w.source.List(ctx, w.prefix)
	}
	if err == nil {
		err = w.drains.ready(ctx)
	}
	if err != nil {
		return err
	}
	if w.discovery != nil {
		w.discovery.Listed(w.prefix, listing.Entries)
	}
	w.distribute(ctx, listing, services, questions)
	w.index, w.listedAt = listing.Index, time.Now()
	return nil
}

// distribute gives each service its part of a listing. Those that miss keys read their own histories, side by side: in the history of
// the whole prefix, the changes of one service would use up the time of all.
func (w *wildcard) distribute(ctx context.Context, listing Listing, services []*Service, questions questions) {
	entries, isFile := make(map[string][]pool.Entry, len(services)), map[string]bool{}
	for _, e := range listing.Entries {
		if name, key, isBelow := strings.Cut(e.Key, "/"); isBelow {
			entries[name] = append(entries[name], pool.Entry{Key: key, Value: e.Value})
		} else {
			isFile[name] = true
		}
	}
	var group sync.WaitGroup
	defer group.Wait()
	for _, s := range services {
		if isFile[s.Name] {
			s.noteFailure(fmt.Errorf("list %s: not a directory", s.conf.Prefix))
			continue
		}
		group.Go(func() {
			s.useListing(ctx, Listing{entries[s.Name], listing.Index}, questions.about(s.conf.Prefix), w.index)
		})
	}
}

// isForbidden reports whether the registry has refused the credentials for a request.
func isForbidden(err error) bool {
	e, refused := errors.AsType[*client.Error](err)
	return refused && e.Code == client.CodeUnauthorized
}

// followEach gives each service its own watch until the whole prefix can be read. A token may be valid for some directories only.
func (w *wildcard) followEach(ctx context.Context) {
	w.index = 0
	var own workers[*Service]
	defer own.stop()
	retry := w.timing.Retry
	if w.discovery != nil { // New services wait for it.
		retry = w.timing.RegistryRetry
	}
	for failures := 1; ctx.Err() == nil; failures++ {
		w.takePending()
		own.set(ctx, w.all(), (*Service).follow)
		select {
		case <-time.After(retry(failures)):
			if _, err := w.source.List(ctx, w.prefix); err == nil {
				return
			}
		case <-w.asked:
		case <-ctx.Done():
		}
	}
}

// changes hands on changes, and lists the directories that somebody asks for, until it is time to list the whole prefix. It sets relists to
// 0 if the watch has worked.
func (w *wildcard) changes(ctx context.Context, relists *int) error {
	period, endPeriod := context.WithTimeout(ctx, w.timing.NextListing())
	defer endPeriod()
	listSoon := sync.OnceFunc(func() { time.AfterFunc(time.Until(w.listedAt.Add(discoveryGap)), endPeriod) })
	for {
		asked, err := watchUntil(period, w.asked, func(wait context.Context) (bool, error) {
			c, err := w.source.Next(wait, w.prefix, w.index)
			if err != nil || c.Index <= w.index { // A repeated or late change may undo a later one.
				return false, err
			}
			if w.discovery != nil && w.discovery.Changed(ctx, w.prefix, c) {
				listSoon()
			}
			return w.apply(c) && !w.isBehind(), nil
		}, relists)
		if !asked || !w.listPending(ctx) {
			return err
		}
	}
}

// isBehind reports whether changes come faster than the watch can fetch them, one request for each. Then a listing catches up, so that
// busy services do not delay the others.
func (w *wildcard) isBehind() bool {
	source, knows := w.source.(*registrySource)
	return knows && source.lag(w.prefix) > maxLag
}

// maxLag is how long a change may wait behind those of other services.
const maxLag = time.Second

// apply hands on one change. It returns whether the views are still valid; if not, the whole prefix has to be listed.
func (w *wildcard) apply(c Change) (valid bool) {
	w.index = c.Index
	name, key, _ := strings.Cut(c.Key, "/")
	c.Key = key
	switch s := w.service(name); {
	case name == "": // If the prefix itself is gone, that explains the loss of no host: all services hold theirs.
		return c.Kind == ChangeNone
	case s == nil || c.Index <= s.currentIndex(): // A listing of its directory has it already.
		return true
	case key == "" && !c.Dir: // An entry is, or was, in the place of the directory.
		return false
	default:
		return s.apply(c)
	}
}

// listPending lists the directories that somebody has asked for. It returns false if the whole prefix has to be listed instead.
//
// These listings are ahead of the watch, so their services skip changes up to their indexes. That needs indexes of the same node. If
// another node has answered, the watch continues there and loses its place, see [registrySource.List].
func (w *wildcard) listPending(ctx context.Context) bool {
	pending := w.takePending()
	if len(pending) > maxSingleListings {
		return false
	}
	for _, s := range pending {
		questions := w.drains.open(s.conf.Prefix)
		listing, err := w.source.List(ctx, s.conf.Prefix)
		if err != nil || listing.Index < max(w.index, s.currentIndex()) {
			return false
		}
		s.useListing(ctx, listing, questions, w.index)
	}
	return true
}

// noteFailure tells all services that the registry did not answer. One of them logs and counts it.
func (w *wildcard) noteFailure(err error) {
	services := w.all()
	slices.SortFunc(services, byName)
	for i, s := range services {
		s.recordFailure(err, i > 0)
	}
}
