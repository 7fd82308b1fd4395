package snapshot

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/registry/client"
)

// A Source is a registry, and the place in it where load balancers report.
type Source struct {
	Client *client.Client
	// Store is read in place of Client if it is not nil.
	Store *Store
	// Reports is the directory of the reports, as in lbsync.yaml. Elsewhere are further ones; only a node can find them.
	Reports   string
	Elsewhere []string
	// At is the time to read the state of; zero is now.
	At time.Time
	// OnlyFollowed has [Source.Read] leave out the services without a load balancer, so that its cost does not depend on other keys.
	OnlyFollowed bool
	// WithHTTPS has [Source.Read] include the certificates for visitors, which may be megabytes.
	WithHTTPS bool
	// FullNames has messages say "/services/web/vm4" and "vm6 pools.cfg", as programs expect, and not "web/vm4" and "vm6".
	FullNames bool
}

// Now returns the cluster's time. Read something first.
func (s Source) Now() time.Time {
	if s.Client == nil {
		return time.Now()
	}
	return s.Client.Now()
}

// Roots returns all directories of reports.
func (s Source) Roots() []string {
	return append([]string{path.Clean("/" + s.Reports)}, s.Elsewhere...)
}

// A File is a key with its value.
type File struct {
	Key string
	hoststate.Entry
	// Index is that of its latest change.
	Index uint64
}

func isSame(a, b File) bool { return a.Key == b.Key && a.Value == b.Value }

// A listing is the answer to one read.
type listing struct {
	files         []File // sorted; the key itself if it is no directory
	exists, isDir bool
	denied        []string // what is left out because the caller may not read it
	index         uint64   // from which a watch can continue
}

// ErrIsDir means that a key which should have a value is a directory.
var ErrIsDir = errors.New("is a directory")

// Get returns a key with its value, and whether it exists.
func (s Source) Get(ctx context.Context, key string) (f File, exists bool, err error) {
	l, err := s.read(ctx, key, false)
	switch {
	case l.isDir:
		return f, false, fmt.Errorf("%s: %w", key, ErrIsDir)
	case !l.exists:
		return f, false, err
	}
	return l.files[0], true, nil
}

// Value returns the value of a key, or the empty string if it is missing, and an index from which a watch sees all later changes.
func (s Source) Value(ctx context.Context, key string) (value string, index uint64, err error) {
	l, err := s.read(ctx, key, false)
	if l.exists && !l.isDir {
		value = l.files[0].Value
	}
	return value, l.index, err
}

// List returns the files below a directory at all levels, sorted, as far as the caller may read them.
func (s Source) List(ctx context.Context, dir string) ([]File, error) {
	l, err := s.tree(ctx, dir)
	return l.files, err
}

// Index returns one from which a watch sees all later changes. The caller must be allowed to read the key.
func (s Source) Index(ctx context.Context, key string) (uint64, error) {
	l, err := s.read(ctx, key, false)
	return l.index, err
}

// tree reads a directory at all levels. A node may refuse that for a secret below it; then each subdirectory is read by itself.
func (s Source) tree(ctx context.Context, dir string) (listing, error) {
	l, err := s.read(ctx, dir, true)
	if !l.isDir {
		l.files = nil
	}
	if !IsDenied(err) {
		return l, err
	}
	resp, err := s.Client.Get(ctx, dir, client.GetOptions{Sorted: true, At: s.At})
	if err != nil {
		return l, err
	}
	l = listing{exists: true, isDir: true, index: resp.Index}
	for _, child := range resp.Node.Nodes {
		if !child.Dir {
			l.add(child)
			continue
		}
		below, err := s.treeIfAllowed(ctx, child.Key)
		if err != nil {
			return l, err
		}
		l.files, l.denied = append(l.files, below.files...), append(l.denied, below.denied...)
	}
	return l, nil
}

// treeIfAllowed is [Source.tree] for which a refusal is no error.
func (s Source) treeIfAllowed(ctx context.Context, dir string) (listing, error) {
	l, err := s.tree(ctx, dir)
	if IsDenied(err) {
		return listing{denied: []string{dir}}, nil
	}
	return l, err
}

// read makes one request. A key that does not exist is no error.
func (s Source) read(ctx context.Context, key string, recursive bool) (listing, error) {
	if s.Store != nil {
		return s.Store.read(key, recursive), nil
	}
	resp, err := s.Client.Get(ctx, key, client.GetOptions{Recursive: recursive, Sorted: true, At: s.At})
	switch refusal, isRefusal := errors.AsType[*client.Error](err); {
	case isRefusal && (client.IsNotFound(err) || client.IsNotDir(err)):
		return listing{index: refusal.Index}, nil
	case err != nil:
		return listing{}, err
	case resp.Node == nil:
		return listing{}, fmt.Errorf("%s: invalid response from the node", key)
	}
	l := listing{exists: true, isDir: resp.Node.Dir, denied: resp.Omitted, index: resp.Index}
	l.add(resp.Node)
	return l, nil
}

func (l *listing) add(n *client.Node) {
	if !n.Dir {
		l.files = append(l.files, File{n.Key, hoststate.Entry{Value: n.Value, Left: time.Duration(n.TTL) * time.Second}, n.ModifiedIndex})
	}
	for _, child := range n.Nodes {
		l.add(child)
	}
}

// IsDenied reports whether the access rules have refused a request.
func IsDenied(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Code == client.CodeUnauthorized
}

// Above returns the directories above some absolute keys, each key's nearest first. Each may be the prefix of a service.
func Above(keys ...string) (dirs []string) {
	for _, key := range keys {
		for dir := path.Dir(key); len(dir) > 1 && !slices.Contains(dirs, dir); dir = path.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// IsAtOrBelow reports whether a key is a directory, or below it.
func IsAtOrBelow(key, dir string) bool {
	rest, ok := strings.CutPrefix(key, strings.TrimSuffix(dir, "/"))
	return ok && (rest == "" || rest[0] == '/')
}

func isInAny(key string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return IsAtOrBelow(key, dir) })
}
