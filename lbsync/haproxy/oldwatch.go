package haproxy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/procs"
)

const (
	// oldPauseFactor keeps the reads of all old workers to a tenth of the time, as far as maxOldPause allows.
	oldPauseFactor = 10
	maxOldPause    = 5 * time.Second
	// uptimeSlack is the error of a worker's uptime, which the master reports in seconds.
	uptimeSlack = 2 * time.Second
)

// An oldWatch reads old workers in the background, for the driver and the route map. It is safe for concurrent use.
//
// Nobody can change the servers of a stopping worker, and it accepts no clients. So its latest answer stays in use if it hangs afterwards,
// and it holds up no drain of another host.
type oldWatch struct {
	master    haproxyapi.Sender
	slots     chan struct{} // see [maxOldCommands]
	keepAlive func() time.Duration
	// changed is set when the routes that old workers can serve may be others.
	changed atomic.Bool

	mu       sync.Mutex
	workers  map[int]*watchedWorker // by process id
	departed departures
}

type watchedWorker struct {
	latest  oldWorker
	seenAt  time.Time     // when the master first listed it
	reading chan struct{} // closed when the open read ends; nil for none
	askedAt time.Time     // when the latest read began
	dueAt   time.Time     // when the next one may begin
	failed  bool          // whether the latest read that has ended did
	// unansweredSince is the start of the oldest unanswered read. A successful read resets it.
	unansweredSince time.Time
}

func newOldWatch(master haproxyapi.Sender, keepAlive func() time.Duration) *oldWatch {
	return &oldWatch{master: master, keepAlive: keepAlive, slots: make(chan struct{}, maxOldCommands), workers: map[int]*watchedWorker{}}
}

// poll returns what is known of these workers, and forgets all others. It waits only for first answers, and only briefly.
func (o *oldWatch) poll(ctx context.Context, list []haproxyapi.Process) map[int]oldWorker {
	began := time.Now()
	watched := o.startReads(context.WithoutCancel(ctx), list)
	known := make(map[int]oldWorker, len(watched))
	for pid, p := range watched {
		w := o.get(p)
		if w.reading != nil && !w.latest.isStopping() && !w.failed {
			select {
			case <-w.reading:
			case <-time.After(time.Until(w.askedAt.Add(oldTimeout))):
			case <-ctx.Done():
			}
			w = o.get(p)
		}
		w.latest.answered = w.latest.isStopping() || w.reading == nil && !w.failed && !w.askedAt.Before(began)
		w.latest.hangs = !w.unansweredSince.IsZero() && time.Since(w.unansweredSince) >= maxOldPause
		known[pid] = w.latest
	}
	return known
}

// noteDepartures compares old workers with all backends of the serving one, which was read by some time.
func (o *oldWatch) noteDepartures(old []oldWorker, serving map[string]runningServers, readBy time.Time) departures {
	o.mu.Lock()
	defer o.mu.Unlock()
	previous := o.departed
	o.departed = previous.next(old, serving, readBy)
	if !maps.Equal(o.departed, previous) {
		o.changed.Store(true)
	}
	return o.departed
}

func (o *oldWatch) departures() departures {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.departed
}

func (o *oldWatch) get(w *watchedWorker) watchedWorker {
	o.mu.Lock()
	defer o.mu.Unlock()
	return *w
}

// startReads starts those that are due, and returns the workers of the list.
func (o *oldWatch) startReads(ctx context.Context, list []haproxyapi.Process) map[int]*watchedWorker {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(o.workers, func(pid int, w *watchedWorker) bool { // In a container, a younger process may have the same id.
		return !slices.ContainsFunc(list, func(p haproxyapi.Process) bool { return p.PID == pid && p.Uptime+uptimeSlack >= now.Sub(w.seenAt) })
	})
	for _, p := range list {
		w := o.workers[p.PID]
		if w == nil {
			to := &oldSender{worker: haproxyapi.Worker{Master: o.master, PID: p.PID}, turn: make(chan struct{}, 1), slots: o.slots}
			w = &watchedWorker{latest: oldWorker{to: to}, seenAt: now}
			o.workers[p.PID] = w
		}
		if w.reading == nil && (!w.latest.isStopping() || !now.Before(w.dueAt)) {
			w.reading, w.askedAt = make(chan struct{}), now
			w.unansweredSince = cmp.Or(w.unansweredSince, now)
			go o.read(ctx, w)
		}
	}
	return maps.Clone(o.workers)
}

func (o *oldWatch) read(ctx context.Context, w *watchedWorker) {
	next, err := o.get(w).latest.reread(ctx, o.keepAlive)
	o.mu.Lock()
	defer o.mu.Unlock()
	w.failed = err != nil
	if !w.failed {
		if next.hasOnlyStreams != w.latest.hasOnlyStreams {
			o.changed.Store(true)
		}
		w.latest = next
		w.unansweredSince = time.Time{}
	}
	w.dueAt = time.Now().Add(min(time.Since(w.askedAt)*time.Duration(oldPauseFactor*len(o.workers)), maxOldPause))
	close(w.reading)
	w.reading = nil
}

const (
	// maxOldCommands is how many commands to old workers may be open. The master accepts ten connections, and keeps each until its worker
	// has replied, even if the client has left. Without a free one, lbsync cannot reload.
	maxOldCommands = 6
	// oldReplyTimeout is practically none, because giving up would not free the master's connection.
	oldReplyTimeout = 365 * 24 * time.Hour
	// oldHangTime is how long a command may be open before its worker counts as hung.
	oldHangTime = 500 * time.Millisecond
)

var errOldWorkerHangs = errors.New("an old HAProxy worker is not responding")

// An oldSender sends an old worker one command at a time, and fails immediately while the worker hangs. It is safe for concurrent use.
type oldSender struct {
	worker haproxyapi.Worker
	turn   chan struct{}             // one slot: a command is open
	slots  chan struct{}             // the same for all old workers
	since  atomic.Pointer[time.Time] // when the open command began; nil for none
}

// Send returns when ctx ends, but its command stays open until the worker replies or exits.
func (s *oldSender) Send(ctx context.Context, command string, more ...string) (string, error) {
	if err := s.acquire(ctx); err != nil {
		return "", err
	}
	var reply string
	done := make(chan error, 1)
	go func() {
		var err error
		reply, err = s.worker.Send(context.WithoutCancel(ctx), command, more...)
		<-s.slots
		s.endTurn()
		done <- err
	}()
	select {
	case err := <-done:
		return reply, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// acquire takes the turn and a slot.
func (s *oldSender) acquire(ctx context.Context) error {
	patience := oldHangTime
	if since := s.since.Load(); since != nil {
		patience -= time.Since(*since)
	}
	if ctx.Err() != nil || procs.IsSuspended(s.worker.PID, "haproxy") {
		return errOldWorkerHangs
	}
	select {
	case s.turn <- struct{}{}:
	case <-time.After(patience):
		return errOldWorkerHangs
	case <-ctx.Done():
		return ctx.Err()
	}
	s.since.Store(new(time.Now()))
	select {
	case s.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		s.endTurn()
		return ctx.Err()
	}
}

func (s *oldSender) endTurn() {
	s.since.Store(nil)
	<-s.turn
}
