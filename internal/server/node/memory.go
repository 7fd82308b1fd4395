package node

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"rollcall/internal/base/sleep"
)

const (
	// memoryInterval is how often a node looks whether it can give memory back.
	memoryInterval = 20 * time.Second
	// idleBytes is what an idle node allocates at most in that time.
	idleBytes = 8 << 20
	// worthBytes is what a node has to have allocated before it gives memory back. That costs a whole garbage collection.
	worthBytes = 32 << 20
)

// giveMemoryBack gives free memory back to the system whenever the node has worked and is idle. Go itself would do so minutes later, and
// only in part.
func giveMemoryBack(ctx context.Context) {
	var use memoryUse
	for sleep.For(ctx, memoryInterval) {
		if use.isWorthFreeing(allocated()) {
			debug.FreeOSMemory()
		}
	}
}

// allocated returns how many bytes the process has allocated since it started.
func allocated() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// memoryUse has what the process had allocated when it was last looked at, and when it last gave memory back.
type memoryUse struct{ looked, freed uint64 }

// isWorthFreeing tells whether the process is idle and has worked since the last time.
func (u *memoryUse) isWorthFreeing(allocated uint64) bool {
	idle := allocated-u.looked < idleBytes
	u.looked = allocated
	if !idle || allocated-u.freed < worthBytes {
		return false
	}
	u.freed = allocated
	return true
}
