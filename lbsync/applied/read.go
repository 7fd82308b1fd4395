package applied

import (
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"time"

	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// read reads the reports first and then the entry. If the entry changes in between, the reports are too old for it, so that the
// condition is not met too early. It also returns an index from which watches can continue.
func (w *Waiter) read(ctx context.Context) (s snapshot, index uint64, err error) {
	defer func() {
		switch {
		case err == nil && w.away:
			w.away, w.back = false, time.Now()
		case client.IsUnavailable(err) && ctx.Err() == nil: // Otherwise the wait has ended, and not the registry.
			w.away = true
		}
	}()
	if s.balancers, index, err = w.registry.Balancers(ctx, w.condition.prefixes()...); err != nil {
		return s, 0, err
	}
	if s.entry, err = w.readEntry(ctx); err != nil {
		return s, 0, err
	}
	w.addrs = w.condition.addresses(s, w.addrs)
	s.addrs = w.addrs
	s.successors, err = w.readSuccessors(ctx, s)
	return s, index, err
}

// readEntry reads the entry, and the mark of its host or machine.
func (w *Waiter) readEntry(ctx context.Context) (e entry, err error) {
	c, key := w.registry.Client, w.condition.key
	resp, err := c.Get(ctx, key, client.GetOptions{})
	switch {
	case client.IsNotFound(err):
		return e, nil
	case err != nil:
		return e, err
	case resp.Node == nil || resp.Node.Dir:
		return e, fmt.Errorf("%s: is a directory", key)
	}
	e.present, e.value = true, resp.Node.Value
	server, _ := pool.ParseValue(e.value, 1) // A value that cannot be used has no instance id.
	for _, drained := range []string{key, drain.Machine(key, server.InstanceID)} {
		mark, is, err := drain.Get(ctx, c, drained)
		if err != nil {
			return e, err
		}
		if is {
			e.drained, e.mark = true, mark
			break
		}
	}
	w.willStop = (w.willStop || e.drained) && !server.Ended
	return e, nil
}

// readSuccessors looks for the entries for which balancers serve the addresses of a host that is to go: it may have got a new key. A host
// that was drained has none. Its machine is about to stop, under whatever keys it gets requests.
func (w *Waiter) readSuccessors(ctx context.Context, s snapshot) (map[netip.AddrPort]string, error) {
	found := map[netip.AddrPort]string{}
	if !w.condition.goal.IsDeparture() || w.willStop {
		return found, nil
	}
	for _, b := range s.balancers {
		for _, h := range b.Hosts {
			if !h.Serves() || h.Key == reports.Unknown || !slices.Contains(s.addrs, h.Addr) {
				continue
			}
			key := path.Join(b.Prefix, h.Key)
			if key == w.condition.key || found[h.Addr] != "" {
				continue
			}
			resp, err := w.registry.Client.Get(ctx, key, client.GetOptions{})
			switch {
			case client.IsNotFound(err):
			case err != nil:
				return nil, err
			case resp.Node != nil && reports.ValueHash(resp.Node.Value) == h.Hash && wantsTraffic(resp.Node.Value):
				found[h.Addr] = key
			}
		}
	}
	return found, nil
}

// Reports returns what the balancers report about a prefix, sorted by their names. Root is the directory of the reports. Reports of other
// versions than this program's are left out. They are those of a time, or the present ones if that is zero.
func Reports(ctx context.Context, c *client.Client, root, prefix string, at time.Time) ([]reports.Report, error) {
	all, _, err := roster.Registry{Client: c, Root: root, At: at}.Balancers(ctx, prefix)
	var out []reports.Report
	for _, b := range all {
		if b.Reports() {
			out = append(out, b.Report)
		}
	}
	return out, err
}
