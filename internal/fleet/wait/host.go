package wait

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/registry/client"
)

// LingerTime is how long a removed host has to go on serving if no balancer reports that it has let go of it. Those that follow the registry
// have done so by then, and those that had no other host may have got one.
const LingerTime = 5 * time.Second

// rereadPeriod is how often a host's wait reads the registry without an event.
const rereadPeriod = 2 * time.Second

// Options say what a [Host] waits for.
type Options struct {
	// Key is that of the host's entry.
	Key  string
	Goal hoststate.Goal
	// ValueIsUnique says that the entry gets a value that it never had before, and is removed after that at the earliest. Then the wait
	// seldom has to write to the registry.
	ValueIsUnique bool
	// OwnMarks are the ids of the drain marks that the caller has just written. A report that confirms one needs no question.
	OwnMarks []string
	// Checks are those that the caller has begun for this wait. It may be nil.
	Checks *Checks
	// Min is how many balancers have to report; there is always at least one.
	Min int
	// Total is the time that a timeout's error names, if this wait gets only a part of it.
	Total time.Duration
	// Progress gets a line for each balancer that meets the condition, and for each of which that is unknown. It may be nil.
	Progress io.Writer
}

// A Host waits until all balancers serve a host, or until none uses it any more. It remembers what they have reported, also from one wait
// to the next.
type Host struct {
	condition     condition
	src           snapshot.Source
	progress      io.Writer
	valueIsUnique bool
	ownMarks      []string
	total         time.Duration

	// addrs are the addresses that the entry has had since the first read. willStop is true once the host was drained while it ran.
	addrs    []netip.AddrPort
	willStop bool
	question question
	checks   *Checks // nil between two waits
	census   Census
	// By the ids of balancers: their latest answers that were worth a line, and whether they have had the host.
	answers map[string]Answer
	listed  map[string]bool
	// excluding has the ids of the balancers that have excluded the host.
	excluding map[string]bool
	// holders are the labels of the balancers that have held the host under another prefix.
	holders map[string]bool
	// began is the time of the first check. away is true while the registry does not answer, and back is when it did again.
	began, back time.Time
	away        bool
	// removed is when a check first found no entry; zero while there is one.
	removed time.Time
	// recheckAt is when the result of the latest check changes without an event, or zero if it does not.
	recheckAt time.Time
	// reasons say why the condition was not met at the latest check; unknown is that of an [Error].
	reasons string
	unknown bool
}

// ForHost fails if the key is not in a directory: balancers follow directories.
func ForHost(src snapshot.Source, o Options) (*Host, error) {
	w := &Host{
		condition: condition{key: path.Clean("/" + o.Key), goal: o.Goal, min: o.Min}, src: src, progress: cmp.Or(o.Progress, io.Discard),
		valueIsUnique: o.ValueIsUnique, ownMarks: o.OwnMarks, total: o.Total, checks: o.Checks,
		census: Census{}, answers: map[string]Answer{}, listed: map[string]bool{}, holders: map[string]bool{},
		excluding: map[string]bool{},
	}
	if len(snapshot.Above(w.condition.key)) == 0 {
		return nil, fmt.Errorf("%s: not a key in a directory", o.Key)
	}
	return w, nil
}

// Wait returns nil when the condition is met, and an [*Error] if that takes longer than limit. It fails if the registry does
// not answer at the start. Later it continues while the registry does not answer.
func (w *Host) Wait(ctx context.Context, limit time.Duration) error {
	deadline := time.Now().Add(limit)
	first, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	w.question.id = "" // An answer from an earlier wait says nothing of now.
	w.checks = cmp.Or(w.checks, NewChecks(w.src, limit))
	defer func() { w.checks = nil }()
	index, isMet, err := w.check(first)
	if isMet || err != nil && first.Err() == nil {
		return err
	}
	watcher := Watch(ctx, w.src.Client, rereadPeriod, index, w.keys()...)
	defer watcher.Close()
	watcher.WakeAt(w.recheckAt)
	isMet, err = watcher.Until(ctx, deadline, func(ctx context.Context) (bool, error) {
		_, isMet, err := w.check(ctx)
		if err == nil { // A failed check leaves recheckAt unchanged, and a time in the past would cause a busy loop.
			watcher.WakeAt(w.recheckAt)
		}
		return isMet, err
	})
	if isMet || err != nil {
		return err
	}
	reasons := cmp.Or(w.reasons, "no response from the registry")
	return Timeout(w.unknown, dirs.HostName(w.condition.key), w.condition.wanted(), cmp.Or(w.total, limit), reasons)
}

// WaitOrLast is [Host.Wait] that does not wait for balancers that have no other host. They go on sending it requests until it ends.
func (w *Host) WaitOrLast(ctx context.Context, limit time.Duration) error {
	if w.condition.goal == hoststate.Gone {
		w.condition.goal = hoststate.GoneOrLast
		defer func() { w.condition.goal = hoststate.Gone }()
	}
	return w.Wait(ctx, limit)
}

// Balancers returns how many balancers follow a directory above the key, the silent ones too, or hold a leaving host under another prefix.
func (w *Host) Balancers(ctx context.Context) (int, error) {
	s, err := w.read(ctx)
	return len(s.Balancers) + len(s.holders), err
}

// keys returns those whose changes matter.
func (w *Host) keys() []string {
	keys := append(ReportDirs(w.src, snapshot.Above(w.condition.key)), w.condition.key, drain.Key(w.condition.key))
	if w.condition.goal.NeedsHealth() {
		keys = append(keys, healthcheck.Key(w.condition.key))
	}
	return keys
}

