package haproxy

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A silentMaster has three old workers, the first of which hangs.
type silentMaster struct{ asked map[string]int }

func (m silentMaster) send(ctx context.Context, command string, _ ...string) (string, error) {
	m.asked[command]++
	switch {
	case command == cmdProcesses:
		return "#<PID> <type> <reloads> <uptime> <version>\n1 master 3 0d00h01m14s 2.6.12\n# workers\n9 worker 0 0d00h00m01s 2.6.12\n" +
			"# old workers\n2 worker 3 0d00h00m30s 2.6.12\n3 worker 2 0d00h00m20s 2.6.12\n4 worker 1 0d00h00m10s 2.6.12\n# programs\n\n\n", nil
	case strings.HasPrefix(command, "@!2 "):
		<-ctx.Done()
		return "", ctx.Err()
	default:
		return "", errNotRunning
	}
}

// An old worker that hangs delays a round only a little, and not every round.
func TestOldWorkerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := silentMaster{asked: map[string]int{}}
		d := &Driver{master: m, oldByPID: map[int]oldWorker{2: {servers: []*runningServer{{sessions: 3}}}, 7: {}}, conf: Settings{}}
		began := time.Now()
		for range 50 {
			if old, unseen := d.oldWorkers(t.Context(), 9); len(old) != 3 || unseen == "" {
				t.Fatalf("%d old workers, %q", len(old), unseen)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if took := time.Since(began) - 5*time.Second; took > 2*oldTimeout {
			t.Errorf("50 rounds took %v longer", took)
		}
		if len(d.oldByPID[2].servers) != 1 {
			t.Error("what was known of it is forgotten")
		}
		if m.asked["@!2 "+cmdStat] > 2 || m.asked["@!3 "+cmdStat] == 0 || m.asked["@!4 "+cmdStat] == 0 {
			t.Errorf("asked: %v", m.asked)
		}
	})
}
