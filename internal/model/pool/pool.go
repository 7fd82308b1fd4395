// Package pool reads the entries of the registry strictly: the value of an entry becomes a [Server], the servers of a
// service become a [Pool].
//
// Nothing of a key or of a value leaves the package as free text. An entry that is not exactly a server is rejected with a
// [Reason], and the others are not affected.
package pool

import (
	"errors"
	"net/netip"
	"slices"
	"sort"
	"strings"
)

// A Pool is the servers of one service, sorted by address, each address once.
type Pool struct {
	// Name is the service's name in the configuration.
	Name    string
	Servers []Server
}

// A Rejection is an entry that did not become a server.
type Rejection struct {
	// Key is the entry's key as the registry gave it. It is for logs, quoted, and for nothing else.
	Key    string
	Reason Reason
}

// Read returns the servers of entries as a pool, and the entries that are no servers. The port is for values that have none;
// 0 rejects these. Host names are rejected.
func Read(name string, entries []Entry, port uint16) (Pool, []Rejection) {
	usable, rejected := Parser{Port: port}.Parse(entries)
	p := Pool{Name: name}
	for _, c := range usable {
		p.Servers = append(p.Servers, c.Server)
	}
	slices.SortFunc(p.Servers, Server.Compare)
	return p, rejected
}

// A Parser reads entries as servers.
type Parser struct {
	// Port is for values that have none.
	Port uint16
	// HostNames allows values that are host names, Resolve finds their addresses.
	HostNames bool
	Resolve   func(host string) (ip netip.Addr, ok bool)
	// Own tells that a balancer, lbsync or the registry listens at an address, so that it is no host's. nil knows of none.
	Own func(netip.AddrPort) bool
	// IsLocal reports whether a server with a Loopback is on this machine. It then gets that address; any other is rejected.
	// nil knows of none.
	IsLocal func(Server) bool
	// Drained returns the state that the host of a key gets, or the machine with the instance id of its value, whatever the value says;
	// empty for none. It is ordered if an operator has decided so. nil knows of none.
	Drained func(key, instanceID string) (state State, ordered bool)
}

// Parse returns the servers of entries, and the entries that are none. What comes out does not depend on the order of the entries, so
// that all balancers choose alike: of two entries with the same address one that is up counts, or else the one with the smaller key.
func (r Parser) Parse(entries []Entry) ([]Member, []Rejection) {
	entries = slices.Clone(entries)
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })

	usable := make([]Member, 0, len(entries))
	var rejected []Rejection
	taken := make(map[netip.AddrPort]int, len(entries)) // the place in usable
	for _, e := range entries {
		s, err := r.parse(e)
		if no, ok := errors.AsType[*RejectError](err); ok {
			rejected = append(rejected, Rejection{Key: e.Key, Reason: no.Reason})
			continue
		}
		member := r.member(e, s)
		at, twice := taken[s.Addr]
		if !twice {
			taken[s.Addr] = len(usable)
			usable = append(usable, member)
			continue
		}
		if first := usable[at].Server; member.Server.State == Up && first.State != Up || first.Ended && !s.Ended {
			usable[at], member = member, usable[at]
		}
		rejected = append(rejected, Rejection{Key: member.Key, Reason: ReasonDuplicate})
	}
	return usable, rejected
}

func (r Parser) parse(e Entry) (s Server, err error) {
	if err := CheckKey(e.Key); err != nil {
		return Server{}, err
	}
	if s, err = ParseValue(e.Value, r.Port); err != nil {
		return Server{}, err
	}
	s.Key = KeyName(e.Key)
	if s.Host != "" {
		if !r.HostNames {
			return Server{}, reject(ReasonHostName)
		}
		ip, ok := r.Resolve(s.Host)
		if !ok || !allowed(ip) {
			return Server{}, reject(ReasonHost)
		}
		s.Addr = netip.AddrPortFrom(ip, s.Addr.Port())
	}
	if s.Loopback.IsValid() && (r.IsLocal == nil || !r.IsLocal(s)) {
		return Server{}, reject(ReasonLoopback)
	}
	if r.Own != nil && (r.Own(s.Addr) || s.Loopback.IsValid() && r.Own(s.ListenAddr())) {
		return Server{}, reject(ReasonOwn)
	}
	s.Addr = s.ListenAddr()
	return s, nil
}

