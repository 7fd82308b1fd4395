package reports

import (
	"cmp"
	"errors"
	"net/netip"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
)

// A Host is one host of a Report. In JSON it is one string, KEY ADDRESS STATE SESSIONS HASH.
type Host struct {
	// Key is below the service's prefix; [Unknown] when it is not known any more.
	Key  string
	Addr netip.AddrPort
	// State is "up", "drain", "down" or "leaving". A host may have a second line, whose State is an [UnwantedTraffic].
	State string
	// Sessions counts the open requests of a host that gets no new ones; 0 for a host that is up.
	Sessions int
	// Hash is [ValueHash] of the entry's value that is served, or [Unknown].
	Hash string
}

// Leaving is the state of a host that gets no new requests and finishes those that it has.
const Leaving = "leaving"

// MarshalText writes the one-line form.
func (h Host) MarshalText() ([]byte, error) {
	b := append(make([]byte, 0, 128), h.Key...)
	b = h.Addr.AppendTo(append(b, ' '))
	b = append(append(b, ' '), h.State...)
	b = strconv.AppendInt(append(b, ' '), int64(h.Sessions), 10)
	return append(append(b, ' '), h.Hash...), nil
}

var errHost = errors.New("invalid host line in report")

// UnmarshalText reads the one-line form.
func (h *Host) UnmarshalText(text []byte) error {
	fields := strings.Fields(string(text))
	if len(fields) != 5 {
		return errHost
	}
	addr, err := netip.ParseAddrPort(fields[1])
	if err != nil {
		return errHost
	}
	sessions, err := strconv.Atoi(fields[3])
	if err != nil || sessions < 0 {
		return errHost
	}
	*h = Host{Key: fields[0], Addr: addr, State: fields[2], Sessions: sessions, Hash: fields[4]}
	return nil
}

// Unknown stands for the key and the hash of a host of which the balancer knows only the address.
const Unknown = "-"

// RemoteKey begins the keys of a second site's hosts. No key of an entry has parentheses, so programs that wait for an own host never take a
// remote one for it.
const RemoteKey = "(remote)/"

// Serves tells whether the balancer sends new requests to the host, as it should.
func (h Host) Serves() bool { return h.State == string(pool.Up) }

// FailsOpen tells whether the balancer sends requests to a host that wants none, because too few others work.
func (h Host) FailsOpen() bool { return h.State == string(FromFailOpen) }

// Usage says how the balancer still uses the host; it is empty if it does not.
//
// Deprecated: one line does not tell whether a host is safe to stop. Use package applied.
func (h Host) Usage() string {
	switch h.State {
	case Leaving, string(pool.Drain), string(pool.Down):
		if h.Sessions > 0 {
			return "still " + text.Count(h.Sessions, "session")
		}
		return ""
	}
	return cmp.Or(UnwantedTraffic(h.State).Describe(), "still serves it")
}

// UnwantedTraffic says why a host still gets requests although it should get none. The values are also states in
// reports.
type UnwantedTraffic string

// The sources of unwanted traffic. The zero value means that there is none.
const (
	// FromOtherBackend: another backend of the same balancer has the address.
	FromOtherBackend UnwantedTraffic = "elsewhere"
	// FromOldWorker: a process with an earlier configuration sends requests of clients that are connected to it.
	FromOldWorker UnwantedTraffic = "old-worker"
	// FromFile: the file in place still has the host, so the next reload brings it back.
	FromFile UnwantedTraffic = "file"
	// FromStickyClients: the backend keeps clients at a server that drains.
	FromStickyClients UnwantedTraffic = "sticky"
	// FromFailOpen: too few others work, so that the host gets requests although it has gone or wants none.
	FromFailOpen UnwantedTraffic = "open"
)

// Describe says in words who sends requests to a host that should get none. It is empty if nobody is known to.
func (s UnwantedTraffic) Describe() string {
	switch s {
	case FromOtherBackend:
		return "still serves it in another backend; remove it there too"
	case FromOldWorker:
		return "an old worker may still send it requests"
	case FromFile:
		return "its configuration file still has it, so a reload would bring it back"
	case FromStickyClients:
		return "sticky sessions still reach it while it drains; use registry drain --down"
	case FromFailOpen:
		return "still serves it because too few other hosts are healthy"
	}
	return ""
}
