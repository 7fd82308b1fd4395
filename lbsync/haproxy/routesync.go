package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

const (
	cmdBackendNames = "show backend"
	// maxBatch is the longest line of commands in bytes. HAProxy accepts 16 KiB, and the master's socket adds to each command.
	maxBatch = 8 << 10
	// maxLookups is how many changed entries are read back one by one. After more, the whole map is.
	maxLookups = 16
)

// A routeMap is the [lbsync.RouteMap] of one HAProxy. It changes single entries, so a bad or lost command costs one route and never the map.
type routeMap struct {
	path        string
	runtime     *haproxyapi.Client
	master      haproxyapi.Sender
	old         *oldWatch
	operators   func(written []string) []*haproxyconf.Section // see [Driver.operatorSections]
	loading     func() loading
	hasTemplate bool // whether the operator has one

	pid      int    // of the serving worker; 0 for none
	listing  string // its reply to cmdBackendNames
	backends map[string]bool
	config   *haproxyroutes.Config // of the serving worker; nil: not read yet
	direct   map[string]bool       // read together with config
	workers  map[int]*workerMap
	// rereadBackends is true if the next call of Backends has to ask, whatever the process id.
	rereadBackends bool
	// wasAway is true if HAProxy may have restarted with the same process id.
	wasAway bool
}

// A workerMap is the map of one process, as it was read last.
type workerMap struct {
	values map[string]string // by key; nil: not read yet
	// sender identifies the old worker whose map was read, because process ids can be reused.
	sender haproxyapi.Sender
}

// A mapChange gives a key a value, or with an empty one deletes it.
type mapChange struct {
	key, value string
	to         route.Target
	isNew      bool
}

// Path implements [lbsync.RouteMap].
func (m *routeMap) Path() string { return m.path }

// Backends implements [lbsync.RouteMap].
func (m *routeMap) Backends(ctx context.Context) (names map[string]bool, isNew bool) {
	pid, err := m.runtime.PollPID(ctx, m.pid)
	if err != nil {
		m.forgetWorkers()
		return m.backends, false
	}
	if pid == m.pid && !m.rereadBackends {
		return m.backends, m.old.changed.Swap(false)
	}
	pid, listing, err := m.runtime.Ask(ctx, cmdBackendNames)
	if err != nil {
		return m.backends, false
	}
	listing, isValid := strings.CutPrefix(listing, "# name\n")
	if isValid {
		m.setBackends(pid, listing)
	}
	return m.backends, isValid
}

// forgetWorkers is for a HAProxy that does not answer. In a container, the next process may have the same id.
func (m *routeMap) forgetWorkers() {
	m.rereadBackends = true
	m.wasAway = true
	clear(m.workers)
}

// setBackends takes the names that the serving worker has listed.
func (m *routeMap) setBackends(pid int, listing string) {
	if pid != m.pid || m.wasAway {
		m.config = nil
	}
	m.wasAway = false
	m.rereadBackends = false
	if pid == m.pid && listing == m.listing {
		return
	}
	m.pid = pid
	m.listing = listing
	m.backends = map[string]bool{}
	for name := range strings.FieldsSeq(listing) {
		m.backends[name] = true
	}
	for _, s := range m.operators(nil) {
		if s.IsBackend() {
			delete(m.backends, s.Name())
		}
	}
}

// Succeed implements [lbsync.RouteMap]. A backend that the operator has removed from their file stays theirs until HAProxy reloads.
func (m *routeMap) Succeed(previous lbsync.RouteMap) {
	if p, ok := previous.(*routeMap); ok && p.path == m.path {
		m.pid, m.listing, m.backends, m.config, m.direct = p.pid, p.listing, p.backends, p.config, p.direct
	}
}

