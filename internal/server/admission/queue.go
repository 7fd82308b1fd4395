// Package admission decides when a node answers a TLS handshake. One costs as much as several heartbeats, and after a restart all hosts
// come at the same time. A node that worked on all of them would finish none before its client gives up.
//
// So handshakes take turns, and these rules hold while some wait:
//   - Requests on established connections come first.
//   - Agents get every second turn. So load balancers, operators and probes do not wait behind them, and cannot starve them.
//   - Within these two groups the newest is next, because its client is the least likely to give up before the end.
//   - One whose client has left is dropped, and has cost almost nothing.
package admission

import (
	"container/list"
	"net"
	"net/http"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// overloadWait is the wait for a turn from which a node counts as overloaded.
	overloadWait = 500 * time.Millisecond
	// A handshake gives way to other work for yieldTime, at most maxYields times. So a node that is always busy still admits clients.
	yieldTime = time.Millisecond
	maxYields = 10
)

// A Queue holds the handshakes of one port. It is safe for concurrent use.
type Queue struct {
	mu     sync.Mutex // guards what follows, and the fields of a Conn that say so
	free   int        // turns
	agents list.List  // of the *Conn that wait, the oldest first
	others list.List
	served *list.List // the one of these two that has had the latest turn
}

// NewQueue returns a queue with a turn for every second core.
func NewQueue() *Queue { return &Queue{free: max(1, runtime.GOMAXPROCS(0)/2)} }

// Listen returns a listener for a server, whose connections are of the type [*Conn]. TLS goes on top of it.
func (q *Queue) Listen(server *http.Server, l net.Listener) net.Listener {
	rememberConns(server)
	return &listener{Listener: l, queue: q}
}

type listener struct {
	net.Listener
	queue *Queue
}

// Accept implements [net.Listener].
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c, queue: l.queue}, nil
}

// Waiting returns how many handshakes wait for their turn.
func (q *Queue) Waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.agents.Len() + q.others.Len()
}

// IsOverloaded reports whether a handshake has been waiting for long. Its client may be a host that needs to send a heartbeat.
func (q *Queue) IsOverloaded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return waitsLong(q.agents.Front()) || waitsLong(q.others.Front())
}

func waitsLong(e *list.Element) bool {
	return e != nil && time.Since(e.Value.(*Conn).queuedAt) >= overloadWait
}

// enter gives a connection a turn, or queues it. It reports whether it was queued.
func (q *Queue) enter(c *Conn) (isQueued bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.free > 0 {
		q.free--
		c.hasTurn.Store(true)
		return false
	}
	c.queuedAt = time.Now()
	_ = c.SetReadDeadline(c.queuedAt.Add(maxWait)) // If the connection is closed, its Read says so.
	if c.isAgent {
		c.place = q.agents.PushBack(c)
	} else {
		c.place = q.others.PushBack(c)
	}
	return true
}

// leave takes a connection out of the queue, unless it has got its turn.
func (q *Queue) leave(c *Conn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.agents.Remove(c.place) // A list ignores the elements of another.
	q.others.Remove(c.place)
}

// endTurn passes a turn on after other work has run, even if nobody is in the queue. Handshakes that have not reached it are such work.
// If each found a free turn, they would wait unseen for a core, the oldest first.
func (q *Queue) endTurn() {
	go func() {
		giveWay()
		q.passTurn()
	}()
}

func (q *Queue) passTurn() {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting := &q.others
	if waiting.Len() == 0 || waiting == q.served && q.agents.Len() > 0 {
		waiting = &q.agents
	}
	if waiting.Len() == 0 {
		q.free++
		return
	}
	q.served = waiting
	next := waiting.Remove(waiting.Back()).(*Conn)
	next.hasTurn.Store(true)
	next.interruptRead()
}

// giveWay returns when no goroutine waits for a core. Go has no priorities, and would run one handshake after the other before requests
// that have arrived in the meantime.
func giveWay() {
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for range maxYields {
		runtime.Gosched()
		metrics.Read(runnable)
		if runnable[0].Value.Uint64() == 0 {
			return
		}
		time.Sleep(yieldTime)
	}
}
