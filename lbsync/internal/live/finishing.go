package live

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// Hosts that are out of service and still have connections: how often to poll the balancer for them, and when to cut the connections.

const (
	// eagerTime is how long polls for a finishing host may take a third of the time. A WebSocket can stay for days: later they take a
	// hundredth.
	eagerTime = 5 * time.Minute
	// eagerPause and lazyPause are multiples of what a poll takes.
	eagerPause, lazyPause = 2, 100
)

// finishing follows the hosts for which [serving.Host.IsFinishing] holds. All its times are by this machine's clock.
type finishing struct {
	hosts map[hostID]finishingHost
	polls [2]time.Duration // how long the latest polls took
}

type hostID struct {
	service string
	addr    netip.AddrPort
}

type finishingHost struct {
	since  time.Time
	mark   drain.Mark
	cutAt  time.Time // zero: never
	warned bool      // whether the log says that a cut has failed
}

// polled records how long a poll has taken.
func (f *finishing) polled(took time.Duration) { f.polls = [2]time.Duration{f.polls[1], took} }

// update takes the hosts after a poll. The time until a cut begins when the host is first seen out of service with that mark.
func (f *finishing) update(now time.Time, hosts []serving.Host, markOf func(serving.Host) drain.Mark) {
	before := f.hosts
	f.hosts = map[hostID]finishingHost{}
	for _, h := range hosts {
		if !h.IsFinishing() {
			continue
		}
		id, mark := hostID{h.Service, h.Addr}, markOf(h)
		one, known := before[id]
		if !known || !one.mark.At.Equal(mark.At) || one.mark.CutAfter != mark.CutAfter {
			one = finishingHost{since: now, mark: mark, cutAt: mark.CutAt(now)}
		}
		f.hosts[id] = one
	}
}

// due returns the addresses to cut. One that several services have must be due in each of them: a balancer may not tell them apart.
func (f *finishing) due(now time.Time, hosts []serving.Host) (addrs []netip.AddrPort) {
	isDue := func(id hostID) bool { at := f.hosts[id].cutAt; return !at.IsZero() && !now.Before(at) }
	for id := range f.hosts {
		objects := func(h serving.Host) bool {
			return h.Addr == id.addr && h.IsInUse() && !isDue(hostID{h.Service, h.Addr})
		}
		if isDue(id) && !slices.Contains(addrs, id.addr) && !slices.ContainsFunc(hosts, objects) {
			addrs = append(addrs, id.addr)
		}
	}
	return addrs
}

// pause returns the time until the next poll while somebody may wait.
func (f *finishing) pause(now time.Time, d timing.Delays) time.Duration {
	took := min(f.polls[0], f.polls[1]) // One that has sent many commands says little.
	pause := lazyPause * took
	if len(f.hosts) == 0 { // They are newer than the latest poll.
		pause = eagerPause * took
	}
	for _, h := range f.hosts {
		if now.Sub(h.since) < eagerTime || now.Sub(h.cutAt).Abs() < eagerTime {
			pause = eagerPause * took
		}
	}
	return min(d.Drift, max(d.LeavingCheck, pause))
}

// cut closes the connections of the hosts whose time is over.
func (f *finishing) cut(ctx context.Context, o Options, hosts []serving.Host) {
	for _, addr := range f.due(time.Now(), hosts) {
		n, err := o.Driver.Cut(ctx, addr)
		if n > 0 {
			o.Log.Info("connections closed", "host", addr.String(), "connections", n)
		}
		if err != nil && f.warn(addr) {
			o.Log.Warn("failed to close connections", "host", addr.String(), "error", err)
		}
	}
}

// warn reports whether a failure to cut is the first one for the address.
func (f *finishing) warn(addr netip.AddrPort) (isFirst bool) {
	for id, h := range f.hosts {
		if id.addr == addr && !h.warned {
			h.warned, isFirst = true, true
			f.hosts[id] = h
		}
	}
	return isFirst
}
