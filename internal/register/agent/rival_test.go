package agent

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/hoststate"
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

// A joined host waits for another machine's entry. It takes the key at once if that entry was only left behind, as by itself at a previous
// address. If it had heartbeats, this machine is a clone, and the original may be rebooting.
func TestCloneWaitsForOriginal(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	for _, isAlive := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			original, clone := newSettings(), newSettings()
			clone.Value = "10.0.0.9:8080"
			clone.TLS = joinedFiles(t, server)
			if _, err := f.Set(t.Context(), original.Key, original.Value, client.SetOptions{TTL: original.TTL}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			_, stopClone, cloneEnded := f.run(t, clone)
			for round := 0; isAlive && round < 2; round++ {
				_, stop, ended := f.run(t, original)
				time.Sleep(time.Minute)
				if got := addressIn(f.value(t)); got != original.Value {
					t.Errorf("the entry has the address %s", got)
				}
				stop()
				ended()
				time.Sleep(enroll.RebootTime - time.Minute)
				f.wantEntry(t, "while the original reboots", "")
			}
			if isAlive {
				time.Sleep(time.Minute)
			}
			time.Sleep(original.TTL + 2*time.Second)
			f.wantEntry(t, "after the other has gone", clone.Value)
			stopClone()
			cloneEnded()
		})
	}
}
