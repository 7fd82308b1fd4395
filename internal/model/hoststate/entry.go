package hoststate

import (
	"cmp"
	"encoding/json"
	"net"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
)

// An Entry is what the registry has at the key of a host.
type Entry struct {
	Value string
	// Left is the time until it expires if no heartbeat comes; 0 is never. TTL is what a heartbeat grants; 0 for unknown.
	Left, TTL time.Duration
	// Since is when it got this value; zero for unknown.
	Since time.Time
	// Rival is the address of another machine that wants this key; empty for none.
	Rival string
}

// ContainerSeparator stands between the names of a joined machine and of its container. It cannot be in the name of a machine, so the
// entries of two machines never have the same key.
const ContainerSeparator = ":"

// RivalInterval is how often a machine that wants the key of another one says so, in the field "rival" of that one's value.
const RivalInterval = time.Minute

// RivalIn returns the field "rival" of a value; empty if it has none.
func RivalIn(value string) string { return fieldOf(value, "rival") }

// fieldOf returns a text field of a value; empty if it has none.
func fieldOf(value, name string) (field string) {
	var fields map[string]json.RawMessage
	if strings.Contains(value, name) && json.Unmarshal([]byte(value), &fields) == nil {
		_ = json.Unmarshal(fields[name], &field) // Anything else is no text.
	}
	return field
}

// maxCheck is the longest cause of a failed check in bytes.
const maxCheck = 120

// FailedCheck returns why a host is down: the field "check" of its value, as one short line of printable text. It is empty if there is none.
func FailedCheck(value string) string {
	cause := text.Printable(fieldOf(value, "check"))
	return strings.ToValidUTF8(cause[:min(len(cause), maxCheck)], "")
}

// Parse parses the value of an entry for a reader that does not know lbsync.yaml. If the value has no port, that of the result means nothing.
func Parse(value string) (pool.Server, error) { return pool.ParseValue(value, 1) }

// ParseAddress is [Parse] that also returns the address as text. That has no port if the value leaves it to lbsync.yaml.
func ParseAddress(value string) (s pool.Server, addr string, err error) {
	if s, err = pool.ParseValue(value, 0); err == nil {
		return s, net.JoinHostPort(cmp.Or(s.Host, s.Addr.Addr().String()), strconv.Itoa(int(s.Addr.Port()))), nil
	}
	s, err = Parse(value)
	return s, cmp.Or(s.Host, s.Addr.Addr().String()), err
}

// WantsTraffic reports whether load balancers send requests to a host with this value.
func WantsTraffic(value string) bool {
	server, err := Parse(value)
	return err == nil && server.State == pool.Up
}

// MachineOf returns the id of the machine that an entry is for.
func MachineOf(key, value string) string {
	server, _ := Parse(value) // A value that cannot be used has no instance id.
	return drain.Machine(key, server.InstanceID)
}

// DrainOf returns the mark that holds for a host: its own, or else that of its machine. The first does not soften the second.
// find returns the mark of a key or of a machine's id, if that is drained now.
func DrainOf(key, machine string, find func(string) (drain.Mark, bool)) (mark drain.Mark, isDrained bool) {
	ofMachine, isMachineDrained := find(machine)
	switch mark, isDrained = find(key); {
	case isDrained && isMachineDrained:
		return mark.With(ofMachine), true
	case isMachineDrained:
		return ofMachine, true
	case isDrained:
		return mark, true
	}
	return drain.Mark{}, false
}

// Marks are the values of the keys below [dirs.Drains], by the rest of their keys, such as /web/fe1 and /i-0abc.
type Marks map[string]string

// Find returns the mark of a key or of a machine's id, and whether that is drained at a time.
func (m Marks) Find(name string, now time.Time) (drain.Mark, bool) {
	if value, there := m["/"+strings.TrimPrefix(name, "/")]; there {
		if mark := drain.Parse(value); !mark.Over(now) {
			return mark, true
		}
	}
	return drain.Mark{}, false
}

// Of is [DrainOf] at a time.
func (m Marks) Of(key, machine string, now time.Time) (mark drain.Mark, isDrained bool) {
	if len(m) == 0 {
		return mark, false
	}
	return DrainOf(key, machine, func(name string) (drain.Mark, bool) { return m.Find(name, now) })
}
