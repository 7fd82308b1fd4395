package agent

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/register/cloud"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A balancer that has no other host lets go of one when the entry has gone and another host has come. The program goes on until then.
func TestTheEndOfAHostThatIsNeeded(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		lets bool // The balancer lets go after two seconds.
		want time.Duration
	}{"another host comes": {true, 2 * time.Second}, "it was the last": {false, wait.LingerTime}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			f.report(t, "up 0", 0)
			_, stop, ended := f.run(t, newSettings())
			time.Sleep(time.Second)
			stop()
			time.Sleep(time.Second)
			f.report(t, "open 0", 0)
			time.Sleep(2 * time.Second)
			if got := f.value(t); got != "" {
				t.Errorf("%s: the entry is %q", name, got)
			}
			if tt.lets {
				f.report(t, "", 0)
			}
			if took := ended().Round(time.Second) - time.Second; took != tt.want {
				t.Errorf("%s: the program went on for %v, want %v", name, took, tt.want)
			}
		})
	}
}

// A balancer that has let go of a host may fail open to it until it has seen the entry go.
func TestTheEndOfAHostThatIsNeededAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "up 0", 0)
		_, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Second)
		stop()
		time.Sleep(time.Second)
		f.report(t, "drain 0", 0)
		time.Sleep(100 * time.Millisecond)
		f.wantEntry(t, "the balancer has let go", "")
		f.report(t, "open 1", 0)
		time.Sleep(3 * time.Second)
		f.report(t, "", 0)
		if took := ended().Round(time.Second); took != 4*time.Second {
			t.Errorf("the end took %v", took)
		}
	})
}

// The requests that a needed host has got before another one came have all of drain_timeout.
func TestTheEndOfANeededHostWithSlowRequests(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ request, want time.Duration }{{12 * time.Second, 14 * time.Second}, {time.Minute, 30 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			f.report(t, "up 0", 0)
			log, stop, ended := f.run(t, newSettings())
			time.Sleep(time.Second)
			stop()
			time.Sleep(time.Second)
			f.report(t, "open 1", 0)
			time.Sleep(time.Second)
			f.report(t, "leaving 1", 0)
			time.Sleep(tt.request)
			f.report(t, "", 0)
			took := ended().Round(time.Second)
			warns := log.Has("load balancers may still use the service")
			if took != tt.want || warns != (tt.request > tt.want) {
				t.Errorf("with a request of %v, the end took %v, want %v:\n%s", tt.request, took, tt.want, log)
			}
		})
	}
}

// Balancers may hold a host since an earlier run of its agent. They let go of it before it ends, also if its check was not good yet.
func TestTheEndOfAHeldHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "up 0", 0)
		settings := newSettings()
		settings.Check.Target = "tcp://127.0.0.1:1"
		_, stop, ended := f.run(t, settings)
		time.Sleep(time.Second)
		stop()
		time.Sleep(10 * time.Second)
		f.wantEntry(t, "while the balancer uses it", drained)
		f.report(t, "drain 0", 0)
		ended()
		f.wantEntry(t, "at the end", "")
	})
}

// Balancers may fail open to a host as long as it has an entry, also one from an earlier run.
func TestTheEndOfAHostWithAnEarlierEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		_, err := f.Set(t.Context(), "/frontends/fe1", `{"addr":"10.0.1.1:8080","state":"down"}`, client.SetOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		f.report(t, "down 0", 0)
		settings := newSettings()
		settings.Check.Target = "tcp://127.0.0.1:1"
		_, stop, ended := f.run(t, settings)
		time.Sleep(time.Second)
		stop()
		ended()
		f.wantEntry(t, "at the end", "")
	})
}

// An agent that never reached the registry ends with its host just when the registry is back. Balancers hold the host since an earlier run, and
// report it a moment later.
func TestTheEndAfterTheRegistryIsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.setAway(true)
		_, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Second)
		stop()
		f.setAway(false)
		time.Sleep(2 * time.Second)
		f.report(t, "up 0", 0)
		time.Sleep(2 * time.Second)
		f.wantEntry(t, "while the balancer uses it", drained)
		f.report(t, "drain 0", 0)
		if took := ended(); took < 4*time.Second {
			t.Errorf("the end took %v", took)
		}
	})
}

// A registry that was killed may come back with reports from before the host had come. The host waits for newer ones.
func TestTheEndWithOldReports(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "drain 0", 0)
		_, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Second)
		f.setAway(true)
		stop()
		time.Sleep(time.Second)
		f.setAway(false)
		time.Sleep(time.Second)
		f.report(t, "up 0", 0)
		time.Sleep(3 * time.Second)
		f.wantEntry(t, "while the balancer uses it", drained)
		f.report(t, "drain 0", 0)
		ended()
	})
}

