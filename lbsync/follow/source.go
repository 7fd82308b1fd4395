package follow

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/registry/client"
)

var errNotDirectory = errors.New("not a directory")

// NewRegistrySource returns a Source that asks registry nodes, or etcd servers with the v2 API. It uses one node until
// that fails, and then the next. It ignores opts.Rounds.
func NewRegistrySource(endpoints []string, opts client.Options) (Source, error) {
	opts.Rounds = 1
	c, err := client.New(endpoints, opts)
	if err != nil {
		return nil, fmt.Errorf("registry client: %w", err)
	}
	recent := &deletions{byKey: map[string]deletion{}, recheck: map[string]bool{}}
	return &registrySource{client: c, deletions: recent, watchers: map[string]*client.Watcher{}}, nil
}

// ConfiguredSource returns the registry that a configuration names.
func ConfiguredSource(cfg *config.Config, logger *slog.Logger) (Source, error) {
	conf, err := client.TLSFiles(cfg.TLS).Config()
	if err != nil {
		return nil, fmt.Errorf("registry %w", err)
	}
	return NewRegistrySource(cfg.Endpoints, client.Options{TLS: conf, Token: client.TokenFile(cfg.TokenFile), Logger: logger})
}

type registrySource struct {
	client    *client.Client
	deletions *deletions

	mu       sync.Mutex                 // guards watchers
	watchers map[string]*client.Watcher // by prefix; those that Next has left
}

// List implements [Source].
func (r *registrySource) List(ctx context.Context, prefix string) (Listing, error) {
	found, err := r.listFiles(ctx, prefix)
	if err != nil {
		return Listing{}, err
	}
	return r.correct(prefix, found).Listing, nil
}

// maxHeartbeatTTL is the longest lease in seconds for which a heartbeat is to be expected.
const maxHeartbeatTTL = 600

// hasLease is true also without a TTL left: a node that starts lets no lease run out for a while.
func hasLease(n *client.Node) bool { return !n.Expiration.IsZero() }

func isRestoredLease(n *client.Node) bool {
	return !n.Restored.IsZero() && hasLease(n) && n.TTL <= maxHeartbeatTTL
}

// correct returns a listing of hosts without what the node has missed lately.
func (r *registrySource) correct(prefix string, found fileListing) listing {
	dir := strings.TrimSuffix(prefix, "/")
	l := listing{Index: found.index, restored: map[string]bool{}}
	for _, n := range r.deletions.filter(dir, found) {
		key := strings.TrimPrefix(n.Key, dir+"/")
		l.Entries = append(l.Entries, pool.Entry{Key: key, Value: n.Value})
		if isRestoredLease(n) {
			l.restored[key] = true
		}
	}
	if len(l.restored) > 0 || r.deletions.needsRecheck(prefix) {
		l.recheck = deletionRecheck
	}
	return l
}

// A fileListing has the files below a prefix, at all levels.
type fileListing struct {
	files           []*client.Node
	index, outdated uint64 // as in [client.Response]
}

func (l fileListing) keys() map[string]bool {
	keys := make(map[string]bool, len(l.files))
	for _, n := range l.files {
		keys[n.Key] = true
	}
	return keys
}

func (r *registrySource) listFiles(ctx context.Context, prefix string) (fileListing, error) {
	resp, err := r.client.Get(ctx, prefix, client.GetOptions{Recursive: true, Versions: true})
	if e, refused := errors.AsType[*client.Error](err); refused && client.IsNotFound(err) {
		return fileListing{index: e.Index, outdated: e.Outdated}, nil
	}
	if err != nil {
		return fileListing{}, fmt.Errorf("list %s: %w", prefix, err)
	}
	if resp.Node == nil || !resp.Node.Dir {
		return fileListing{}, fmt.Errorf("list %s: %w", prefix, errNotDirectory)
	}
	return fileListing{appendFiles(nil, resp.Node), resp.Index, resp.Outdated}, nil
}

func appendFiles(files []*client.Node, dir *client.Node) []*client.Node {
	for _, n := range dir.Nodes {
		switch {
		case n == nil:
		case n.Dir:
			files = appendFiles(files, n)
		default:
			files = append(files, n)
		}
	}
	return files
}

// Next uses the watcher of the last call if index is where that one has stopped. The watcher asks the same node, to
// which the index belongs.
func (r *registrySource) Next(ctx context.Context, prefix string, index uint64) (Change, error) {
	if r.deletions.needsRecheck(prefix) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, deletionRecheck, ErrLostPlace)
		defer cancel()
	}
	w := r.takeWatcher(prefix, index)
	e, err := nextEvent(ctx, w, prefix)
	if err != nil && errors.Is(context.Cause(ctx), ErrLostPlace) || errors.Is(err, ErrLostPlace) {
		return Change{}, ErrLostPlace
	}
	if err != nil {
		return Change{}, err
	}
	r.putBack(prefix, w)
	return r.admit(e), nil
}

// admit records an event, and returns what it changes.
func (r *registrySource) admit(e event) Change {
	counts := r.deletions.see(e.response)
	switch {
	case !counts:
		e.Kind = ChangeNone
	case e.Kind == ChangeSet && isRestoredLease(e.response.Node): // Only a listing can hold it back.
		e.Kind = ChangeOther
	}
	return e.Change
}

// takeWatcher returns one that nobody else uses until it is put back: several callers may follow one prefix.
func (r *registrySource) takeWatcher(prefix string, index uint64) *client.Watcher {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.watchers[prefix]
	if w == nil || w.After() != index {
		return r.client.Watch(prefix, client.WatchOptions{AfterIndex: index, Recursive: true, Versions: true})
	}
	delete(r.watchers, prefix)
	return w
}

