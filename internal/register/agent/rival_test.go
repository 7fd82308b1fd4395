package agent

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/security/enroll"
	"rollcall/internal/test/testenv"
	"rollcall/registry/client"
)

// Of two machines with one key, one keeps it, and both name the other. The second one takes over when the first has gone.
func TestTwoMachinesOneKey(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for _, together := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			first, second := newSettings(), newSettings()
			if second.Value = "10.0.0.9:8080"; together { // Then the lower address stays.
				second.Value = "10.0.2.9:8080"
			}
			f.setAway(together)
			firstLog, stopFirst, firstEnded := f.run(t, first)
			time.Sleep(time.Second)
			secondLog, stopSecond, secondEnded := f.run(t, second)
			if together {
				time.Sleep(time.Minute)
				f.setAway(false)
				time.Sleep(time.Minute)
			}
			told := false
			for range 3000 {
				time.Sleep(100 * time.Millisecond)
				value := f.value(t)
				if told = told || hoststate.RivalIn(value) == second.Value; addressIn(value) != first.Value {
					t.Fatalf("the entry is %q", value)
				}
			}
			if !told || len(firstLog.Lines("two machines", second.Value)) != 1 || len(secondLog.Lines("two machines", first.Value)) != 1 {
				t.Error("each should name the other, once")
			}
			stopFirst()
			firstEnded()
			time.Sleep(first.TTL + time.Second)
			f.wantEntry(t, "after the first has gone", second.Value)
			stopSecond()
			secondEnded()
		})
	}
}

// An agent takes over the entry of a host and leaves a setting alone, also if it starts during an outage of the registry.
func TestKeyInUse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		value                 string
		ttl                   time.Duration
		away, followed, stays bool
	}{
		"setting":                 {value: "debug=1", stays: true},
		"setting with an address": {value: "10.0.0.9:5432", stays: true},
		"setting after an outage": {value: "debug=1", away: true, stays: true},
		"token with a TTL":        {value: "hvs.CAESIJ", ttl: time.Hour, stays: true},
		"static host":             {value: "10.0.0.9:8080", followed: true},
		"own static entry":        {value: drained},
		"broken registration":     {value: ":8080", ttl: time.Hour, followed: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, s := newFakeSite(t), newSettings()
			if _, err := f.Set(t.Context(), s.Key, c.value, client.SetOptions{TTL: c.ttl}); err != nil {
				t.Fatal(err)
			}
			if c.followed {
				f.report(t, "", time.Hour)
			}
			f.setAway(c.away)
			log, stop, ended := f.run(t, s)
			time.Sleep(time.Minute)
			f.setAway(false)
			time.Sleep(time.Minute)
			running, stopped := s.Value, ""
			if c.stays {
				running, stopped = c.value, c.value
			}
			f.wantEntry(t, name, running)
			stop()
			ended()
			f.wantEntry(t, name+", stopped", stopped)
			if warnings := log.Lines("not a host"); (len(warnings) == 1) != c.stays {
				t.Errorf("%s: warnings: %q", name, warnings)
			}
		})
	}
}

func TestWarmPoolKeepsSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMachineTest(t, "Warmed:Stopped", nil)
		time.Sleep(time.Second)
		if _, err := m.Set(t.Context(), "/frontends/fe1", "debug=1", client.SetOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		m.wantEntry(t, "in the warm pool", "debug=1")
		m.end()
	})
}

// A joined host waits for the entry of another machine. It takes the key when that machine has gone, but not while it restarts or reboots.
func TestCloneWaitsForOriginal(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		original := newSettings()
		clone := newSettings()
		clone.Value = "10.0.0.9:8080"
		clone.TLS = joinedFiles(t, server)
		id, _ := enroll.Joined(clone.TLS.Cert)
		_, stop, ended := f.run(t, original)
		time.Sleep(time.Second)
		_, stopClone, cloneEnded := f.run(t, clone)
		for _, away := range []time.Duration{0, 5 * time.Minute} {
			time.Sleep(time.Minute)
			if _, err := f.Set(t.Context(), "/_access/rebooting/"+id.ID, "", client.SetOptions{TTL: away + time.Second}); err != nil {
				t.Fatal(err)
			}
			stop()
			time.Sleep(away + 2*time.Second)
			if f.value(t) == clone.Value {
				t.Errorf("the clone has the entry of an original that is away for %v", away)
			}
			_, nextStop, nextEnded := f.run(t, original)
			ended()
			stop = nextStop
			ended = nextEnded
		}
		time.Sleep(time.Minute)
		stop()
		time.Sleep(restartTime + 2*retryPause)
		f.wantEntry(t, "after the original has gone", clone.Value)
		stopClone()
		cloneEnded()
		ended()
	})
}

// The last check-in of a clone must not count as the original's.
func TestTroublesOutlastServices(t *testing.T) {
	t.Parallel()
	stopping := make(chan struct{})
	all := troubles{stopping: stopping}
	all.set(inventory.Clone, "a", "10.0.0.4:80")
	all.set(inventory.Clone, "b", "10.0.0.4:81")
	all.set(inventory.Clone, "a", "")
	close(stopping)
	all.set(inventory.Clone, "b", "")
	if got := all.details[inventory.Clone]; len(got) != 1 || got["b"] == "" {
		t.Error(got)
	}
}
