package pool

import (
	"encoding/json"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// State says what an entry asks the balancers to do with its server.
type State string

const (
	// Up takes traffic. It is the state of an entry that names none.
	Up State = "up"
	// Drain finishes what it has and gets nothing new where the balancer can do that.
	Drain State = "drain"
	// Down gets nothing.
	Down State = "down"
)

const (
	// DefaultWeight is the weight of an entry that names none.
	DefaultWeight = 100
	// MaxWeight is the highest weight that all balancers take.
	MaxWeight = 256
	// MaxMaxConn is the highest limit of connections that an entry may ask for.
	MaxMaxConn = 1_000_000
	// MaxSlowStart is the longest slow start that an entry may ask for.
	MaxSlowStart = time.Hour
)

// A Server is one entry, parsed. Every field is of a kind that can be written into a balancer's file: addresses, numbers
// and words of a narrow set of characters.
type Server struct {
	// Addr is where the server listens. Until a host name is resolved, only its port is set.
	Addr netip.AddrPort
	// Host is the host name that the entry gave instead of an IP address, in lower case, or empty. It is for the
	// resolver only and is never written to a file.
	Host string
	// Weight is the share of traffic, 1 to 256, relative to the other servers of the pool.
	Weight int
	// State is what the entry asks for.
	State State
	// Zone is the entry's availability zone, of letters, digits, '.', '_' and '-', or empty.
	Zone string
	// Backup marks a server that gets traffic only when all others are out.
	Backup bool
	// InstanceID is the host's identity, of the same characters as Zone, or empty.
	InstanceID string
	// MaxConn is how many connections the server takes at a time; 0 is no limit.
	MaxConn int
	// SlowStart is how long a server that comes up gets less than its share; 0 is none. Whole seconds.
	SlowStart time.Duration
	// Key is what [KeyName] returns for the entry's key, or empty: a value alone has none.
	Key string
	// Tags are for templates.
	Tags Tags
	// Ended is true for a server whose container, pod or machine has ended. Another one may have the address now. Its State is not Up.
	Ended bool
	// Loopback is 127.0.0.1 or ::1 if the server listens only there, and otherwise zero. The IP address of its entry then names its machine.
	Loopback netip.Addr
}

// ListenAddr returns where the server accepts connections on its own machine.
func (s Server) ListenAddr() netip.AddrPort {
	if s.Loopback.IsValid() {
		return netip.AddrPortFrom(s.Loopback, s.Addr.Port())
	}
	return s.Addr
}

// Name is the server's name in a balancer's file. It is a function of the address alone and different for different
// addresses, so that a name can never come to mean another host: s_10.0.1.1_8080, s_2001:db8::1_8080.
func (s Server) Name() string {
	b := s.Addr.Addr().AppendTo(append(make([]byte, 0, 64), "s_"...))
	return string(strconv.AppendUint(append(b, '_'), uint64(s.Addr.Port()), 10))
}

// ParseName returns the address in a result of [Server.Name], and whether the name is one.
func ParseName(name string) (netip.AddrPort, bool) {
	rest, hasPrefix := strings.CutPrefix(name, "s_")
	ip, port, _ := strings.Cut(rest, "_")
	at, err := netip.ParseAddrPort(net.JoinHostPort(ip, port))
	if !hasPrefix || err != nil || at.Port() == 0 {
		return netip.AddrPort{}, false
	}
	return at, true
}

// Value is the shortest value of an entry that [ParseValue] reads back into an equal Server, but for its Key.
func (s Server) Value() string {
	if s == (Server{Addr: s.Addr, Key: s.Key, Weight: DefaultWeight, State: Up}) {
		return s.Addr.String()
	}
	addr, state := s.Host, s.State
	if addr == "" {
		addr = s.Addr.Addr().String()
	}
	if state == Up {
		state = ""
	}
	text, err := json.Marshal(valueForm{
		addr, s.Addr.Port(), s.Weight, state, s.Backup, s.MaxConn, int(s.SlowStart / time.Second), s.Zone, s.InstanceID, s.Tags.Map(), s.Ended,
		s.Loopback,
	})
	if err != nil {
		panic("lbsync: failed to encode server: " + err.Error())
	}
	return string(text)
}

// valueForm is a value's form in JSON. A field that is left out has its usual value.
type valueForm struct {
	Addr       string            `json:"addr"`
	Port       uint16            `json:"port"`
	Weight     int               `json:"weight"`
	State      State             `json:"state,omitempty"`
	Backup     bool              `json:"backup,omitempty"`
	MaxConn    int               `json:"maxconn,omitempty"`
	SlowStart  int               `json:"slowstart,omitempty"`
	Zone       string            `json:"zone,omitempty"`
	InstanceID string            `json:"instance_id,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
	Ended      bool              `json:"ended,omitempty"`
	Loopback   netip.Addr        `json:"loopback,omitzero"`
}

// Compare orders servers by address and port.
func (s Server) Compare(o Server) int {
	return s.Addr.Compare(o.Addr)
}
