// Package machines takes whole machines out of service, and waits until they are in service.
//
// A machine is known by its instance id. Its entries are those with this instance_id in their value, and those without one whose name is
// the id. A mark of package drain holds for all of them, whatever heartbeats still come. It is in the registry, so that any process can
// finish what another has begun. Settings and secrets that have the name of a machine are not its entries.
//
// The key of an entry may stand for an id. Then only this entry leaves.
package machines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
	"weak"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/registry"
	"rollcall/registry/client"
)

const (
	// DrainTimeout is how long to wait for the balancers if nothing else is said, as load balancers of clouds do.
	DrainTimeout = 5 * time.Minute
	// LaunchTimeout is time for a machine to boot, and to pass the first checks.
	LaunchTimeout = 10 * time.Minute
	// Stay is how long a machine stays drained after it has left, in case that its heartbeats go on. One that only
	// stops and starts again is not kept out for long.
	Stay = time.Hour
	// lookTime is how long a balancer gets at least, so that its present report counts.
	lookTime = time.Second
	// downShare is the last part of a departure's time, in which the machine is down: clients with a cookie do not leave by themselves.
	downShare = 4
	// searchPeriod is the time between two looks for the entries of a machine that starts.
	searchPeriod = 2 * time.Second
)

// Machines are those of one registry. It is safe for concurrent use.
type Machines struct {
	Client *client.Client
	// Reports is the directory of the balancers' reports.
	Reports string
	// Elsewhere, which may be nil, returns further such directories. Only a node can find them.
	Elsewhere func() []string
	// Secret are the directories of --secret-prefix. Only a node knows them.
	Secret []registry.Key
	// Log, which may be nil, is told of keys that a departure leaves behind, and of launches that are unconfirmed.
	Log *slog.Logger

	mu     sync.Mutex // guards what follows, also during a listing, which all who wait for it share
	listed time.Time  // when the latest listing began
	root   weak.Pointer[client.Node]
}

// Source returns the registry of the machines, for reading.
func (m *Machines) Source() snapshot.Source {
	src := snapshot.Source{Client: m.Client, Reports: m.Reports}
	if m.Elsewhere != nil {
		src.Elsewhere = m.Elsewhere()
	}
	return src
}

// CheckID returns why a text cannot be the id of a machine.
func CheckID(id string) error {
	if !text.IsWord(id) || strings.HasPrefix(id, "_") || strings.Trim(id, ".") == "" {
		return fmt.Errorf("invalid instance ID %.200q", id)
	}
	return nil
}

// A Departure says how a machine is to leave.
type Departure struct {
	// By is who wants it, for operators.
	By string
	// Reason is why; it may be empty.
	Reason string
	// Timeout is how long to wait for the balancers.
	Timeout time.Duration
	// Stay is how long the machine stays drained afterwards.
	Stay time.Duration
}

// Drain takes a machine out of service: balancers send it no new requests, and when none uses it any more, or when the time is over, its
// entries are removed. The result says which balancers may still use it. Each call does what is left to do, also beside others. After an
// error the machine stays drained, and the next call continues, until the same deadline.
func (m *Machines) Drain(ctx context.Context, id string, d Departure) (users string, err error) {
	began := time.Now()
	mark, drained, err := drain.Get(ctx, m.Client, id)
	if err != nil {
		return "", err
	}
	deadline := m.Client.Now().Add(d.Timeout - time.Since(began))
	if goesOn := drained && mark.By == d.By && !mark.Deadline.IsZero() && !mark.Removed; goesOn && mark.Deadline.Before(deadline) {
		deadline = mark.Deadline
	}
	switch {
	case !drained:
		mark = drain.Mark{}
	case mark.IsOrder():
		mark.Order = mark.Value()
	default:
		d.Reason = cmp.Or(d.Reason, mark.Reason)
	}
	life := max(d.Timeout+d.Stay, drain.TTL(mark, m.Client.Now())) // Somebody else may know that the machine stays away for longer.
	if mark.Order != "" && mark.Until.IsZero() {
		life = 0
	}
	mark = drain.Mark{By: d.By, Reason: d.Reason, Down: mark.Down, Order: mark.Order, Deadline: deadline.UTC().Truncate(time.Second)}
	resp, err := drain.Set(ctx, m.Client, id, mark, life)
	if err != nil {
		return "", err
	}
	mark = drain.Parse(resp.Node.Value)
	return m.depart(ctx, id, mark, []string{mark.ID})
}

// Resume does what is left of the departure that a mark describes, whoever has begun it, as [Machines.Drain] does. A machine that is back
// meanwhile stays.
func (m *Machines) Resume(ctx context.Context, id string, mark drain.Mark) (users string, err error) {
	return m.depart(ctx, id, mark, nil)
}

