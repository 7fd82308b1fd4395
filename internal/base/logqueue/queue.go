// Package logqueue keeps a slow, stalled or closed log stream from blocking the program that logs.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxBytes     = 8 << 20         // of lines that wait for the stream
	flushTimeout = 2 * time.Second // for all of them, in Close
	tailBytes    = 8 << 10         // of the newest lines, which get another chance after that
	tailTimeout  = time.Second
)

// A Queue writes lines to a stream in the background. When it is full it drops the oldest: the newest say why a program exits.
// It is safe for concurrent use.
type Queue struct {
	stream  io.Writer
	notice  func(dropped uint64) []byte
	dropped atomic.Uint64
	done    chan struct{} // closed when run has returned

	mu      sync.Mutex // guards what follows; never held during a write to the stream
	changed sync.Cond
	lines   [][]byte
	size    int // bytes in lines
	closed  bool
}

// New returns a Queue, which must be closed. The line that notice returns takes the place of dropped lines.
func New(stream io.Writer, notice func(dropped uint64) []byte) *Queue {
	q := &Queue{stream: stream, notice: notice, done: make(chan struct{})}
	q.changed.L = &q.mu
	go q.run()
	return q
}

// Write queues one line. It never blocks or fails.
func (q *Queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines = append(q.lines, bytes.Clone(line))
	q.size += len(line)
	q.trim(maxBytes)
	q.changed.Signal()
	return len(line), nil
}

// Dropped returns the number of lines that had no room, or that the stream has refused. It is 0 for a nil Queue.
func (q *Queue) Dropped() uint64 {
	if q == nil {
		return 0
	}
	return q.dropped.Load()
}

// Close waits a limited time until the queued lines are written. A stream that is too slow for all of them gets the last ones.
// It does nothing for a nil Queue.
func (q *Queue) Close() {
	if q == nil {
		return
	}
	q.flush(maxBytes, flushTimeout)
	q.flush(tailBytes, tailTimeout)
}

// flush waits until the newest lines, up to limit bytes, are written.
func (q *Queue) flush(limit int, timeout time.Duration) {
	q.mu.Lock()
	q.closed = true
	q.trim(limit)
	q.changed.Signal()
	q.mu.Unlock()
	select {
	case <-q.done:
	case <-time.After(timeout):
	}
}

// trim drops lines until limit bytes or one line is left. The caller holds mu.
func (q *Queue) trim(limit int) {
	for q.size > limit && len(q.lines) > 1 {
		q.pop()
		q.dropped.Add(1)
	}
}

// pop removes the oldest line. The caller holds mu.
func (q *Queue) pop() []byte {
	line := q.lines[0]
	q.lines[0], q.lines = nil, q.lines[1:]
	q.size -= len(line)
	return line
}

// next waits for a line, and returns it with the total of lines dropped before it. ok is false once the queue is closed and empty.
func (q *Queue) next() (line []byte, dropped uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) == 0 {
		if q.closed {
			return nil, 0, false
		}
		q.changed.Wait()
	}
	return q.pop(), q.dropped.Load(), true
}

// run writes line by line: a pipe mixes larger writes with those of other processes.
func (q *Queue) run() {
	defer close(q.done)
	var reported uint64
	for {
		line, dropped, ok := q.next()
		if !ok {
			return
		}
		if dropped > reported {
			line = append(q.notice(dropped-reported), line...)
		}
		if _, err := q.stream.Write(line); err != nil {
			q.dropped.Add(1)
		} else {
			reported = dropped
		}
	}
}
