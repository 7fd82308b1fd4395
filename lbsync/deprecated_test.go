package lbsync_test

import (
	"errors"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync"
)

type unrenderable struct {
	lbsync.Driver
	err error
}

func (d unrenderable) Render([]pool.Pool) ([]byte, error) { return nil, d.err }

func TestCheckTemplateReturnsFaults(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken template")
	faults, _ := lbsync.Target{Driver: unrenderable{err: broken}}.CheckTemplate(t.Context())
	if len(faults) != 1 || !errors.Is(faults[0], broken) {
		t.Errorf("faults %v, want %v", faults, broken)
	}
}
