package lbsyncd

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

// maxIgnored is how many ignored directories the status has, and how many the log names until lbsync restarts.
const maxIgnored = 100

// ignored are the directories below prefixes such as /services/* that no service has, or that a target leaves out.
//
// Other names than those of [pool.IsServiceName] are not safe to serve unasked. nginx takes Billing and billing for one upstream, an
// upstream shop.example captures "proxy_pass http://shop.example", and 3d-view would sort first and become HAProxy's default backend.
type ignored struct {
	log *slog.Logger

	mu       sync.Mutex // guards what follows
	services map[string]config.Service
	covered  map[string]bool   // the prefixes of the services, and all directories above them
	clashes  map[string]string // by directory: the section of a load balancer that has its name
	found    map[string]ignoredDirectory
	logged   map[string]bool
}

type ignoredDirectory struct {
	prefix, reason string
	// entry is the key of one entry below the prefix. As long as that exists, the directory is not empty.
	entry string
}

// use sets the configuration, which is expanded, and its targets. It forgets what was found, since the next listings may judge it otherwise.
func (g *ignored) use(cfg *config.Config, targets []lbsync.Target) {
	clashes := map[string]string{}
	for _, t := range targets {
		maps.Copy(clashes, t.Clashes)
	}
	g.update(cfg, clashes)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.found = map[string]ignoredDirectory{}
}

// update sets the services, and the clashes by their names. It returns the directories whose clashes are new.
func (g *ignored) update(cfg *config.Config, clashes map[string]string) (dirs []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.services, g.covered = cfg.Services, map[string]bool{}
	for _, s := range cfg.Services {
		for dir := path.Clean(s.Prefix); len(dir) > 1; dir = path.Dir(dir) {
			g.covered[dir] = true
		}
	}
	previous := g.clashes
	g.clashes = map[string]string{}
	for name, section := range clashes {
		if s := cfg.Services[name]; s.Pattern != "" || s.Covered {
			if g.clashes[s.Prefix] = section; previous[s.Prefix] == "" {
				dirs = append(dirs, s.Prefix)
			}
		}
	}
	return dirs
}

// see records and logs which entries are ignored. A whole listing replaces what is known of the prefix. Only then
// does hasRoom count, which reports whether a name is within the limit of services.
func (g *ignored) see(prefix string, entries []pool.Entry, whole bool, hasRoom func(name string) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if whole {
		maps.DeleteFunc(g.found, func(_ string, d ignoredDirectory) bool { return d.prefix == prefix })
	}
	for _, e := range entries {
		name, _, isBelow := strings.Cut(e.Key, "/")
		dir := prefix + "/" + name
		reason := g.reasonLocked(dir, name, isBelow)
		if reason == "" && whole && !g.covered[dir] && !hasRoom(name) {
			reason = fmt.Sprintf("service limit reached (%d per prefix); remove directories or add a prefix", maxDirectories)
		}
		if reason == "" {
			continue
		}
		if len(g.found) < maxIgnored {
			g.found[dir] = ignoredDirectory{prefix, reason, e.Key}
		}
		g.logLocked(dir, reason)
	}
}

func (g *ignored) reasonLocked(dir, name string, isDirectory bool) string {
	const advice = "rename it, or add a service with this prefix to lbsync.yaml"
	other, taken := g.services[name]
	switch {
	case isDirectory && g.clashes[dir] != "":
		return g.clashes[dir] + " already has this name; rename the directory, or rename that section and reload lbsync"
	case g.covered[dir]:
		return ""
	case !isDirectory:
		return "this is an entry, not a directory; register hosts one level deeper, as SERVICE/HOST"
	case !pool.IsServiceName(name):
		return "invalid service name (" + config.ServiceNameRule + "); " + advice
	case taken:
		return "the service with the prefix " + other.Prefix + " already has this name; " + advice
	}
	return ""
}

func (g *ignored) logLocked(dir, reason string) {
	if g.logged[dir] || len(g.logged) > maxIgnored {
		return
	}
	if g.logged == nil {
		g.logged = map[string]bool{}
	}
	if g.logged[dir] = true; len(g.logged) > maxIgnored {
		g.log.Warn("too many ignored directories to log; see \"registry lbsync status\"", "named", maxIgnored)
		return
	}
	g.log.Warn("directory ignored", "path", text.Shorten(dir), "reason", reason)
}

// lastEntries returns one entry of each directory that has any, with the directory's name in its key.
func lastEntries(ctx context.Context, source follow.Source, dirs ...string) (left []pool.Entry) {
	for _, dir := range dirs {
		listing, err := source.List(ctx, dir)
		if err == nil && len(listing.Entries) > 0 { // After a failure, the next heartbeat or listing finds it again.
			left = append(left, pool.Entry{Key: path.Base(dir) + "/" + listing.Entries[len(listing.Entries)-1].Key})
		}
	}
	return left
}

// forget drops and returns the directories that the removal of a key may have emptied: their known entry is that key or lies below it.
func (g *ignored) forget(prefix, key string) (dirs []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for dir, d := range g.found {
		if d.prefix == prefix && (key == "" || strings.HasPrefix(d.entry+"/", key+"/")) {
			delete(g.found, dir)
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// status returns the directories, sorted by path.
func (g *ignored) status() (all []lbsync.IgnoredStatus) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, dir := range slices.Sorted(maps.Keys(g.found)) {
		all = append(all, lbsync.IgnoredStatus{Path: text.Shorten(dir), Reason: g.found[dir].reason})
	}
	return all
}