// Sync implements [lbsync.RouteMap].
func (m *routeMap) Sync(ctx context.Context, table route.Table, asked []route.Name, reread bool) (isBehind func(route.Name) bool, err error) {
	err = m.runtime.Run(ctx, func(r *haproxyapi.Round) error {
		if err := m.syncServing(ctx, r, table, asked, reread); err != nil {
			return err
		}
		if r.PID != m.pid { // The table was made for the backends of another worker. The next call of Backends leads to a new one.
			m.rereadBackends = true
			isBehind = func(route.Name) bool { return true }
			return nil
		}
		isBehind = m.syncOld(ctx, table)
		return nil
	})
	if errors.Is(err, haproxyapi.ErrNotRunning) {
		m.forgetWorkers()
	}
	if err != nil {
		return nil, err
	}
	return isBehind, nil
}

// syncServing changes the map of a round's worker.
func (m *routeMap) syncServing(ctx context.Context, r *haproxyapi.Round, table route.Table, asked []route.Name, reread bool) error {
	serving := m.worker(r.PID)
	if reread || len(asked) > maxLookups {
		serving.values = nil
		m.rereadBackends = true
	}
	for _, name := range asked {
		if serving.values == nil {
			break
		}
		if err := m.lookUp(ctx, r, mapKey(name), serving.values); err != nil {
			serving.values = nil
		}
	}
	changes, err := m.changesFor(ctx, r, serving, table)
	if err != nil {
		return err
	}
	return m.change(ctx, r, serving, changes)
}

func (m *routeMap) worker(pid int) *workerMap {
	if m.workers[pid] == nil {
		m.workers[pid] = &workerMap{}
	}
	return m.workers[pid]
}

// changesFor returns what a worker's map lacks of a table.
func (m *routeMap) changesFor(ctx context.Context, to haproxyapi.Sender, w *workerMap, table route.Table) (changes []mapChange, err error) {
	if w.values == nil {
		if w.values, err = readMap(ctx, to, m.path); err != nil {
			return nil, err
		}
	}
	return mapChanges(w.values, table), nil
}

// change sends changes and reads them back.
func (m *routeMap) change(ctx context.Context, to haproxyapi.Sender, w *workerMap, changes []mapChange) error {
	err := m.send(ctx, to, changes)
	if err == nil {
		err = m.readBack(ctx, to, w, changes)
	}
	if err != nil {
		w.values = nil
	}
	return err
}

// mapChanges returns the changes in an order in which no request falls to a shorter prefix or a wildcard on the way.
func mapChanges(values map[string]string, table route.Table) (changes []mapChange) {
	found := 0
	for _, r := range table {
		value, there := values[mapKey(r.Name)]
		if there {
			found++
		}
		if wanted := mapValue(r.To); value != wanted {
			changes = append(changes, mapChange{mapKey(r.Name), wanted, r.To, !there})
		}
	}
	moreSpecific := func(a, b mapChange) int { return cmp.Compare(b.key, a.key) } // A prefix sorts before what it begins, * before a letter.
	slices.SortFunc(changes, moreSpecific)
	if found == len(values) {
		return changes
	}
	var deletions []mapChange
	for key := range values {
		name, hasSlash := strings.CutSuffix(key, "/")
		if _, wanted := table.Find(route.Name(name)); !wanted || !hasSlash {
			deletions = append(deletions, mapChange{key: key})
		}
	}
	slices.SortFunc(deletions, func(a, b mapChange) int { return moreSpecific(b, a) })
	return append(changes, deletions...)
}

// send sends the commands for changes, many at a time. What they have done is read back, so their replies do not matter.
func (m *routeMap) send(ctx context.Context, to haproxyapi.Sender, changes []mapChange) error {
	var batch []string
	size := 0
	for i, c := range changes {
		command := fmt.Sprintf("set map %s %s %s", m.path, c.key, c.value)
		switch {
		case c.value == "":
			command = fmt.Sprintf("del map %s %s", m.path, c.key)
		case c.isNew: // For an existing key it would add a second entry, and the first would win.
			command = fmt.Sprintf("add map %s %s %s", m.path, c.key, c.value)
		}
		if batch, size = append(batch, command), size+len(command); size < maxBatch && i < len(changes)-1 {
			continue
		}
		if _, err := to.Send(ctx, batch[0], batch[1:]...); err != nil {
			return err
		}
		batch, size = nil, 0
	}
	return nil
}

