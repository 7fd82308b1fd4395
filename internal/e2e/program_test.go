package e2e

import (
	"testing"
	"time"

	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// newProgram prepares the command with some arguments. A SIGHUP that comes before it can read its settings again does not end it.
func newProgram(t *testing.T, log *lbtest.Log, args ...string) *nodetest.Process {
	t.Helper()
	p := nodetest.NewProcess(t, log, nil, append([]string{"nohup", "registry"}, args...)...)
	p.Patience = time.Minute // An agent waits until the balancers have let go of its host.
	return p
}
