// Package refused finds the entries for which a balancer refuses a file, so that the others go on without them.
package refused

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/base/stall"
	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lint"
)

// searchTimeout bounds a search, during which running balancers get no changes.
const searchTimeout = 30 * time.Second

// An Entry is refused by a balancer. The balancer's file is written without it, or with its former value.
type Entry struct {
	Service string `json:"service"`
	// Key is below the service's prefix. It is empty if the host has no entry.
	Key  string         `json:"key,omitempty"`
	Addr netip.AddrPort `json:"addr"`
	// Error is what the balancer says.
	Error string    `json:"error"`
	Since time.Time `json:"since"`
}

// A refusal is what is remembered of a refused entry until it changes.
type refusal struct {
	Entry
	server pool.Server
	former *pool.Server // what the balancer accepted before; nil: nothing
	alone  bool         // whether it was refused as the only server of its service
	trials int          // since then, at least 1
	tryAt  time.Time    // when to try it again
}

// A place is an address in the pool of a service.
type place struct {
	service int
	addr    netip.AddrPort
}

// Options are what a [List] needs. All are required.
type Options struct {
	File *configfile.File
	// Render makes the file for pools.
	Render func([]pool.Pool) ([]byte, error)
	// Services are those of the pools, in their order.
	Services []*follow.Service
	// Retry is the time until an entry is tried again, after a number of trials.
	Retry func(trials int) time.Duration
	// Publish gets the entries, sorted by service and address, whenever they may have changed.
	Publish func([]Entry)
	Log     *slog.Logger
}

// A List has the entries that one balancer refuses.
type List struct {
	Options
	entries  map[place]refusal
	searched search // the latest search for them, if it was in vain
	trial    trial
}

// New makes an empty list.
func New(o Options) *List { return &List{Options: o} }

// SetServices changes the services of the next pools. The entries of those that stay are still refused.
func (l *List) SetServices(services []*follow.Service) {
	l.DropTrial()
	entries := map[place]refusal{}
	for at, r := range l.entries {
		if i := slices.Index(services, l.Services[at.service]); i >= 0 {
			entries[place{i, at.addr}] = r
		}
	}
	l.Services, l.searched = services, search{}
	l.set(entries)
}

// Without returns the pools without the entries that are known to be refused. It forgets those that have changed, and, so that
// no pool gets empty, those that the balancer may accept alone.
func (l *List) Without(snapshots []follow.Snapshot, pools []pool.Pool) []pool.Pool {
	if len(l.entries) == 0 {
		return pools
	}
	known, concerned := map[place]refusal{}, map[int]bool{}
	for at := range l.entries {
		concerned[at.service] = true
	}
	for i := range concerned {
		p := pools[i]
		refused := func(s pool.Server) (refusal, bool) {
			r, is := l.entries[place{i, s.Addr}]
			return r, is && r.server == s
		}
		mayServe := func(s pool.Server) bool { r, is := refused(s); return !is || r.former != nil }
		anyServes := slices.ContainsFunc(p.Servers, mayServe)
		pools[i].Servers = nil
		snapshots[i].Refs = slices.Clone(snapshots[i].Refs)
		for _, s := range p.Servers {
			r, is := refused(s)
			if is && (anyServes || r.alone) {
				known[place{i, s.Addr}] = r
				if at, found := snapshots[i].Refs.Search(s.Addr); found {
					snapshots[i].Refs[at] = follow.Ref{Addr: s.Addr, Key: r.Key} // Nobody knows the hash of its former value.
				}
				if r.former == nil {
					continue
				}
				s = *r.former
			}
			pools[i].Servers = append(pools[i].Servers, s)
		}
	}
	l.set(known)
	return pools
}

func (l *List) set(entries map[place]refusal) {
	l.entries = entries
	var list []Entry
	for _, r := range entries {
		list = append(list, r.Entry)
	}
	slices.SortFunc(list, func(a, b Entry) int { return cmp.Or(cmp.Compare(a.Service, b.Service), a.Addr.Compare(b.Addr)) })
	l.Publish(list)
}

// Find looks for the entries for which the balancer has refused the file of some pools, with the cause as its words. It returns true if the
// others can go on without them.
func (l *List) Find(ctx context.Context, cause error, snapshots []follow.Snapshot, pools []pool.Pool) bool {
	if !config.Refused(cause) || l.searched.wasInVain(pools, cause) {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s := search{cause: cause, began: time.Now(), want: pools, accepts: func(pools []pool.Pool) error { return l.check(limited, pools) }}
	good, _ := l.File.PoolsOf(l.File.LastGood()) // Without them, it begins with none.
	s.run(good)
	l.searched = search{}
	switch {
	case ctx.Err() != nil || errors.Is(s.err, stall.ErrStalled) || s.sawChange():
		return false
	case len(s.refused) == 0 || l.wouldEmpty(s.pools, pools):
		l.searched = s
		return false
	}
	l.record(s.refused, snapshots)
	return s.err == nil
}

// wouldEmpty reports whether a service would lose all of its hosts that are in the last good file. Then that file stays.
func (l *List) wouldEmpty(accepted, wanted []pool.Pool) bool {
	for i, p := range accepted {
		if len(p.Servers) == 0 && len(wanted[i].Servers) > 0 && lint.Servers(l.File.LastGood(), wanted[i:i+1]) == nil {
			return true
		}
	}
	return false
}

// record remembers refused entries, and logs and counts them.
func (l *List) record(refused map[place]refusal, snapshots []follow.Snapshot) {
	known := map[place]refusal{}
	maps.Copy(known, l.entries)
	for at, r := range refused {
		entries := follow.RefReader{Refs: snapshots[at.service].Refs}
		entry, _ := entries.Find(at.addr) // Fallback servers have none.
		r.Service, r.Key, r.Since = l.Services[at.service].Name, entry.Key, time.Now()
		r.trials, r.tryAt = 1, r.Since.Add(l.Retry(1))
		known[at] = r
		l.Services[at.service].CountRejection(pool.ReasonRefused)
		l.Log.Error("load balancer rejected an entry; continuing with the others",
			"service", r.Service, "key", text.Shorten(r.Key), "addr", r.Addr, "error", r.Error)
	}
	l.set(known)
}

// check has the balancer check a file with the pools.
func (l *List) check(ctx context.Context, pools []pool.Pool) error {
	text, err := l.Render(pools)
	if err != nil {
		return err
	}
	return l.File.Try(ctx, text)
}
