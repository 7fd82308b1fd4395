package haproxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sort"
	"strings"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/serving"
)

// A limited Sync is an ordinary one of a partial file: it reads, changes and reads back only the backends of that file. It decides nothing
// about the others, and reports them as they were.

// maxLimited is how many backends a limited Sync reads at most. Each takes two commands.
const maxLimited = 32

// errNeedsFullSync means that the worker is not the one of the latest Sync, or cannot be read backend by backend.
var errNeedsFullSync = errors.New("all backends must be read")

// A baseline is what a limited Sync builds on: the file and the servers of the latest Sync. The zero value has no file.
type baseline struct {
	file    *parsedFile
	servers []serving.Server
}

// limitSync implements [lbsync.Target].LimitSync.
func (d *Driver) limitSync(services []string) { d.limit = slices.Clone(services) }

// isSettled reports whether a result leaves nothing open that concerns other backends.
func (d *Driver) isSettled(r lbsync.SyncResult) bool {
	return r.Dynamic && r.ReloadReason == "" && r.IncompleteReason == "" && d.old.areStopping()
}

// changeWithin is [Driver.change] for a file that differs from the baseline in the servers of some services. If anything is unusual,
// before or afterwards, it compares all backends.
func (d *Driver) changeWithin(
	ctx context.Context, r *haproxyapi.Round, want *parsedFile, base baseline, services []string,
) (lbsync.SyncResult, error) {
	names := d.scope(want, base, services)
	if names == nil {
		if want == base.file {
			d.lastSeen = observation{} // It was compared with this file already.
		}
		return d.change(ctx, r, want)
	}
	seen := d.lastSeen
	part, err := d.change(ctx, r, want.only(names))
	if err == nil && d.isSettled(part) {
		seen.worker.backends = d.cache.backends // The time stays that of the oldest among them.
		d.lastSeen, part.Servers, part.Partial = seen, mergeServers(base.servers, part.Servers, names), true
		return part, nil
	}
	if err != nil && !errors.Is(err, errNeedsFullSync) {
		return part, err
	}
	d.lastSeen = observation{}
	all, err := d.change(ctx, r, want)
	all.Commands, all.ReloadReason = all.Commands+part.Commands, cmp.Or(all.ReloadReason, part.ReloadReason)
	return all, err
}

// scope returns the sorted names of the backends that a limited Sync must read; nil if it must read all. Sessions and traffic at an address
// count across backends, so these are also the backends that share an address with one of the services, or in which a host finishes its requests.
func (d *Driver) scope(want *parsedFile, base baseline, services []string) []string {
	if d.conf.Template != "" || base.file == nil || !d.lastSeen.isRecent() || len(services) == 0 || len(services) > maxLimited ||
		!want.differsOnlyIn(base.file, services) {
		return nil
	}
	addrs := map[netip.AddrPort]bool{}
	for _, b := range want.only(services).backends {
		for _, s := range b.servers {
			addrs[s.addr] = true
		}
		for _, s := range d.lastSeen.worker.backends[b.name] {
			addrs[s.addr] = true
		}
	}
	names := slices.Clone(services)
	for i := range base.servers {
		if s := &base.servers[i]; addrs[s.Addr] || s.Sessions > 0 && s.State != pool.Up || s.UnwantedTraffic == reports.FromOldWorker {
			names = append(names, s.Backend)
		}
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > maxLimited {
		return nil
	}
	return names
}

// differsOnlyIn reports whether two files are the same except for the servers of some backends.
func (f *parsedFile) differsOnlyIn(other *parsedFile, names []string) bool {
	sameLine := func(a, b *serverLine) bool {
		return a == b || a.name == b.name && a.addr == b.addr && slices.Equal(a.own, b.own)
	}
	return bytes.Equal(f.structure, other.structure) && slices.EqualFunc(f.backends, other.backends, func(a, b *backend) bool {
		return a == b || slices.Contains(names, a.name) || slices.EqualFunc(a.servers, b.servers, sameLine)
	})
}

// only returns the partial file for some backends, which need not all be in the file.
func (f *parsedFile) only(names []string) *parsedFile {
	part := &parsedFile{generation: f.generation, scope: names}
	for _, b := range f.backends {
		if slices.Contains(names, b.name) {
			part.backends = append(part.backends, b)
		}
	}
	return part
}

// mergeServers returns a copy of all servers in which those of some backends are replaced. All three lists are sorted.
func mergeServers(all, read []serving.Server, backends []string) []serving.Server {
	merged := make([]serving.Server, 0, len(all)+len(read))
	for _, name := range backends {
		var before, now []serving.Server
		before, _, all = cutBackend(all, name)
		_, now, read = cutBackend(read, name)
		merged = append(append(merged, before...), now...)
	}
	return append(merged, all...)
}

// cutBackend splits a sorted list around the servers of a backend.
func cutBackend(list []serving.Server, name string) (before, own, rest []serving.Server) {
	from := sort.Search(len(list), func(i int) bool { return list[i].Backend >= name })
	to := sort.Search(len(list), func(i int) bool { return list[i].Backend > name })
	return list[:from], list[from:to], list[to:]
}

// readFor reads as much of a worker as a file is compared with. For a partial file, it must be the worker of the latest Sync.
func readFor(ctx context.Context, r *haproxyapi.Round, want *parsedFile, latestPID int) (*runningWorker, error) {
	if want.scope == nil {
		return readWorker(ctx, r)
	}
	if r.PID != latestPID || r.Generation != want.generation {
		return nil, errNeedsFullSync
	}
	worker := &runningWorker{pid: r.PID, generation: r.Generation, backends: map[string]runningServers{}}
	for _, name := range want.scope {
		if err := worker.readBackend(ctx, r, name); err != nil {
			return nil, err
		}
	}
	return worker, nil
}

// readBackend adds one backend to a partial worker. It asks for the statistics by the backend's id, because a frontend may have the same name.
func (worker *runningWorker) readBackend(ctx context.Context, a haproxyapi.Sender, name string) error {
	if haproxyapi.CheckCommand(name) != nil { // The operator has named it.
		return errNeedsFullSync
	}
	state, err := a.Send(ctx, haproxyapi.CmdState+" "+name)
	if err != nil {
		return err
	}
	proxy := cmp.Or(backendID(state), name)
	stat, err := a.Send(ctx, fmt.Sprintf("%s %s 6 -1", haproxyapi.CmdStat, proxy)) // The backend and its servers.
	if err != nil {
		return err
	}
	var one runningWorker
	if one.readStat(stat) != nil || one.backends[name] == nil || one.readState(state) != nil {
		return errNeedsFullSync
	}
	worker.backends[name], worker.proxies = one.backends[name], append(worker.proxies, proxy)
	worker.externallyChecked = append(worker.externallyChecked, one.externallyChecked...)
	return nil
}

// backendID finds it in the state of one backend. It is empty if the backend has no servers.
func backendID(state string) (id string) {
	ids := table{haproxyapi.CmdState, ' ', []string{"be_id"}}
	_ = ids.read(strings.TrimPrefix(state, "1\n"), func(r *record) { id = r.text("be_id") }) // readState checks it.
	return id
}