// Clients that stick to a host by a cookie still come while it drains. They have to leave before it ends.
func TestTheEndOfAHostWithStickyClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "up 0", 0)
		log, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Second)
		stop()
		time.Sleep(time.Second)
		f.report(t, "sticky 1", 0)
		time.Sleep(20 * time.Second)
		f.wantEntry(t, "clients may still come", drained)
		time.Sleep(2 * time.Second)
		f.wantEntry(t, "clients have to leave", "")
		f.report(t, "leaving 0", 0)
		if took := ended(); took > 24*time.Second || log.Has("load balancers may still use the service") {
			t.Errorf("the end took %v", took)
		}
	})
}

// Nobody says that a service is free while a balancer cannot be seen.
func TestTheEndWithAnUnseenBalancer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "unseen", 0)
		log, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Second)
		stop()
		if took := ended().Round(time.Second); took != 30*time.Second || !log.Has("load balancers may still use the service", "cannot be asked") {
			t.Errorf("the end took %v:\n%s", took, log)
		}
	})
}

// Silence is no answer: neither that of the registry nor that of a member, which may hold the host since an earlier run.
func TestTheEndWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	for name, isAway := range map[string]bool{"the registry": true, "a member": false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			m := reports.Member{ID: "0a1b2c3d", Name: "lb1", Config: "a.cfg", Prefixes: []string{"/frontends"}}
			if _, err := f.Set(t.Context(), m.Key(dirs.Reports), m.Text(), client.SetOptions{}); err != nil {
				t.Fatal(err)
			}
			f.setAway(isAway)
			settings := newSettings()
			settings.Check.Target = "tcp://127.0.0.1:1"
			log, stop, ended := f.run(t, settings)
			time.Sleep(time.Second)
			stop()
			took, warnings := ended(), log.Lines("load balancers may still use the service")
			if took < settings.DrainTimeout/2 || took > settings.DrainTimeout+time.Second || len(warnings) != 1 {
				t.Fatalf("%s is silent: the end took %v, with the warnings %q", name, took, warnings)
			}
			if !isAway && !strings.Contains(warnings[0], "registry balancers --forget lb1.0a1b2c3d") {
				t.Error(warnings[0])
			}
		})
	}
}

// slowMachine takes some time to describe itself.
type slowMachine struct {
	fakeMachine
	delay time.Duration
}

func (m *slowMachine) Describe(ctx context.Context) (id, zone string, err error) {
	sleep.For(ctx, m.delay)
	return "fe1", "z1", ctx.Err()
}

// A stop just after a start or a reload interrupts the search for the host's address and key. Balancers may use the host all the same.
func TestTheEndBeforeTheEntryIsKnown(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		delay time.Duration
		state pool.State
		cause error
		entry string
		took  time.Duration
	}{
		"after a start":    {delay: time.Second, entry: drained, took: 10 * time.Second},
		"after a reload":   {delay: time.Second, state: pool.Up, entry: drained, took: 10 * time.Second},
		"the search hangs": {delay: time.Hour, took: lookupTimeout},
		"the entry stays":  {delay: time.Second, cause: ErrLeaveEntry},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, settings := newFakeSite(t), newSettings()
			f.report(t, "up 0", 0)
			settings.Cloud, settings.Key = cloud.AWS, "/frontends/{instance_id}"
			_, logger := lbtest.NewLog(t)
			service, err := newService(settings, &Host{Log: logger, Machine: &slowMachine{delay: tt.delay}, Transport: f, departureID: "x"})
			if err != nil {
				t.Fatal(err)
			}
			service.state = tt.state
			ctx, stop := context.WithCancelCause(t.Context())
			began, ended := time.Now(), make(chan time.Duration, 1)
			go func() {
				service.Run(ctx, t.Context())
				ended <- time.Since(began)
			}()
			synctest.Wait()
			stop(tt.cause)
			time.Sleep(10 * time.Second)
			f.wantEntry(t, name, tt.entry)
			f.report(t, "drain 0", 0)
			synctest.Wait()
			f.report(t, "", 0) // The entry has gone.
			if took := (<-ended).Round(time.Second); took != tt.took {
				t.Errorf("%s: the end took %v, want %v", name, took, tt.took)
			}
		})
	}
}

// lateContext has passed its deadline, but its timer has not fired yet.
type lateContext struct{ context.Context } //nolint:containedctx,nolintlint // It is one.

func (lateContext) Deadline() (time.Time, bool) { return time.Now(), true }

// A wait that ends at the deadline is not retried, whichever of the two timers fires first.
func TestNoRetryAfterTheDeadline(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s, calls := &Service{host: &Host{}}, 0
	s.host.Log = slog.New(slog.DiscardHandler)
	err := s.eventually(lateContext{ctx}, 0, "wait", func() error {
		if calls++; calls > 1 {
			cancel()
		}
		return context.DeadlineExceeded
	})
	if err == nil || calls != 1 {
		t.Errorf("%d calls, error %v", calls, err)
	}
}