// readBack updates what is known of a worker's map, and fails unless it has the changes.
func (m *routeMap) readBack(ctx context.Context, to haproxyapi.Sender, w *workerMap, changes []mapChange) (err error) {
	if len(changes) > maxLookups {
		if w.values, err = readMap(ctx, to, m.path); err != nil {
			return err
		}
	}
	for _, c := range changes {
		if len(changes) <= maxLookups {
			if err := m.lookUp(ctx, to, c.key, w.values); err != nil {
				return err
			}
		}
		if got := w.values[c.key]; got != c.value {
			return fmt.Errorf("map entry %s is %q instead of %q after Runtime API commands", c.key, got, c.value)
		}
	}
	return nil
}

var lookupResult = regexp.MustCompile(`^type=beg, .*\bfound=(?:no|yes, .*\bkey="([^"]*)", value="([^"]*)")`)

// lookUp has HAProxy match a key as it does for a request, and records the result in values.
func (m *routeMap) lookUp(ctx context.Context, to haproxyapi.Sender, key string, values map[string]string) error {
	command := fmt.Sprintf("get map %s %s", m.path, key)
	reply, err := to.Send(ctx, command)
	if err != nil {
		return err
	}
	switch found := lookupResult.FindStringSubmatch(reply); {
	case found == nil:
		return &haproxyapi.ReplyError{Command: command, Reply: reply}
	case found[1] == key:
		values[key] = found[2]
	default:
		delete(values, key)
	}
	return nil
}

// readMap returns a worker's whole map. It leaves out keys that no command can name; only a person can have added them.
func readMap(ctx context.Context, to haproxyapi.Sender, path string) (map[string]string, error) {
	command := "show map " + path
	reply, err := to.Send(ctx, command)
	switch {
	case err != nil:
		return nil, err
	case strings.HasPrefix(reply, "Unknown map identifier"):
		return nil, fmt.Errorf("HAProxy does not use %s: add the route rules to its frontend and reload it, "+
			"see docs/reference/route-rules.md", path)
	case reply != "\n" && (!strings.HasPrefix(reply, "0x") || !strings.HasSuffix(reply, "\n\n")):
		return nil, &haproxyapi.ReplyError{Command: command, Reply: reply}
	}
	values := make(map[string]string, strings.Count(reply, "\n"))
	for row := range strings.Lines(reply) {
		_, entry, _ := strings.Cut(strings.TrimSuffix(row, "\n"), " ")
		key, value, _ := strings.Cut(entry, " ")
		if earlier, twice := values[key]; twice && earlier != value {
			value = "?" // "set map" changes all entries of a key.
		}
		if key != "" && !strings.ContainsFunc(key, notPlain) {
			values[key] = value
		}
	}
	return values, nil
}

// Review returns what the operator's rules and listeners do wrong with the routes.
func (m *routeMap) Review(table route.Table) route.Findings { return m.rules().Review(table) }

// DirectServices returns the backends that the operator's own rules lead to, with [route.AnyService] if there may be others.
func (m *routeMap) DirectServices() map[string]bool {
	if m.rules(); m.hasTemplate { // It may put the hosts of a service into any backend.
		return nil
	}
	return m.direct
}

// rules reads the files once for each worker: a later edit does not apply until the next reload.
func (m *routeMap) rules() *haproxyroutes.Config {
	if m.config == nil {
		c := haproxyconf.Read(m.loading().all())
		m.config, m.direct = haproxyroutes.NewConfig(c.Sections, m.path), haproxyroutes.Targets(c, m.path)
	}
	return m.config
}