// depart releases all entries of a machine. For ownMarks, see [wait.Options].
func (m *Machines) depart(ctx context.Context, id string, mark drain.Mark, ownMarks []string) (users string, err error) {
	var unconfirmed string
	entries, err := m.entries(ctx, id, maybeHost, 0)
	if err == nil && len(entries) == 0 {
		entries, unconfirmed, err = m.findUnregistered(ctx, id, mark)
	}
	if err != nil {
		return "", err
	}
	if users, err = m.releaseAll(ctx, id, entries, mark, ownMarks); err != nil {
		return "", err
	}
	users = cmp.Or(users, unconfirmed)
	mark, goesOn, err := m.departure(ctx, id, mark.Deadline)
	if !goesOn || mark.Removed {
		return users, err
	}
	mark.Removed, mark.Users = true, users
	life := drain.TTL(mark, m.Client.Now())
	if life == 0 && mark.Order == "" {
		life = Stay
	}
	_, err = m.Client.Update(ctx, drain.Key(id), mark.Value(), client.UpdateOptions{TTL: life})
	if client.IsNotFound(err) { // The machine is back already.
		err = nil
	}
	return mark.Users, err
}

// departure returns the mark of a machine, and whether the departure with a deadline goes on: the machine has not come back since, not even
// to be drained anew.
func (m *Machines) departure(ctx context.Context, id string, deadline time.Time) (mark drain.Mark, goesOn bool, err error) {
	mark, drained, err := drain.Get(ctx, m.Client, id)
	return mark, drained && !mark.IsOrder() && !mark.Deadline.After(deadline), err
}

// Departures returns the marks of all machines that leave or have left, by their ids. With another directory than / they are
// those of its entries, by their names.
func (m *Machines) Departures(ctx context.Context, dir string) (map[string]drain.Mark, error) {
	marks := map[string]drain.Mark{}
	resp, err := m.Client.Get(ctx, drain.Key(dir), client.GetOptions{})
	if client.IsNotFound(err) {
		return marks, nil
	}
	if err != nil {
		return nil, err
	}
	for _, n := range resp.Node.Nodes {
		if mark := drain.Parse(n.Value); !mark.Deadline.IsZero() && !mark.Over(m.Client.Now()) {
			marks[path.Base(n.Key)] = mark
		}
	}
	return marks, nil
}

// releaseAll releases some entries side by side, and returns who may still use them.
func (m *Machines) releaseAll(ctx context.Context, id string, entries []*client.Node, mark drain.Mark, ownMarks []string) (users string, err error) {
	left := make([]string, len(entries))
	group, ctx := errgroup.WithContext(ctx)
	for i, entry := range entries {
		group.Go(func() (err error) {
			left[i], err = m.release(ctx, id, entry.Key, mark, ownMarks)
			return err
		})
	}
	err = group.Wait()
	return join(left), err
}

// release waits until no balancer uses an entry, or until the deadline, and removes it.
func (m *Machines) release(ctx context.Context, id, key string, mark drain.Mark, ownMarks []string) (users string, err error) {
	deadline := mark.Deadline
	left := func() time.Duration { return deadline.Sub(m.Client.Now()) }
	waiter, err := wait.ForHost(m.Source(), wait.Options{Key: key, Goal: hoststate.Gone, OwnMarks: ownMarks})
	if err != nil {
		return "", m.remove(ctx, id, key, deadline) // Balancers follow directories, and it is in none.
	}
	balancers, err := waiter.Balancers(ctx)
	if err != nil {
		return "", err
	}
	if balancers == 0 {
		if err := m.remove(ctx, id, key, deadline); err != nil {
			return "", err
		}
		if !sleep.For(ctx, min(wait.LingerTime, left())) {
			return "", ctx.Err()
		}
		return "", nil
	}
	err = waiter.Wait(ctx, max(left()-deadline.Sub(mark.At)/downShare, lookTime))
	if _, isLate := errors.AsType[*wait.Error](err); isLate && left() > 0 {
		if err = m.markDown(ctx, id, deadline); err == nil {
			err = waiter.Wait(ctx, max(left(), lookTime))
		}
	}
	if late, ok := errors.AsType[*wait.Error](err); ok {
		return late.Error(), m.remove(ctx, id, key, deadline)
	}
	if err != nil {
		return "", err
	}
	return "", m.remove(ctx, id, key, deadline)
}

// markDown takes a machine that still leaves from the clients that stick to it.
func (m *Machines) markDown(ctx context.Context, id string, deadline time.Time) error {
	f, exists, err := m.Source().Get(ctx, drain.Key(id))
	mark := drain.Parse(f.Value)
	if !exists || mark.Down || mark.Removed || mark.IsOrder() || mark.Deadline.After(deadline) {
		return err
	}
	mark.ID, mark.Down = drain.NewID(), true
	_, err = m.Client.Set(ctx, f.Key, mark.Value(), client.SetOptions{TTL: drain.TTL(mark, m.Client.Now()), PrevValue: f.Value})
	if client.IsNotFound(err) || client.IsTestFailed(err) { // The machine is back, or the wait for another entry was faster.
		return nil
	}
	return err
}

