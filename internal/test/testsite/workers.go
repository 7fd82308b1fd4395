package testsite

import (
	"sync"
	"time"
)

// A workerPool is the workers of an application server. Pages and health checks wait for one in the order of their arrival, and keep their
// place when the client gives up. A pool without capacity has no limit.
type workerPool chan struct{}

// take waits for a free worker.
func (p workerPool) take() (release func()) {
	if cap(p) == 0 {
		return func() {}
	}
	p <- struct{}{}
	return func() { <-p }
}

// overload keeps so many slow jobs in the queue that each request waits for about the given time.
func (p workerPool) overload(wait time.Duration) (stop func()) {
	const job = 250 * time.Millisecond
	stopped := make(chan struct{})
	for range cap(p) * int(wait/job) {
		go func() {
			for isOver := false; !isOver; {
				release := p.take()
				select {
				case <-time.After(job):
				case <-stopped:
					isOver = true
				}
				release()
			}
		}()
	}
	return sync.OnceFunc(func() { close(stopped) })
}
