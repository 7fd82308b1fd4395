package snapshot

import (
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

// A Store is a node's own. It keeps the reports, routes, settings and certificates that it has decoded: they are large and seldom change.
// It is not safe for concurrent use.
type Store struct {
	store  *registry.Store
	secret []string

	decoded, previous map[string]hoststate.Balancer // by the texts of their reports
	routes            *Routes
	routeFiles        []File
	secretServices    []string
	settings          decodedSettings
	https             decodedHTTPS
}

// NewStore returns a store that hides some directories, and all that is said about them elsewhere.
func NewStore(store *registry.Store, secret []registry.Key) *Store {
	s := &Store{store: store}
	for _, dir := range secret {
		s.secret = append(s.secret, string(dir))
	}
	return s
}

// hides reports whether a key, or the key that a drain mark is about, is secret. A nil store hides nothing.
func (s *Store) hides(key string) bool {
	return s != nil && (isInAny(key, s.secret) || IsAtOrBelow(key, dirs.Drains) && isInAny(key[len(dirs.Drains):], s.secret))
}

func (s *Store) read(key string, recursive bool) (l listing) {
	found, err := s.store.Get(registry.Key(key), registry.GetOptions{Recursive: recursive, Uncounted: true})
	if err != nil || s.hides(key) {
		return l
	}
	l.exists, l.isDir = true, found.IsDir()
	l.files = s.appendFiles(make([]File, 0, countFiles(found.Listing)), found.Listing, time.Now())
	return l
}

func countFiles(l registry.Listing) int {
	n := len(l.Entries)
	for _, e := range l.Entries {
		n += countFiles(e)
	}
	return n
}

func (s *Store) appendFiles(files []File, l registry.Listing, now time.Time) []File {
	switch {
	case s.hides(string(l.Key)):
	case l.IsDir():
		for _, e := range l.Entries {
			files = s.appendFiles(files, e, now)
		}
	default:
		entry := hoststate.Entry{Value: l.Value, Since: l.Since()}
		if l.HasLease() {
			entry.TTL = l.TTL()
			entry.Left = time.Duration(max(l.TTLSeconds(now), 1)) * time.Second // It may be overdue, but 0 means no TTL.
		}
		files = append(files, File{string(l.Key), entry, l.ModifiedIndex})
	}
	return files
}

// decode returns the load balancer of a report.
func (s *Store) decode(text string) (hoststate.Balancer, error) {
	if s == nil {
		r, err := reports.Parse(text)
		return hoststate.NewBalancer(r), err
	}
	b, known := s.previous[text]
	if !known {
		r, err := reports.Parse(text)
		if err != nil {
			return b, err
		}
		b = hoststate.NewBalancer(r)
	}
	s.decoded[text] = b
	return b, nil
}

// beginReports forgets the reports that the previous read did not have.
func (s *Store) beginReports() {
	if s != nil {
		s.previous, s.decoded = s.decoded, make(map[string]hoststate.Balancer, len(s.decoded))
	}
}

// ReportDirs returns the directories besides one in which load balancers have enrolled. It looks at every key.
func ReportDirs(store *registry.Store, besides string) (dirs []string) {
	for e := range store.Snapshot().Entries() {
		root, isMember := strings.CutSuffix(path.Dir(string(e.Key)), reports.MemberDir(""))
		if isMember && root != besides && root != "" && !slices.Contains(dirs, root) {
			if _, err := reports.ParseMember(e.Value); err == nil {
				dirs = append(dirs, root)
			}
		}
	}
	return dirs
}
