package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"
)

const (
	// retryInterval is how often a failed operation is tried again.
	retryInterval = 100 * time.Millisecond
	// slowAfter is how long a commit may take before the disk counts as faulty.
	slowAfter = 2 * time.Second
)

// faults makes failed disk operations wait until they succeed, because the database cannot go on
// after an error. A failed sync is never tried again: the system may have dropped the data, and
// only a restart can tell what is on disk.
type faults struct {
	log *slog.Logger

	mu       sync.Mutex
	armed    bool          // failed operations wait; before that they return their error
	ended    bool          // failed operations do not wait any more, because the journal is closed
	waiting  int           // how many operations wait
	err      error         // why they wait
	refusing chan struct{} // closed while err is set
	fatal    error         // why nothing more can be kept, nil if it can
	failed   chan struct{} // closed when fatal is set
	released chan struct{} // closed when waiting operations must fail
	began    time.Time     // start of the current commit; zero for none
}

func newFaults(log *slog.Logger) *faults {
	return &faults{
		log: log, refusing: make(chan struct{}), failed: make(chan struct{}), released: make(chan struct{}),
	}
}

// arm makes failed operations wait from now on.
func (f *faults) arm() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.armed = true
}

// end makes all waiting operations fail, and later ones too.
func (f *faults) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.armed {
		f.armed = false
		close(f.released)
	}
	f.ended = true
	f.failLocked(errClosed)
}

// retry repeats an operation until it succeeds.
func (f *faults) retry(op func() error) error {
	err := op()
	if err == nil || !isDiskFault(err) || !f.begin(err) {
		return err
	}
	defer f.resume()
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for {
		select {
		case <-f.released:
			return err
		case <-retry.C:
		}
		if err = op(); err == nil || !isDiskFault(err) {
			return err
		}
	}
}

// isDiskFault tells whether an error is a fault of the disk, not of the request.
func isDiskFault(err error) bool {
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrClosed)
}

// begin notes that an operation waits. It reports false if it must not wait.
func (f *faults) begin(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.armed {
		return false
	}
	if f.waiting++; f.waiting == 1 {
		if f.err == nil {
			close(f.refusing)
		}
		f.err = err
		f.log.Error("disk writes are failing; keys without a TTL cannot be written until the disk recovers", "error", err)
	}
	return true
}

// resume notes that an operation waits no more.
func (f *faults) resume() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting--; f.waiting > 0 || f.fatal != nil || !f.armed {
		return
	}
	f.err, f.refusing = nil, make(chan struct{})
	f.log.Info("disk writes recovered")
}

// refusal returns a channel that is closed while operations wait.
func (f *faults) refusal() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refusing
}

// fail notes that nothing more can be kept.
func (f *faults) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failLocked(err)
}

// corrupt is fail for damage that was found on disk. While the journal is being opened, opening
// goes on, so that the journal can be closed again.
func (f *faults) corrupt(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.armed {
		f.failLocked(err)
	} else if f.fatal == nil {
		f.fatal = err
	}
}

// background handles an error of the database's background work. The database would try that work
// again at once, for ever and without a pause. While the journal is being opened, failed
// operations do not wait; so this ends the opening and blocks the background work.
func (f *faults) background(err error) {
	if f.failOpening(err) {
		select {}
	}
}

// failOpening is fail while the journal is being opened. It reports false at any other time.
func (f *faults) failOpening(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.armed || f.ended {
		return false
	}
	if f.fatal == nil {
		f.fatal = err
	}
	f.failLocked(err)
	return true
}

// stuck returns why the database has stopped for good, nil if it has not.
func (f *faults) stuck() error {
	select {
	case <-f.failed:
		return f.now()
	default:
		return nil
	}
}

func (f *faults) failLocked(err error) {
	select {
	case <-f.failed:
		return
	default:
		close(f.failed)
	}
	if f.fatal == nil {
		f.fatal = fmt.Errorf("%w; restart the node", err)
	}
	if f.armed {
		f.log.Error("persistence stopped after a disk failure; reads and leases still work; fix the disk and restart the node", "error", err)
	}
}

// start and finish mark the time of a commit.
func (f *faults) start() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.began = time.Now()
}

func (f *faults) finish() (took time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	took = time.Since(f.began)
	f.began = time.Time{}
	return took
}

// now returns what is wrong now, nil if nothing is.
func (f *faults) now() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.fatal != nil:
		return f.fatal
	case f.err != nil:
		return f.err
	case !f.began.IsZero() && time.Since(f.began) > slowAfter:
		return fmt.Errorf("the disk has not responded for %v", time.Since(f.began).Round(100*time.Millisecond))
	default:
		return nil
	}
}

// failArmed is fail while failed operations wait. It reports false when they do not.
func (f *faults) failArmed(err error) bool {
	f.mu.Lock()
	armed := f.armed
	f.mu.Unlock()
	if armed {
		f.fail(err)
	}
	return armed
}
