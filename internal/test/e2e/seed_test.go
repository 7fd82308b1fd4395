package e2e

import (
	"flag"
	"math/rand/v2"
	"sync"
	"testing"
)

var seedFlag = flag.Uint64("seed", 1, "seed of the tests that draw their events; 0 picks a new one")

var newSeed = sync.OnceValue(rand.Uint64)

// runSeed returns the seed of this run, and logs it.
func runSeed(t *testing.T) uint64 {
	t.Helper()
	seed := *seedFlag
	if seed == 0 {
		seed = newSeed()
	}
	t.Logf("-seed=%d", seed)
	return seed
}