// remove removes an entry unless the machine is back, another one has taken the entry over, or it may not be a host's. One that says
// ended expires.
func (m *Machines) remove(ctx context.Context, id, key string, deadline time.Time) error {
	for {
		if _, goesOn, err := m.departure(ctx, id, deadline); !goesOn {
			return err
		}
		resp, err := m.Client.Get(ctx, key, client.GetOptions{})
		if client.IsNotFound(err) || err == nil && (!isOf(id, resp.Node) || hasEnded(resp.Node)) {
			return nil
		}
		if err != nil {
			return err
		}
		if ok, err := m.mayRemove(ctx, resp.Node); !ok {
			return err
		}
		_, err = m.Client.Delete(ctx, key, client.DeleteOptions{PrevValue: resp.Node.Value})
		switch {
		case err == nil || client.IsNotFound(err):
			return nil
		case !client.IsTestFailed(err) && !client.IsOutcomeUnknown(err):
			return err
		}
	}
}

// mayRemove reports whether a key is a host's entry, and warns if it only may be one.
func (m *Machines) mayRemove(ctx context.Context, n *client.Node) (bool, error) {
	v, err := m.classify(ctx, n)
	if v == maybeHost && m.Log != nil {
		m.Log.WarnContext(ctx, "key not removed with its machine because it may be a setting; if it is a host, remove it with registry rm", "key", n.Key)
	}
	return v == isHost, err
}

// Return ends a departure, if it was wanted by the given one, or by anybody if that is empty: the machine is back. What an operator has
// drained stays so.
func (m *Machines) Return(ctx context.Context, id, by string) error {
	mark, drained, err := drain.Get(ctx, m.Client, id)
	if err != nil || !drained || mark.Deadline.IsZero() || by != "" && by != mark.By {
		return err
	}
	if order := drain.Parse(mark.Order); mark.Order != "" && !order.Over(m.Client.Now()) {
		_, err = m.Client.Update(ctx, drain.Key(id), mark.Order, client.UpdateOptions{TTL: drain.TTL(order, m.Client.Now())})
	} else {
		_, err = m.Client.Delete(ctx, drain.Key(id), client.DeleteOptions{})
	}
	if client.IsNotFound(err) {
		return nil
	}
	return err
}

// list returns the whole registry as it was at most so long ago.
func (m *Machines) list(ctx context.Context, maxAge time.Duration) (*client.Node, error) {
	oldest := time.Now().Add(-maxAge)
	m.mu.Lock()
	defer m.mu.Unlock()
	if root := m.root.Value(); root != nil && m.listed.After(oldest) { // An equal time may be an earlier moment.
		return root, nil
	}
	began := time.Now()
	resp, err := m.Client.Get(ctx, "/", client.GetOptions{Recursive: true})
	if err != nil {
		return nil, err
	}
	m.listed, m.root = began, weak.Make(resp.Node)
	return resp.Node, nil
}

// entries returns the entries that a machine had at most so long ago, with at least a verdict.
func (m *Machines) entries(ctx context.Context, id string, least verdict, maxAge time.Duration) (found []*client.Node, err error) {
	if path.IsAbs(id) {
		return []*client.Node{{Key: id}}, nil
	}
	root, err := m.list(ctx, maxAge)
	if err != nil {
		return nil, err
	}
	return m.atLeast(ctx, least, keysOf(root, id))
}

// Keys returns those of a machine's entries.
func (m *Machines) Keys(ctx context.Context, id string) (keys []string, err error) {
	entries, err := m.entries(ctx, id, isHost, 0)
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	return keys, err
}

// KeysAt returns those of the hosts' entries whose address matches. An address without a port has the port 0.
func (m *Machines) KeysAt(ctx context.Context, matches func(netip.AddrPort) bool) (keys []string, err error) {
	root, err := m.list(ctx, 0)
	if err != nil {
		return nil, err
	}
	entries, err := m.atLeast(ctx, isHost, search(root, func(n *client.Node) bool {
		_, addr, err := hoststate.ParseAddress(n.Value)
		at, isIP := snapshot.Name(addr).Address()
		return err == nil && isIP && matches(at)
	}))
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	return keys, err
}

// keysOf returns the keys in a listing that name a machine, hosts or not.
func keysOf(root *client.Node, id string) []*client.Node {
	return search(root, func(n *client.Node) bool { return isOf(id, n) })
}

// search returns the keys in a listing that match.
func search(n *client.Node, matches func(*client.Node) bool) (found []*client.Node) {
	for _, child := range n.Nodes {
		found = append(found, search(child, matches)...)
	}
	if matches(n) {
		found = append(found, n)
	}
	return found
}

// isOf reports whether a key or its value names a machine.
func isOf(id string, n *client.Node) bool {
	if n.Dir || !strings.Contains(n.Key, id) && !strings.Contains(n.Value, id) {
		return false
	}
	return n.Key == id || hoststate.MachineOf(n.Key, n.Value) == id
}

func isDown(n *client.Node) bool {
	server, _ := hoststate.Parse(n.Value) // One that cannot be used is not down.
	return server.State == pool.Down || server.Ended
}

// join returns the texts that are not empty as one.
func join(texts []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return text == "" }), "; ")
}
