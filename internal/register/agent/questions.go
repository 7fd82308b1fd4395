package agent

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/healthcheck"
	"rollcall/registry/client"
)

const (
	// freshPasses is how many checks in a row answer a question. After a graceful reload, an old worker may still get the first one.
	freshPasses = 2
	// A wait repeats its question whenever the answer has expired. The agent forgets one after questionMemory, and keeps maxQuestions.
	questionMemory = 3 * healthcheck.TTL
	maxQuestions   = 100
	// rereadPause is the time between two reads of the questions while the node refuses the watch.
	rereadPause = 5 * time.Second
)

// questions are the requests of waits for a new check; see [healthcheck.Message]. The methods may be called concurrently.
type questions struct {
	// needed is how many checks must pass after a question. It is 0 for a service without a check.
	needed int
	// asked signals a new question, and changed that the answer has to be written. Each has one slot.
	asked, changed chan struct{}

	mu     sync.Mutex // guards what follows
	recent []*question
	cause  string // of the latest check that concerned a question
}

type question struct {
	id       string
	askedAt  time.Time // most recently
	passes   int       // in a row
	passedAt time.Time // of the latest of these
}

// count takes a result. A regular check that passes right after an extra one shows nothing new.
func (q *question) count(hasPassed bool) {
	switch {
	case !hasPassed:
		q.passes = 0
	case q.passes == 0 || time.Since(q.passedAt) >= fastInterval:
		q.passes++
		q.passedAt = time.Now()
	}
}

func newQuestions(needed int) *questions {
	return &questions{needed: needed, asked: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
}

// add takes a question. One that is repeated gets its answer again.
func (q *questions) add(id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	notify.Wake(q.changed)
	if i := slices.IndexFunc(q.recent, func(one *question) bool { return one.id == id }); i >= 0 {
		q.recent[i].askedAt = time.Now()
		return
	}
	if len(q.recent) == maxQuestions {
		q.recent = q.recent[1:]
	}
	q.recent = append(q.recent, &question{id: id, askedAt: time.Now()})
	q.cause = ""
	notify.Wake(q.asked)
}

// pending returns the questions for which a check that begins now counts.
func (q *questions) pending() []*question {
	q.mu.Lock()
	defer q.mu.Unlock()
	select {
	case <-q.asked:
	default:
	}
	q.recent = slices.DeleteFunc(q.recent, func(one *question) bool { return time.Since(one.askedAt) > questionMemory })
	return slices.DeleteFunc(slices.Clone(q.recent), q.isPassed)
}

func (q *questions) isPassed(one *question) bool { return one.passes >= q.needed }

// note takes the result of a check that began after some questions. The cause is empty if it has passed. It returns how soon they
// need the next one, or 0 if they need none.
func (q *questions) note(pending []*question, cause string) (again time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, one := range pending {
		one.count(cause == "")
		if q.isPassed(one) || cause != q.cause {
			notify.Wake(q.changed)
		}
		q.cause = cause
		switch {
		case cause != "":
			again = defaultInterval
		case !q.isPassed(one):
			again = fastInterval
		}
	}
	return again
}

// sleep waits for the time between two checks. A new question ends it, and one that needs a further check shortens it.
func (q *questions) sleep(ctx context.Context, pause, again time.Duration) {
	if again > 0 {
		sleep.For(ctx, min(pause, again))
		return
	}
	select {
	case <-time.After(pause):
	case <-q.asked:
	case <-ctx.Done():
	}
}

func (q *questions) answer() healthcheck.Message {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := healthcheck.Message{Cause: q.cause}
	for _, one := range q.recent {
		if q.isPassed(one) {
			m.Passed = append(m.Passed, one.id)
		} else {
			m.Pending = append(m.Pending, one.id)
		}
	}
	return m
}

// answerQuestions reads the questions about the service's entry and writes the answers, until ctx ends. Failures are no faults of the service:
// an older node refuses the answers, and a wait then does without.
func (s *Service) answerQuestions(ctx context.Context, q *questions) {
	key := healthcheck.Key(s.entry.key)
	defer background(ctx, func(ctx context.Context) { s.readUnlessQuiet(ctx, key, q) })()
	for {
		select {
		case <-q.changed:
		case <-ctx.Done():
			return
		}
		_, err := s.client.Set(ctx, key, q.answer().Value(), client.SetOptions{TTL: healthcheck.TTL})
		if err != nil {
			s.logger().DebugContext(ctx, "failed to answer a wait for the health check", "error", err)
		}
		if wait.IsTransient(err) {
			sleep.For(ctx, retryPause)
			notify.Wake(q.changed)
		}
	}
}

// quiet is whether the node of the latest heartbeat has no question, and will make the agent send the next heartbeat when it has one.
// Older nodes never say that, and none does to a host that has not joined.
type quiet struct {
	is      atomic.Bool
	changed chan struct{} // one slot
}

func (q *quiet) set(is bool) {
	if q.is.Swap(is) != is {
		notify.Wake(q.changed)
	}
}

// await reports whether the entry has reached a state before ctx has ended.
func (q *quiet) await(ctx context.Context, is bool) bool {
	for q.is.Load() != is && ctx.Err() == nil {
		select {
		case <-q.changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// readUnlessQuiet reads the questions only while it has to, because a watch takes a connection of its own.
func (s *Service) readUnlessQuiet(ctx context.Context, key string, q *questions) {
	for s.quiet.await(ctx, false) {
		stop := background(ctx, func(ctx context.Context) { s.readQuestions(ctx, key, q) })
		s.quiet.await(ctx, true)
		stop()
	}
}

func (s *Service) readQuestions(ctx context.Context, key string, q *questions) {
	for ctx.Err() == nil {
		began := time.Now()
		err := s.watchQuestions(ctx, key, q)
		s.logger().DebugContext(ctx, "the watch for waits has ended", "error", err)
		sleep.For(ctx, rereadPause-time.Since(began))
	}
}

// watchQuestions returns at the first error.
func (s *Service) watchQuestions(ctx context.Context, key string, q *questions) error {
	value, index, err := s.source().Value(ctx, key)
	if err != nil {
		return err
	}
	watcher := s.client.Watch(key, client.WatchOptions{AfterIndex: index, Passive: true})
	for {
		if id := healthcheck.Parse(value).Question; id != "" {
			q.add(id)
		}
		resp, err := watcher.Next(ctx)
		if err != nil {
			return err
		}
		value = resp.Node.Value
	}
}
