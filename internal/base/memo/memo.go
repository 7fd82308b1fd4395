// Package memo caches a result that is costly to compute, and bounds both the CPU time that it takes and the time that a caller waits.
package memo

import (
	"sync"
	"time"
)

const (
	minAge = time.Second
	// A result is used for pauseFactor times as long as it took, but no longer than maxAge.
	pauseFactor = 20
	maxAge      = 30 * time.Second
)

// A Value is such a result. It costs nothing while nobody asks, and is safe for concurrent use.
type Value[T any] struct {
	compute func() T
	maxWait time.Duration

	mu      sync.Mutex // guards the fields below
	latest  T
	expires time.Time
	running chan struct{} // closed when the computation ends; nil without one
}

// New returns a value for which callers wait up to maxWait. Calls of compute never overlap.
func New[T any](compute func() T, maxWait time.Duration) *Value[T] {
	return &Value[T]{compute: compute, maxWait: maxWait}
}

// Get returns a recent result. If a new one takes too long, it returns the previous one, or at first the zero value.
func (v *Value[T]) Get() T {
	if done := v.refresh(); done != nil {
		select {
		case <-done:
		case <-time.After(v.maxWait):
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.latest
}

// refresh starts a computation if one is due, and returns the one that runs.
func (v *Value[T]) refresh() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.running == nil && !time.Now().Before(v.expires) {
		v.running = make(chan struct{})
		go v.run()
	}
	return v.running
}

func (v *Value[T]) run() {
	began := time.Now()
	result := v.compute()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.latest = result
	v.expires = time.Now().Add(min(max(minAge, pauseFactor*time.Since(began)), maxAge))
	close(v.running)
	v.running = nil
}
