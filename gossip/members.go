package gossip

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Status is the state of a member.
type Status uint8

// The statuses of a member. A suspect counts as alive: this node's latest probe of it failed, and
// nothing has arrived from it since. memberlist does not report what other nodes suspect.
const (
	Alive Status = iota
	Suspect
	Dead
	Left
)

var statusNames = [...]string{"alive", "suspect", "dead", "left"}

// Statuses returns all statuses.
func Statuses() []Status { return []Status{Alive, Suspect, Dead, Left} }

// String returns the status in lower case.
func (s Status) String() string {
	if int(s) < len(statusNames) {
		return statusNames[s]
	}
	return "unknown"
}

// isLive reports whether the member counts as alive.
func (s Status) isLive() bool { return s == Alive || s == Suspect }

// Member is a node of the cluster as seen by this one.
type Member struct {
	Name       string
	Addr       string // HOST:PORT
	Author     uint64 // id of its present or last boot
	Tag        uint8
	ClientURLs []string
	Self       bool
	Status     Status
	Since      time.Time // of the status, as this node sees it
}

// A member that left is listed for showLeft, and one that died for showDead, because it may come back. At
// most maxGone are listed, those that died before those that left.
const (
	showLeft = 5 * time.Minute
	showDead = 7 * 24 * time.Hour
	maxGone  = 64
)

// nodeEvent is what a callback of memberlist has reported about a node.
type nodeEvent struct {
	name string
	ip   net.IP
	port uint16
	meta meta
	gone bool
}

// entry is a row of the table.
type entry struct {
	Member
	ip      net.IP
	port    uint16
	leaving bool
	// numbered: the member reads numbered messages.
	numbered  bool
	relays    bool   // it reads frameRelay
	clusterID uint64 // 0 if it shows none
}

// table holds the members by name.
type table struct {
	self string

	mu   sync.Mutex // held for the time of one operation on memory
	rows map[string]*entry
}

func newTable(self string) *table {
	return &table{self: self, rows: make(map[string]*entry)}
}

// load adds the members of the former run, which are dead until they are heard of.
func (t *table) load(members []Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range members {
		if host, port, err := splitAddr(m.Addr); err == nil && m.Name != t.self {
			m.Status = Dead
			t.rows[m.Name] = &entry{Member: m, ip: net.ParseIP(host), port: uint16(port)}
		}
	}
}

// update applies an event. It returns copies of the row before and after it.
func (t *table) update(s nodeEvent, now time.Time) (before, after entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.rows[s.name]; old != nil {
		before = *old
	}
	after = entry{
		Name: s.name, Addr: joinAddr(s.ip.String(), int(s.port)), Author: s.meta.author,
		Tag: s.meta.tag, ClientURLs: s.meta.urls, Self: s.name == t.self, Since: now,
		ip: s.ip, port: s.port, leaving: s.meta.leaving,
		numbered: s.meta.numbered, relays: s.meta.relays, clusterID: s.meta.clusterID,
	}
	switch {
	case s.gone && after.leaving:
		after.Status = Left
	case s.gone:
		after.Status = Dead
	}
	if before.Status == after.Status && before.Name != "" {
		after.Since = before.Since
	}
	t.rows[s.name] = &after
	t.dropReplacedLocked(after.Addr)
	return before, after
}

// dropReplacedLocked removes members that are gone when there is a live one at their address: a node has
// started again with another name.
func (t *table) dropReplacedLocked(addr string) {
	var gone []string
	live := false
	for name, row := range t.rows {
		switch {
		case row.Addr != addr:
		case row.Status.isLive():
			live = true
		default:
			gone = append(gone, name)
		}
	}
	for _, name := range gone {
		if live {
			delete(t.rows, name)
		}
	}
}

// forget removes a member that is gone, and returns its address.
func (t *table) forget(name string) (addr string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	row := t.rows[name]
	if row == nil || row.Status.isLive() {
		return "", false
	}
	delete(t.rows, name)
	return row.Addr, true
}

// suspect sets whether a live member is suspected. It reports whether that has changed.
func (t *table) suspect(name string, status Status, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	row := t.rows[name]
	if row == nil || row.Self || !row.Status.isLive() || row.Status == status {
		return false
	}
	row.Status, row.Since = status, now
	return true
}

// prune drops members that have been gone for long, and the oldest if there are too many. It
// reports whether it dropped any.
func (t *table) prune(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	var gone []*entry
	for _, row := range t.rows {
		if !row.Status.isLive() {
			gone = append(gone, row)
		}
	}
	slices.SortFunc(gone, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.Status, b.Status), b.Since.Compare(a.Since))
	})
	pruned := false
	for i, row := range gone {
		show := showDead
		if row.Status == Left {
			show = showLeft
		}
		if i >= maxGone || now.Sub(row.Since) > show {
			delete(t.rows, row.Name)
			pruned = true
		}
	}
	return pruned
}

// list returns copies of all members, sorted by name.
func (t *table) list() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	members := make([]Member, 0, len(t.rows))
	for _, row := range t.rows {
		m := row.Member
		m.ClientURLs = slices.Clone(m.ClientURLs)
		members = append(members, m)
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return members
}

// live returns copies of the rows of live members, own included, sorted by name.
func (t *table) live() []entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	rows := make([]entry, 0, len(t.rows))
	for _, row := range t.rows {
		if row.Status.isLive() {
			rows = append(rows, *row)
		}
	}
	slices.SortFunc(rows, func(a, b entry) int { return cmp.Compare(a.Name, b.Name) })
	return rows
}

// hasIP reports whether a member has this IP.
func (t *table) hasIP(ip netip.Addr) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, row := range t.rows {
		if own, _ := netip.AddrFromSlice(row.ip); own.Unmap() == ip && ip.IsValid() {
			return true
		}
	}
	return false
}

// count returns the number of members of each status.
func (t *table) count() map[Status]int {
	counts := make(map[Status]int)
	for _, s := range Statuses() {
		counts[s] = 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, row := range t.rows {
		counts[row.Status]++
	}
	return counts
}