func (r *registrySource) putBack(prefix string, w *client.Watcher) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchers[prefix] = w
}

// errOtherNode is a place that is lost because another node has answered. That one may have the same changes, under its own indexes.
var errOtherNode = fmt.Errorf("another node has answered: %w", ErrLostPlace)

// A clearedError is a place that is lost because the node's history does not have it, as after a crash.
type clearedError struct {
	first uint64 // the oldest index that a watch may ask for; 0 for unknown
}

func (clearedError) Error() string { return ErrLostPlace.Error() }
func (clearedError) Unwrap() error { return ErrLostPlace }

// clearedErrorOf reads the cause that both etcd and a node give.
func clearedErrorOf(refusal *client.Error) clearedError {
	var e clearedError
	_, _ = fmt.Sscanf(refusal.Cause, "the requested history has been cleared [%d/", &e.first) // Otherwise it is unknown.
	return e
}

// nextEvent waits for the next change of a watcher. It fails as [Source].Next does.
func nextEvent(ctx context.Context, w *client.Watcher, prefix string) (event, error) {
	resp, err := w.Next(ctx)
	switch {
	case err == nil:
		return event{ChangeOf(resp, prefix), resp}, nil
	case ctx.Err() != nil:
		return event{}, ctx.Err()
	case client.IsLostPlace(err):
		refusal, isRefusal := errors.AsType[*client.Error](err)
		if isRefusal && !isSameNode(refusal.Index, w.After()) {
			return event{}, errOtherNode
		}
		if isRefusal {
			return event{}, clearedErrorOf(refusal)
		}
		return event{}, ErrLostPlace
	}
	return event{}, fmt.Errorf("watch %s: %w", prefix, err)
}

// ChangeOf returns what an event of the v2 API changes below a prefix.
func ChangeOf(resp *client.Response, prefix string) Change {
	c := Change{
		Index: resp.Node.ModifiedIndex, Dir: resp.Node.Dir || resp.PrevNode != nil && resp.PrevNode.Dir,
		Key:   strings.TrimPrefix(strings.TrimPrefix(resp.Node.Key, strings.TrimSuffix(prefix, "/")), "/"),
		Value: resp.Node.Value,
	}
	switch resp.Action {
	case client.ActionDelete, client.ActionCompareAndDelete:
		c.Kind = ChangeDeleted
	case client.ActionExpire:
		c.Kind = ChangeExpired
	case client.ActionSet, client.ActionCreate, client.ActionUpdate, client.ActionCompareAndSwap:
		c.Kind = ChangeSet
	}
	switch {
	case c.Kind != ChangeSet || !resp.Node.Dir && c.Key != "":
	case resp.Node.Dir && (resp.PrevNode == nil || resp.PrevNode.Dir):
		c.Kind = ChangeNone // Only the lease of the directory has changed.
	default:
		c.Kind = ChangeOther
	}
	return c
}

// Put sets a key with a lease.
func (r *registrySource) Put(ctx context.Context, key, value string, ttl time.Duration) error {
	_, err := r.client.Set(ctx, key, value, client.SetOptions{TTL: ttl, NoValueOnSuccess: true})
	if err != nil {
		return fmt.Errorf("set %s: %w", key, err)
	}
	return nil
}

// Renew implements [Renewer].
func (r *registrySource) Renew(ctx context.Context, values map[string]string, ttl time.Duration) (others []string, err error) {
	return r.client.Renew(ctx, values, ttl)
}

// A Listing has all entries below a prefix at one moment.
type Listing struct {
	Entries []pool.Entry
	// Index is that moment, to wait for changes after it.
	Index uint64
}

// A Change is one event below a prefix.
type Change struct {
	Kind ChangeKind
	// Entry is the entry as it is now; its Key is what has changed, empty for the prefix itself. Value is that of a set.
	pool.Entry
	// Dir tells that the key is, or was, a directory.
	Dir bool
	// Index is the change's place in the registry's order.
	Index uint64
}

// ChangeKind says what happened to an entry.
type ChangeKind int

const (
	// ChangeOther is a change after which the prefix has to be listed again.
	ChangeOther ChangeKind = iota
	// ChangeNone changes no entry, such as a new lease of a directory.
	ChangeNone
	// ChangeSet is an entry that is new or has changed.
	ChangeSet
	// ChangeDeleted is an entry, or a directory with all below, that was removed on purpose.
	ChangeDeleted
	// ChangeExpired is an entry, or a directory with all below, whose lease has run out.
	ChangeExpired
)

// ErrLostPlace is what [Source].Next returns when changes may have been missed: list again.
var ErrLostPlace = errors.New("changes may have been missed")

// A Source is the registry as a Syncer uses it. It is safe for concurrent use, tries its endpoints in turn, and limits
// the time of List.
type Source interface {
	// List returns all entries below prefix. A prefix that does not exist is an empty listing. Anything else is an
	// error: an empty listing without an error means that the registry has no entries there.
	List(ctx context.Context, prefix string) (Listing, error)
	// Next blocks until something below prefix has changed after index, and returns the first such change. It returns
	// [ErrLostPlace] if changes may have been missed, and any other error if the registry does not answer or ctx ends.
	Next(ctx context.Context, prefix string, index uint64) (Change, error)
	// Put sets an entry with a lease. A Syncer writes its reports with it. The key is absolute.
	Put(ctx context.Context, key, value string, ttl time.Duration) error
}

// A Renewer is a [Source] that renews many entries with one request, as [client.Client.Renew] does.
type Renewer interface {
	Renew(ctx context.Context, values map[string]string, ttl time.Duration) (others []string, err error)
}
