package sim

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var (
	seeds    = flag.Uint64("sim.seeds", 12, "how many seeds to play")
	first    = flag.Uint64("sim.first", 1, "the first seed")
	withLogs = flag.Bool("sim.log", false, "add the programs' logs to the trace, and always print it with -v")
)

// hasRaceDetector reports whether this program has it. Then a site takes ten times the CPU.
func hasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// shortSeeds is how many seeds -short plays.
const shortSeeds = 2

// eventsPerSeed take about ten minutes of virtual time.
const eventsPerSeed = 30

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // The heap is small, and all of it is soon garbage.
	m.Run()
}

func TestSeeds(t *testing.T) {
	t.Parallel()
	count := *seeds
	if testing.Short() {
		count = min(count, shortSeeds)
	}
	for seed := *first; seed < *first+count; seed++ {
		play(t, fmt.Sprint("seed=", seed), seed, func(s *site) {
			for i := 0; i < eventsPerSeed && !s.t.Failed(); i++ {
				s.drawEvent()
				time.Sleep(s.upTo(3 * time.Second))
			}
		})
	}
}

// play runs a script on a new site. Before it, each subject gets a promise. After it, everything is repaired and checked.
func play(t *testing.T, name string, seed uint64, script func(*site)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, seed)
			defer s.close()
			s.makePromises()
			script(s)
			s.reconcile()
			s.checkNewBalancer()
		})
	})
}
