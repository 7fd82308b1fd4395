package guard

import (
	"testing"
	"time"

	"rollcall/internal/model/pool"
)

// BenchmarkGuard observes and decides for 4,000 hosts: unchanged, with one host's weight changing, with all of them held.
func BenchmarkGuard(b *testing.B) {
	present := make([]pool.Member, 4000)
	for i := range present {
		present[i] = pool.Member{Key: hostKey(i), Server: hostServer(i)}
	}
	unknown := func(_, _ string) Cause { return CauseUnknown }
	for _, bb := range []struct {
		name string
		view func(i int) []pool.Member
	}{
		{"unchanged", func(int) []pool.Member { return present }},
		{"weight", func(i int) []pool.Member { present[7].Server.Weight = 1 + i%200; return present }},
		{"held", func(i int) []pool.Member { return present[:1+i%2] }},
		{"all come and are held", func(i int) []pool.Member { return present[:1+i%2*3999] }},
	} {
		b.Run(bb.name, func(b *testing.B) {
			now := time.Unix(0, 0)
			g := New(testPolicy(nil))
			g.Observe(now, present, unknown)
			g.Decide(now)
			for i := 0; b.Loop(); i++ {
				now = now.Add(time.Millisecond)
				g.Observe(now, bb.view(i), unknown)
				g.Decide(now)
			}
		})
	}
	b.Run("decide unchanged", func(b *testing.B) {
		now := time.Unix(0, 0)
		g := New(testPolicy(nil))
		g.Observe(now, present, unknown)
		for b.Loop() {
			g.Decide(now)
		}
	})
}
