package lbtest

import (
	"cmp"
	"context"
	"encoding/json"
	"net/netip"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/registry/client"
)

// A Follower is a balancer with its lbsync as the registry sees them. It follows the hosts of a prefix, and reports.
type Follower struct {
	// Busy keeps a request open at each host that drains.
	Busy atomic.Bool
	// Stuck keeps it from serving new hosts.
	Stuck atomic.Bool
	// Up counts how often a host was seen that was up again after it had drained.
	Up atomic.Int64

	hosts atomic.Pointer[[]reports.Host] // as reported last
}

// AwaitServing waits until the balancer reports a host of that key as up.
func (f *Follower) AwaitServing(t *testing.T, key string) {
	t.Helper()
	Eventually(t, time.Minute, key+" is served", func() bool {
		hosts := f.hosts.Load()
		return hosts != nil && slices.ContainsFunc(*hosts, func(h reports.Host) bool { return h.Key == key && h.State == string(pool.Up) })
	})
}

// Follow runs a Follower until the test ends. It returns when the registry has the first report.
func Follow(t *testing.T, c *client.Client, name, prefix string) *Follower {
	t.Helper()
	f := &Follower{}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		known := map[string]reports.Host{}
		for ctx.Err() == nil {
			f.report(ctx, c, name, prefix, known)
			time.Sleep(10 * time.Millisecond)
		}
	}()
	t.Cleanup(func() { stop(); <-done })
	Eventually(t, time.Minute, name+" reports", func() bool { return f.hosts.Load() != nil })
	return f
}

// report does nothing while the registry does not answer.
func (f *Follower) report(ctx context.Context, c *client.Client, name, prefix string, known map[string]reports.Host) {
	resp, err := c.Get(ctx, prefix, client.GetOptions{})
	if err != nil && !client.IsNotFound(err) {
		return
	}
	r := reports.Report{Version: 1, Complete: true, Name: name, Kind: "haproxy", Config: "/lb.cfg", Service: "x", Prefix: prefix}
	if err == nil {
		for _, n := range resp.Node.Nodes {
			h, err := f.host(ctx, c, n)
			if err != nil {
				return
			}
			before, was := known[h.Key]
			if f.Stuck.Load() && !was {
				continue
			}
			if was && before.State != string(pool.Up) && h.State == string(pool.Up) {
				f.Up.Add(1)
			}
			known[h.Key] = h
			r.Hosts = append(r.Hosts, h)
		}
	}
	value, err := json.Marshal(r)
	if err != nil {
		return
	}
	key := reports.Dir(dirs.Reports, prefix) + "/" + name + ".0a1b2c3d"
	if _, err := c.Set(ctx, key, string(value), client.SetOptions{TTL: time.Minute}); err == nil {
		f.hosts.Store(&r.Hosts)
	}
}

func (f *Follower) host(ctx context.Context, c *client.Client, n *client.Node) (reports.Host, error) {
	server, err := pool.ParseValue(n.Value, 1)
	if err != nil {
		return reports.Host{}, err
	}
	_, drained, err := drain.Get(ctx, c, n.Key)
	_, leaves, err2 := drain.Get(ctx, c, drain.Machine(n.Key, server.InstanceID))
	h := reports.Host{Key: path.Base(n.Key), Addr: cmp.Or(server.Addr, netip.MustParseAddrPort("127.0.0.1:1")), State: string(server.State), Hash: reports.ValueHash(n.Value)}
	if drained || leaves {
		h.State = string(pool.Drain)
	}
	if h.State != string(pool.Up) && f.Busy.Load() {
		h.Sessions = 1
	}
	return h, cmp.Or(err, err2)
}
