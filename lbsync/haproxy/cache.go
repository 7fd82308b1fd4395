package haproxy

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
)

// A workerCache has facts about one worker that HAProxy does not report, such as most options of its servers.
type workerCache struct {
	// pid is the worker's process id.
	pid int
	// options are those of its servers, as set by lbsync's commands or by the file that the worker has loaded.
	options map[ref]string
	// refusals are the backends that take no new servers by command, with HAProxy's reason.
	refusals map[string]string
	// weights are what the servers that take traffic were given: an agent may have changed them since.
	weights map[ref]int
	// limits are the connection limits that the servers were given. An agent may have changed these, too.
	limits map[ref]int
	// prechecked are the servers whose copies passed a check before they joined. HAProxy has no result of that for them.
	prechecked map[ref]bool
	// idleSince says since when servers in maintenance were seen without a session, and deleteAfter how long that must last before they
	// are deleted.
	idleSince   map[ref]time.Time
	deleteAfter time.Duration
	// defaults are the default-server options of the files that the worker has loaded before lbsync's.
	defaults defaultServers
	// structure is its loaded file without the servers; nil if that is unknown.
	structure []byte
	// traits are those of its backends.
	traits map[string]traits
	// backends are its servers as they were read last.
	backends map[string]runningServers
	// completed has the latest result of complete for each backend.
	completed map[string]completion
	// reloadWait stays when the worker changes.
	reloadWait reloadWait
}

// A completion is a section, and its servers with all their options.
type completion struct {
	of      *backend
	servers []*serverLine
}

func newWorkerCache(deleteAfter time.Duration) *workerCache {
	return &workerCache{
		options: map[ref]string{}, weights: map[ref]int{}, limits: map[ref]int{}, prechecked: map[ref]bool{}, refusals: map[string]string{},
		idleSince: map[ref]time.Time{}, completed: map[string]completion{}, deleteAfter: deleteAfter,
	}
}

// load begins anew for a new worker. It reads the options from the file in place: the worker has loaded that file, or commands have changed
// its servers accordingly, because lbsync replaces the file only after the commands. If the file has another structure, the options stay
// unknown.
func (c *workerCache) load(worker *runningWorker, want *parsedFile, l loading) {
	wait := c.reloadWait
	*c = *newWorkerCache(c.deleteAfter)
	c.reloadWait = wait
	c.pid, c.defaults = worker.pid, readDefaultServers(l.before())
	text, _ := smallfile.ReadBalancer(l.own) // Without it, the options stay unknown.
	file := parseFile(text)
	if file.generation == worker.generation {
		c.readOptions(file)
	} else if want.generation == worker.generation {
		file = want
	}
	if file.generation == worker.generation {
		c.structure = file.structure
	}
	c.traits = l.readTraits(file.structure)
}

// joined takes the changes that are being made.
func (c *workerCache) joined(changes []change) {
	for _, one := range changes {
		if one.joins != nil {
			c.prechecked[one.ref] = one.result == guard.ResultPassed
		}
	}
}

// update takes the worker's servers. Of a partial worker, it keeps the other backends.
func (c *workerCache) update(worker *runningWorker) {
	if worker.isPartial() {
		maps.Copy(c.backends, worker.backends)
	} else {
		c.backends = worker.backends
	}
	for _, name := range worker.externallyChecked { // The files may have changed since, or be out of lbsync's sight.
		t := c.traits[name]
		t.unsafe = "option external-check"
		c.traits[name] = t
	}
	maps.DeleteFunc(c.prechecked, func(at ref, _ bool) bool { return worker.lacks(at) })
	c.recordIdle(time.Now(), worker)
}

// recordIdle begins the idle time only of servers that were just read.
func (c *workerCache) recordIdle(now time.Time, worker *runningWorker) {
	maps.DeleteFunc(c.idleSince, func(at ref, _ time.Time) bool { return !c.backends[at.backend][at.server].isIdle() })
	for _, servers := range worker.backends {
		for _, s := range servers {
			if s.isIdle() && c.idleSince[s.ref].IsZero() {
				c.idleSince[s.ref] = now
			}
		}
	}
}

func (s *runningServer) isIdle() bool { return s != nil && s.maint && s.sessions == 0 }

// isUnused tells whether no request can come back to a server that is in maintenance.
func (c *workerCache) isUnused(at ref) bool {
	since, idle := c.idleSince[at]
	return idle && time.Since(since) >= c.deleteAfter
}

func (c *workerCache) readOptions(file *parsedFile) {
	for _, b := range file.backends {
		for _, s := range c.complete(b) {
			c.options[ref{b.name, s.name}] = s.options
			c.limits[ref{b.name, s.name}] = s.maxConn
			if s.takesTraffic() {
				c.weights[ref{b.name, s.name}] = s.weight
			}
		}
	}
}

// complete returns a section's servers with the options that default-server lines give them.
func (c *workerCache) complete(b *backend) []*serverLine {
	if done := c.completed[b.name]; done.of == b {
		return done.servers
	}
	defaults := b.defaults
	if b.outer {
		defaults = slices.Concat(c.defaults.of(b.from), defaults)
	}
	if len(defaults) == 0 {
		return b.servers
	}
	servers := make([]*serverLine, len(b.servers))
	for i, s := range b.servers {
		var err error
		if servers[i], err = s.withDefaults(defaults); err != nil {
			c.addRefusal(b.name, "lbsync cannot parse a default-server line")
		}
	}
	c.completed[b.name] = completion{b, servers}
	return servers
}

// takesServers reports whether a backend takes servers by command, as far as is known.
func (c *workerCache) takesServers(backend string) bool {
	return c.refusals[backend] == "" && c.traits[backend].unsafe == ""
}

// addRefusal records that a backend takes no servers by command.
func (c *workerCache) addRefusal(backend, words string) {
	c.refusals[backend] = fmt.Sprintf("backend %s does not support dynamic servers: %s", backend, haproxyapi.Shorten(words))
}

// record records the effect of a change.
func (c *workerCache) record(done change) {
	switch done.kind {
	case kindAdd, kindReplace:
		c.options[done.ref], c.weights[done.ref], c.limits[done.ref] = done.options, done.weight, done.maxConn
	case kindRemove:
		delete(c.weights, done.ref)
	case kindDelete:
		delete(c.options, done.ref)
		delete(c.limits, done.ref)
		delete(c.weights, done.ref)
	case kindEnable, kindUpdate, kindDisable:
		c.weights[done.ref], c.limits[done.ref] = done.weight, done.maxConn
	}
}

// isDynamic reports whether the worker takes new servers without a reload.
func (c *workerCache) isDynamic(want *parsedFile, worker *runningWorker) bool {
	for _, b := range want.backends {
		if c.refusals[b.name] != "" {
			return false
		}
	}
	return want.generation == worker.generation
}
