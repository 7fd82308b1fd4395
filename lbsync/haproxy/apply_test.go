package haproxy

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

// A senderFunc lets a test act between the commands of a Sync.
type senderFunc func(ctx context.Context, command string, more ...string) (string, error)

func (f senderFunc) Send(ctx context.Context, command string, more ...string) (string, error) {
	return f(ctx, command, more...)
}

// visitAfterEachCommand has the test fail if a command leaves visitors without a host. It calls after between the command and the visit.
func (r *liveRig) visitAfterEachCommand(t *testing.T, after func(command string)) {
	t.Helper()
	r.driver.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender { return r.visiting(t, next, after) })
}

func (r *liveRig) visiting(t *testing.T, socket haproxyapi.Sender, after func(command string)) haproxyapi.Sender {
	t.Helper()
	return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
		reply, err := socket.Send(ctx, command, more...)
		if !strings.Contains(command, "set server") {
			return reply, err
		}
		after(command)
		if body, trouble := lbtest.Get(ctx, r.port); body != "old" && body != "young" {
			t.Errorf("after %q, a visitor got %q", command, body+trouble)
		}
		return reply, err
	})
}

// Somebody reloads HAProxy while the file still lacks the successor. The new worker keeps the old host until it has the successor, too.
func TestOutdatedPlanKeepsTheLastHost(t *testing.T) {
	t.Parallel()
	for _, moment := range []string{"between two changes", "within a change", "before a slow first check"} {
		for _, state := range []string{"deleted", "drain", "down"} {
			t.Run(moment+"/"+state, func(t *testing.T) {
				t.Parallel()
				old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
				r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz"), old.addr)
				r.mustBring(t, old.addr)
				reloaded := false
				reload := func() {
					r.reloadAsOperator(t)
					reloaded = true
				}
				lastToJoin := "health up"
				switch moment {
				case "before a slow first check":
					lastToJoin = "state ready"
					r.slowDown(young)
				case "between two changes":
					if _, err := r.driver.Sync(t.Context(), r.render(t, old.addr, young.addr)); err != nil {
						t.Fatal(err)
					}
					reload()
				}
				r.visitAfterEachCommand(t, func(command string) {
					if !reloaded && strings.HasSuffix(command, lastToJoin) {
						reload()
					}
				})
				want := []string{young.addr}
				if state != "deleted" {
					want = append(want, fmt.Sprintf(`{"addr":%q,"state":%q}`, old.addr, state))
				}
				if r.mustBring(t, want...); !reloaded || !r.only(t, "young") {
					t.Errorf("reloaded: %t; answers: %v", reloaded, lbtest.Answers(t.Context(), r.port, 10))
				}
			})
		}
	}
}

// A failed read of the checks does not count as a successor that serves.
func TestLastHostWaitsAfterAFailedRead(t *testing.T) {
	t.Parallel()
	old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
	r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz"), old.addr)
	r.slowDown(young)
	r.mustBring(t, old.addr)
	hasFailed := false
	r.driver.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender {
		return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
			if command == haproxyapi.CmdState+" frontends" && !hasFailed {
				hasFailed = true
				return "", os.ErrDeadlineExceeded
			}
			return next.Send(ctx, command, more...)
		})
	})
	r.visitAfterEachCommand(t, func(string) {})
	if r.mustBring(t, young.addr); !hasFailed || !r.only(t, "young") {
		t.Error("the new host does not serve")
	}
}

// HAProxy closes idle connections a moment after the maintenance has begun. Those that stay need a reload, and delay only one server.
func TestReplacementWaitsForIdleConnections(t *testing.T) {
	t.Parallel()
	for _, areClosed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			worker := senderFunc(func(context.Context, string, ...string) (string, error) {
				if areClosed && time.Since(began) > idleCloseTime/2 {
					return string(replyDeleted) + "\n", nil
				}
				return textHasConnections + "\n", nil
			})
			var p plan
			for _, name := range []string{"a", "b", "c"} {
				at := ref{backend: "frontends", server: name}
				p.changes = append(p.changes, change{ref: at, kind: kindReplace, commands: []command{deletion(at)}})
			}
			_, reload, err := p.apply(t.Context(), worker, newWorkerCache(0))
			if took := time.Since(began); err != nil || (len(reload) == 0) != areClosed || took > 2*idleCloseTime {
				t.Errorf("closed: %t; after %v: %v, %v", areClosed, took, reload, err)
			}
		})
	}
}