// ReportDirs returns the directories of the reports about some prefixes.
func ReportDirs(src snapshot.Source, prefixes []string) (dirs []string) {
	for _, root := range src.Roots() {
		for _, prefix := range prefixes {
			dirs = append(dirs, reports.Dir(root, prefix))
		}
	}
	return dirs
}

// check reads the registry and checks the condition once. It also returns an index from which watches can continue.
func (w *Host) check(ctx context.Context) (index uint64, isMet bool, err error) {
	s, err := w.read(ctx)
	if err == nil {
		s.question, err = w.ask(ctx, s)
	}
	if err != nil {
		return 0, false, err
	}
	unchecked, err := w.lacksCheck(ctx, s)
	if err != nil {
		return 0, false, err
	}
	open, areUnknown := unmet(w.judge(ctx, s))
	w.recheckAt = cmp.Or(w.recheckAt, w.checks.Due())
	missing, hint := w.condition.missing(s), w.condition.hint(s)
	if missing == "" {
		hint = cmp.Or(hint, unchecked)
	}
	w.unknown = areUnknown && missing == "" && hint == ""
	w.reasons = strings.Join(slices.DeleteFunc([]string{missing, hint, Join(open)}, func(reason string) bool { return reason == "" }), "; ")
	return s.Index, missing == "" && unchecked == "" && len(open) == 0, nil
}

// lacksCheck says why the host's own health check does not meet the goal yet; empty if it does.
func (w *Host) lacksCheck(ctx context.Context, s observation) (reason string, err error) {
	switch {
	case !w.condition.goal.NeedsHealth():
		return "", nil
	case s.IsDrained: // It may be getting another release.
		delete(w.checks.hosts, w.condition.key)
		return "it is drained", nil
	}
	return w.checks.Lacks(ctx, w.condition.key, s.Registration)
}

// note prints an answer that is met or unknown now, and was not before.
func (w *Host) note(id string, a Answer) {
	if before := w.answers[id]; a.IsMet() && !before.IsMet() || a.IsUnknown() && !before.IsUnknown() {
		fmt.Fprintln(w.progress, text.Printable(a.String()))
	}
	w.answers[id] = a
}

func (w *Host) read(ctx context.Context) (s observation, err error) {
	defer func() {
		switch {
		case err == nil && w.away:
			w.away, w.back = false, time.Now()
		case client.IsUnavailable(err) && ctx.Err() == nil: // Otherwise the wait has ended, and not the registry.
			w.away = true
		}
	}()
	if s.Host, err = w.src.ReadHost(ctx, w.condition.key); err != nil {
		return s, err
	}
	if server, _ := hoststate.Parse(s.Value); s.Exists { // A value that cannot be used has not ended.
		w.willStop = (w.willStop || s.IsDrained) && !server.Ended
	}
	w.addrs = w.condition.addresses(s, w.addrs)
	s.addrs = w.addrs
	for i := range s.Balancers {
		if b := &s.Balancers[i]; b.Excludes(w.condition.name(b)) {
			w.excluding[idOf(b)] = true
		}
	}
	s.excluding = w.excluding
	s.holders = w.askHolders(s)
	s.successors, err = w.readSuccessors(ctx, s)
	return s, err
}

// askHolders returns the answers of the balancers that hold a leaving host under another prefix, or did so earlier.
func (w *Host) askHolders(s observation) (answers []Answer) {
	if !w.condition.goal.IsDeparture() {
		return nil
	}
	for _, e := range s.Roster {
		v := hoststate.Verdict{Reason: hoststate.Absent}
		if prefix := e.HoldsElsewhere(w.condition.key, s.addrs); prefix != "" {
			v = hoststate.Verdict{Reason: hoststate.OtherPrefix, Detail: prefix}
			w.holders[e.Label()] = true
		}
		if w.holders[e.Label()] {
			answers = append(answers, answerOf(IdentityOf(reports.HeaderOf(e.Member)), v, v.SafeToStop()))
		}
	}
	return answers
}

// readSuccessors looks for the entries for which balancers serve the addresses of a host that is to go: it may have got a new key. A host
// that was drained has none. Its machine is about to stop, under whatever keys it gets requests.
func (w *Host) readSuccessors(ctx context.Context, s observation) (map[netip.AddrPort]string, error) {
	found := map[netip.AddrPort]string{}
	if !w.condition.goal.IsDeparture() || w.willStop {
		return found, nil
	}
	for _, b := range s.Balancers {
		for _, h := range b.Hosts {
			if s.excluding[idOf(&b)] && h.Addr.Addr().IsLoopback() {
				continue
			}
			if !h.Serves() || h.Key == reports.Unknown || !slices.Contains(s.addrs, h.Addr) {
				continue
			}
			key := path.Join(b.Prefix, h.Key)
			if key == w.condition.key || found[h.Addr] != "" {
				continue
			}
			entry, _, err := w.src.Get(ctx, key)
			if err != nil && !errors.Is(err, snapshot.ErrIsDir) {
				return nil, err
			}
			if reports.ValueHash(entry.Value) == h.Hash && hoststate.WantsTraffic(entry.Value) {
				found[h.Addr] = key
			}
		}
	}
	return found, nil
}

// ConfirmGone is called when no load balancer uses the host of a key any more. It fails unless that also holds for everything else that
// the name may refer to, because the caller is about to stop a machine by that name.
func ConfirmGone(ctx context.Context, src snapshot.Source, name snapshot.Name, key string) error {
	if _, isKey := name.Key(); isKey {
		return nil
	}
	blindSpot, err := src.Namesakes(ctx, name, key)
	if blindSpot != "" {
		return Errorf(true, "%s is gone, but %q may also name a host that is still in use: %s; to wait for this host only, use its key", key, string(name), blindSpot)
	}
	return err
}
