package node

import "testing"

// Memory is given back when a node has worked and is idle, once.
func TestMemoryUse(t *testing.T) {
	const mb = 1 << 20
	var use memoryUse
	for i, step := range []struct {
		allocated uint64
		want      bool
	}{
		{100 * mb, false}, // It works.
		{101 * mb, true},
		{102 * mb, false}, // There is nothing new to give back.
		{103 * mb, false},
		{130 * mb, false}, // It works.
		{131 * mb, false}, // It has not worked enough.
		{138 * mb, true},
	} {
		if got := use.isWorthFreeing(step.allocated); got != step.want {
			t.Errorf("look %d, after %d MB: %v", i, step.allocated/mb, got)
		}
	}
}
