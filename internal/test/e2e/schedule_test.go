package e2e

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"rollcall/internal/test/testenv"
)

// Tests overlap, but only so far that timeouts and heartbeats keep their meaning. Each test that starts a program begins with one of the
// functions below in place of t.Parallel, or with testenv.Long to run alone. There are several queues, so that a long test does not start last.
var (
	queueSlots   = 2 * int64(max(2, runtime.GOMAXPROCS(0)))
	longQueue    = semaphore.NewWeighted(queueSlots)
	shortQueue   = semaphore.NewWeighted(2 * queueSlots)
	machineQueue = semaphore.NewWeighted(queueSlots / 4)
	// sharedSlots limits long and short tests together, so the short ones get the slots that no long one needs.
	sharedSlots = semaphore.NewWeighted(2 * queueSlots)
)

// runsIdle is for a long test that needs almost no CPU once it has started. It takes no slot.
func runsIdle(t *testing.T) {
	t.Helper()
	testenv.Long(t)
	t.Parallel()
	awaitSpareCPU(t)
}

// runsLong is for a test that takes half a minute or more, and mostly waits.
func runsLong(t *testing.T) { t.Helper(); enqueue(t, longQueue, 1) }

// runsMachines is for a test that boots machines with systemd, and takes over a minute.
func runsMachines(t *testing.T) { t.Helper(); enqueue(t, machineQueue, 1) }

// runsManySites is for a long test with so many processes that they need half a core.
func runsManySites(t *testing.T) { t.Helper(); enqueue(t, longQueue, 2) }

// runsLight is for a test that takes seconds, and a fraction of a core.
func runsLight(t *testing.T) { t.Helper(); enqueue(t, shortQueue, 1) }

// runsHeavy is for a test that keeps a core busy.
func runsHeavy(t *testing.T) { t.Helper(); enqueue(t, shortQueue, 2) }

// enqueue waits for slots, and holds them until the test has cleaned up. Its subtests must not take any.
func enqueue(t *testing.T, queue *semaphore.Weighted, slots int64) {
	t.Helper()
	testenv.Long(t)
	t.Parallel()
	takeSlots(t, queue, slots)
	if queue != machineQueue { // Its tests run in sequence, and take longest.
		takeSlots(t, sharedSlots, slots)
		awaitSpareCPU(t)
	}
}

func takeSlots(t *testing.T, from *semaphore.Weighted, slots int64) {
	t.Helper()
	must(t, from.Acquire(t.Context(), slots))
	t.Cleanup(func() { from.Release(slots) })
}

// maxRunQueue is the number of runnable threads per core above which no further test starts. It keeps the cores busy, and a process
// still starts in a fraction of a second.
const maxRunQueue = 3

var (
	admission    sync.Mutex // held by the next test to start
	runningTests atomic.Int64
)

// awaitSpareCPU starts tests one at a time, while the run queue is short. Slots alone do not limit the load, because a test needs most
// of its CPU while it starts its programs. A few tests always run, so that other work on the machine cannot stop the suite.
func awaitSpareCPU(t *testing.T) {
	t.Helper()
	admission.Lock()
	defer admission.Unlock()
	for runningTests.Load() >= queueSlots {
		if measureRunQueue() <= maxRunQueue {
			break
		}
	}
	runningTests.Add(1)
	t.Cleanup(func() { runningTests.Add(-1) })
}

// measureRunQueue returns the mean number of runnable threads per core during the next half second, or 0 if the system does not say.
func measureRunQueue() float64 {
	const samples = 10
	sum := 0
	for range samples {
		text, err := os.ReadFile("/proc/loadavg")
		if err != nil {
			return 0
		}
		var average float64
		var runnable int
		if _, err := fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable); err != nil {
			return 0
		}
		sum += runnable
		time.Sleep(time.Second / 2 / samples)
	}
	return float64(sum) / samples / float64(runtime.NumCPU())
}

// pollSlowly waits for a condition that is expensive to check, and returns how long that took. The pauses grow to half a second.
func pollSlowly(t *testing.T, limit time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	began := time.Now()
	for pause := 50 * time.Millisecond; !ok(); pause = min(2*pause, time.Second/2) {
		if time.Since(began) > limit {
			t.Fatalf("not within %v: %s", limit, what)
		}
		time.Sleep(pause)
	}
	return time.Since(began).Round(100 * time.Millisecond)
}