// member applies the host's drain, if it has one.
func (r Parser) member(e Entry, s Server) Member {
	m := Member{Key: e.Key, Server: s, Value: e.Value}
	var drained State
	if r.Drained != nil {
		drained, m.Ordered = r.Drained(e.Key, s.InstanceID)
	}
	switch {
	case drained != "" && s.State != Down:
		m.Server.State = drained
	case drained == "" && s.State == Down:
		m.Check = failedCheck(e.Value)
	}
	return m
}

// Limit keeps at most so many members. Those that are in the pool already stay, however many they are; of the others the first are
// kept. The rest is rejected.
func Limit(members []Member, most int, inPool func(netip.AddrPort) bool) (kept []Member, rejected []Rejection) {
	if len(members) <= most {
		return members, nil
	}
	room := most
	for _, m := range members {
		if inPool(m.Server.Addr) {
			room--
		}
	}
	for _, m := range members {
		switch {
		case inPool(m.Server.Addr):
			kept = append(kept, m)
		case room > 0:
			room--
			kept = append(kept, m)
		default:
			rejected = append(rejected, Rejection{Key: m.Key, Reason: ReasonFull})
		}
	}
	return kept, rejected
}

// HostNames lists the host names among the entries, each once, sorted.
func HostNames(entries []Entry) []string {
	var hosts []string
	for _, e := range entries {
		if s, err := ParseValue(e.Value, 1); err == nil && s.Host != "" {
			hosts = append(hosts, s.Host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// Equal tells whether two pools have the same name and servers.
func (p Pool) Equal(o Pool) bool {
	return p.Name == o.Name && slices.Equal(p.Servers, o.Servers)
}

// CountServers returns how many servers the pools have together.
func CountServers(pools []Pool) (n int) {
	for _, p := range pools {
		n += len(p.Servers)
	}
	return n
}

// Has tells whether a server has the address. The servers must be sorted by address.
func (p Pool) Has(addr netip.AddrPort) bool {
	i := sort.Search(len(p.Servers), func(i int) bool { return p.Servers[i].Addr.Compare(addr) >= 0 }) // It copies no server.
	return i < len(p.Servers) && p.Servers[i].Addr == addr
}

// WithRemote adds the servers of a second site, as backups unless they share the traffic. Of two servers with the same address the
// pool's own one stays.
func (p Pool) WithRemote(remote []Server, share bool) Pool {
	p.Servers = slices.Clone(p.Servers)
	own := p
	for _, s := range remote {
		if !own.Has(s.Addr) {
			s.Backup = s.Backup || !share
			p.Servers = append(p.Servers, s)
		}
	}
	slices.SortFunc(p.Servers, Server.Compare)
	return p
}

// InZone makes servers of other zones backups, if the zone has a server that takes traffic.
func (p Pool) InZone(zone string) Pool {
	own := func(s Server) bool { return s.Zone == zone && s.State == Up && !s.Backup }
	if zone == "" || !slices.ContainsFunc(p.Servers, own) {
		return p
	}
	p.Servers = slices.Clone(p.Servers) // The pool as decided stays as it is.
	for i := range p.Servers {
		p.Servers[i].Backup = p.Servers[i].Backup || p.Servers[i].Zone != zone
	}
	return p
}

// NotIn returns the servers whose address is not among the others. Both lists are sorted by address.
func NotIn(servers, others []Server) []Server {
	var out []Server
	for _, s := range servers {
		for len(others) > 0 && others[0].Compare(s) < 0 {
			others = others[1:]
		}
		if len(others) == 0 || others[0].Addr != s.Addr {
			out = append(out, s)
		}
	}
	return out
}

// An Entry is one key of a prefix with its value, both as the registry has them: nothing about them can be trusted.
type Entry struct {
	// Key is relative to the prefix, without a leading slash.
	Key   string
	Value string
}

// A Member is an entry that names a server.
type Member struct {
	// Key is relative to the service's prefix.
	Key    string
	Server Server
	// Value is that of the entry, if it is known.
	Value string
	// Ordered is true if an operator has decided on the server's state. Otherwise it is the host's own word.
	Ordered bool
	// Check is why the host's health check fails. It is empty unless that is the only reason for the state down. It is never rendered.
	Check string
}
