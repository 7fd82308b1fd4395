package haproxy

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
)

// View is the data for a template. Its texts need no quotes: they are addresses, numbers, or words of a few safe
// characters.
type View struct {
	// Generation names the structure of the file, which is everything except the lines of servers. It has 16
	// hexadecimal digits and changes with the structure and the template. A file with
	//
	//	set-var proc.rollcall_gen str({{.Generation}})
	//
	// in its global section lets lbsync see what HAProxy has loaded. Without this line, every change needs a reload.
	Generation string
	// File is the name of the file, without its directory.
	File string
	// Bind is where to listen, such as ":80"; empty when the configuration has none.
	Bind string
	// RunAs is the user and group to change to, or empty.
	RunAs string
	// RuntimeSocket is the path of the stats socket to declare, or empty.
	RuntimeSocket string
	// Pools are in the order of the target's services, never none. A pool may have no servers yet.
	Pools []Pool
}

// Pool is one service.
type Pool struct {
	Name string
	// From is the name of the backend's defaults section, or empty.
	From string
	// Lines are the backend's lines for the options that lbsync.yaml gives the service.
	Lines []string
	// Options are what the lines of servers end with: checks, and TLS if lbsync.yaml asks for it.
	Options string
	Servers []*Server
}

// Server is one server.
type Server struct {
	// Line is the server's line as in the built-in template, without the word server and the health check. This takes a tenth
	// of the time that a template needs.
	Line    string
	Name    string // s_10.0.1.1_8080
	ID      int    // 1 to 32767, unique in the pool; the lines of servers need it
	Address string // 10.0.1.1:8080 or [2001:db8::1]:8080
	IP      string
	Port    int
	Weight  int    // 0 to 256; 0 drains
	State   string // up, drain or down
	Down    bool   // State is down
	Backup  bool
	Zone    string
	// MaxConn is how many connections the server takes at a time; 0 is no limit.
	MaxConn int
	// SlowStart is how long a server that comes up gets fewer requests, in seconds; 0 is off. HAProxy does that only
	// for servers with checks.
	SlowStart int
	// Key is the last part of the entry's key, such as fe1; empty if it has unusual characters, and for fallback servers.
	Key string
	// Tags are those of the entry's value. A tag that is missing is empty.
	Tags map[string]string

	source pool.Server // what all of it is made of, but for the id
}

// Service returns the pool with a name.
func (v View) Service(name string) (Pool, error) {
	i := slices.IndexFunc(v.Pools, func(p Pool) bool { return p.Name == name })
	if i < 0 {
		return Pool{}, fmt.Errorf("%q is not among the services of this file", name)
	}
	return v.Pools[i], nil
}

// newPool returns the view of a pool. Previous are the servers of its latest one; those that are still the same are used again.
func newPool(p pool.Pool, previous []*Server, running runningServers) Pool {
	out := Pool{Name: p.Name, Servers: make([]*Server, len(p.Servers))}
	ids := idAssigner{running: running}
	for i, s := range p.Servers {
		for len(previous) > 0 && previous[0].source.Compare(s) < 0 {
			previous = previous[1:]
		}
		var one *Server
		if len(previous) > 0 && previous[0].source == s {
			one = previous[0]
		} else {
			one = newServer(s)
		}
		if id := ids.assign(one.Name, s.Addr); one.ID != id {
			one = one.withID(id)
		}
		out.Servers[i] = one
	}
	return out
}

// isViewOf reports whether [newPool] would return the same servers.
func (v *Pool) isViewOf(p pool.Pool, running runningServers) bool {
	if len(v.Servers) != len(p.Servers) {
		return false
	}
	ids := idAssigner{running: running}
	for i, s := range v.Servers {
		if s.source != p.Servers[i] || s.ID != ids.assign(s.Name, s.source.Addr) {
			return false
		}
	}
	return true
}

// newServer returns the view of a server, without its id.
func newServer(s pool.Server) *Server {
	return &Server{
		Name: s.Name(), Address: s.Addr.String(), IP: s.Addr.Addr().String(), Port: int(s.Addr.Port()),
		Weight: weight(s), State: string(s.State), Down: s.State == pool.Down, Backup: s.Backup, Zone: s.Zone,
		MaxConn: s.MaxConn, SlowStart: int(s.SlowStart / time.Second), Key: s.Key, Tags: s.Tags.Map(),
		source: s,
	}
}

func (s Server) withID(id int) *Server {
	s.ID = id
	s.Line = s.line()
	return &s
}

func weight(s pool.Server) int {
	if s.State == pool.Drain {
		return 0
	}
	return s.Weight
}

// maxID is the highest server id that lbsync assigns. Hash balancing and several tools expect no higher ones.
const maxID = 32767

// An idAssigner gives ids to the servers of a pool. A running server keeps its id, because HAProxy cannot change it,
// also while it is being removed. The id of any other server is a hash of its address, so that it does not depend on
// the rest of the pool. If the id is taken, the server gets the next free one.
type idAssigner struct {
	running runningServers
	taken   map[int]bool // nil until it is needed
}

func (a *idAssigner) assign(name string, addr netip.AddrPort) int {
	if r := a.running[name]; r != nil {
		return r.id
	}
	if a.taken == nil {
		a.taken = a.running.ids()
	}
	id := freeID(addr, a.taken)
	a.taken[id] = true
	return id
}

// freeID returns the hash of the address, or the next free id if that one is taken.
func freeID(addr netip.AddrPort, taken map[int]bool) int {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(addr.String())) // A hash never fails.
	id := int(hash.Sum32()%maxID) + 1
	for taken[id] && len(taken) < maxID {
		id = id%maxID + 1
	}
	return id
}
