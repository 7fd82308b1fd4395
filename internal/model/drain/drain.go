// Package drain has the decisions of operators to take hosts out of service.
//
// A decision is a key of its own below [dirs.Drains], which mirrors the entry's key. A host's heartbeat therefore does not undo it, and the
// host's own requests are not affected. Names that begin with an underscore are hidden in listings and watches from above.
package drain

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"path"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/registry/client"
)

// Machine returns the id of the machine that an entry is for: the instance_id of its value, or else the last part of its key.
func Machine(entry, instanceID string) string { return cmp.Or(instanceID, path.Base(entry)) }

// A Mark drains the host of one entry, or of all entries of a machine, also those that register later.
type Mark struct {
	// ID is random. Balancers name it in their reports when they have applied this very mark. Old programs set none.
	ID string `json:"id,omitempty"`
	// By is who has decided; empty for unknown.
	By string `json:"by,omitempty"`
	// Reason is why, in the words of who has decided.
	Reason string `json:"reason,omitempty"`
	// At is when; zero for unknown.
	At time.Time `json:"at,omitzero"`
	// Until is when it ends by itself; zero for never.
	Until time.Time `json:"until,omitzero"`
	// Down takes the host from the clients that stick to it, too.
	Down bool `json:"down,omitempty"`
	// CutAfter is after how many seconds a balancer ends the connections that the host still has; 0 for never. Each lbsync counts them by its
	// own clock, from when its balancer has taken the host out of service.
	CutAfter int64 `json:"cut_after,omitempty"`
	// Deadline is for a machine that leaves: when its entries are removed at the latest. Zero if it only gets no new requests.
	Deadline time.Time `json:"deadline,omitzero"`
	// Removed is true once they are.
	Removed bool `json:"removed,omitempty"`
	// Users says which balancers may still have used the machine at the deadline; empty for none.
	Users string `json:"users,omitempty"`
	// Order is the value of an operator's mark that was there before the machine left. It holds again when the machine is back.
	Order string `json:"order,omitempty"`
	// Parts is a JSON list of marks if the host is drained for several reasons. The other fields then say what holds of them together.
	Parts string `json:"parts,omitempty"`
	// Address is the one that the host was named by, if any. It finds the mark when the entry is gone.
	Address string `json:"address,omitempty"`
	// Run is the random id of a drain that has waited its turn. Until Turn, another such drain with the same reason waits for its end.
	Run  string    `json:"run,omitempty"`
	Turn time.Time `json:"turn,omitzero"`
}

// With returns the mark, made as strict as another one that holds for the same host.
func (m Mark) With(other Mark) Mark {
	m.Down = m.Down || other.Down
	if other.CutAfter > 0 && (m.CutAfter <= 0 || other.CutAfter < m.CutAfter) {
		m.CutAfter = other.CutAfter
	}
	return m
}

// State is what the mark makes of a host that is up.
func (m Mark) State() pool.State {
	if m.Down {
		return pool.Down
	}
	return pool.Drain
}

// CutAt returns when to end the connections of a host that is out of service since a time; zero for never.
func (m Mark) CutAt(since time.Time) time.Time {
	if m.CutAfter <= 0 || m.CutAfter > int64(math.MaxInt64/time.Second) {
		return time.Time{}
	}
	return since.Add(time.Duration(m.CutAfter) * time.Second)
}

// IsOrder tells whether an operator has decided to take the host out of service. Otherwise its machine ends, and the host may get
// requests as long as it lives if no other can.
func (m Mark) IsOrder() bool { return m.Deadline.IsZero() }

// Key returns the key of the mark for an entry.
func Key(entry string) string { return dirs.Drains + path.Clean("/"+entry) }

// Value returns the mark as the value of its key.
func (m Mark) Value() string {
	text, err := json.Marshal(m)
	if err != nil { // A time beyond the year 9999.
		return ""
	}
	return string(text)
}

// Parse reads the value of a mark's key. Any value drains, also one that somebody wrote by hand: then nothing else is known.
func Parse(value string) Mark {
	var m Mark
	if json.Unmarshal([]byte(value), &m) != nil {
		return Mark{}
	}
	m.At, m.Until, m.Deadline, m.Turn = m.At.UTC(), m.Until.UTC(), m.Deadline.UTC(), m.Turn.UTC()
	return m
}

// Over tells whether the mark has ended by itself.
func (m Mark) Over(now time.Time) bool { return !m.Until.IsZero() && !now.Before(m.Until) }

// Life is [TTL] by this machine's clock.
func (m Mark) Life() time.Duration { return TTL(m, time.Now()) }

// TTL returns the one for a mark that is written once more; 0 is for good.
func TTL(m Mark, now time.Time) time.Duration {
	if m.Until.IsZero() {
		return 0
	}
	return max(m.Until.Sub(now), time.Second)
}

// String says who has drained the host, why, and until when, as in "drained by anna@admin1 (new disk) until 2026-01-02T04:03:53Z".
func (m Mark) String() string {
	words := "drained by " + cmp.Or(m.By, "an operator")
	if m.Reason != "" {
		words += " (" + m.Reason + ")"
	}
	if !m.Until.IsZero() {
		words += " until " + m.Until.Format(time.RFC3339)
	}
	return words
}

// Set writes the mark for an entry, as of now and for a time, which is rounded up to seconds; 0 is for good. It returns the registry's
// answer. The client must have had one before, so that it knows the time.
func Set(ctx context.Context, c *client.Client, entry string, mark Mark, life time.Duration) (*client.Response, error) {
	now := c.Now().UTC()
	mark.ID = NewID()
	mark.At = now.Truncate(time.Second)
	if life > 0 { // The TTL alone is not enough: a registry that restarts gives all keys their time once more.
		mark.Until = mark.At.Add(life).Add(time.Second - 1).Truncate(time.Second)
	}
	return c.Set(ctx, Key(entry), mark.Value(), client.SetOptions{TTL: life})
}

// Get returns the mark of an entry, or of a machine. There is none if nobody has drained it, or if that is over.
func Get(ctx context.Context, c *client.Client, entry string) (m Mark, drained bool, err error) {
	resp, err := c.Get(ctx, Key(entry), client.GetOptions{})
	if client.IsNotFound(err) {
		return m, false, nil
	}
	if err != nil || resp.Node == nil || resp.Node.Dir {
		return m, false, err
	}
	m = Parse(resp.Node.Value)
	return m, !m.Over(c.Now()), nil
}
