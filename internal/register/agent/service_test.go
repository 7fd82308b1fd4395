package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/server/direct"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

func newSettings() Settings {
	s := Defaults()
	s.Endpoints, s.Key, s.Value = []string{"http://registry"}, "/frontends/fe1", "10.0.1.1:8080"
	return s
}

// A fakeSite is a registry in this process, so that its time may be a test's.
type fakeSite struct {
	*client.Client
	api  http.Handler
	away atomic.Bool // No request arrives.

	mu    sync.Mutex
	stops []func() // guarded by mu; they cut requests off
}

func newFakeSite(t *testing.T) *fakeSite {
	t.Helper()
	store := registry.New(registry.Options{Tag: 1})
	f := &fakeSite{api: httpapi.New(store, httpapi.Options{Name: "n1"})}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { store.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	var err error
	if f.Client, err = client.New([]string{"http://registry"}, client.Options{Transport: f}); err != nil {
		t.Fatal(err)
	}
	return f
}

// RoundTrip implements [http.RoundTripper].
func (f *fakeSite) RoundTrip(r *http.Request) (*http.Response, error) {
	if f.away.Load() {
		return nil, errors.New("no route")
	}
	ctx, stop := context.WithCancel(r.Context())
	f.mu.Lock()
	f.stops = append(f.stops, stop)
	f.mu.Unlock()
	return (&direct.Transport{Handler: f.api}).RoundTrip(r.WithContext(ctx))
}

func (f *fakeSite) setAway(away bool) {
	f.away.Store(away)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, stop := range f.stops {
		stop()
	}
	f.stops = nil
}

// value returns that of the host's entry, "" for none.
func (f *fakeSite) value(t *testing.T) string {
	t.Helper()
	resp, err := f.Get(t.Context(), "/frontends/fe1", client.GetOptions{})
	switch {
	case client.IsNotFound(err):
		return ""
	case err != nil:
		t.Fatal(err)
	}
	return resp.Node.Value
}

// wantEntry checks the value of the host's entry, "" for none.
func (f *fakeSite) wantEntry(t *testing.T, when, want string) {
	t.Helper()
	if got := f.value(t); got != want {
		t.Errorf("%s: the entry is %q", when, got)
	}
}

// report writes the report of a balancer that has the host in a state, or does not have it if that is empty. One that is "unseen" may do
// anything.
func (f *fakeSite) report(t *testing.T, state string, ttl time.Duration) {
	t.Helper()
	value := "10.0.1.1:8080"
	if !strings.HasPrefix(state, "up") {
		value = drained
	}
	report := reports.Report{Version: 1, Complete: true, Name: "lb1", Kind: "haproxy", Config: "/etc/haproxy/haproxy.cfg", Service: "x", Prefix: "/frontends"}
	switch state {
	case "":
	case "unseen":
		report.Complete, report.IncompleteReason = false, "HAProxy cannot be asked"
	default:
		report.Hosts = []reports.Host{lbtest.HostReport(t, "fe1 10.0.1.1:8080 "+state+" "+value)}
	}
	text, err := json.Marshal(report)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Set(t.Context(), reports.Dir(dirs.Reports, "/frontends")+"/lb1", string(text), client.SetOptions{TTL: ttl}); err != nil {
		t.Fatal(err)
	}
}

// run runs a service. stop ends it; ended says how long that took.
func (f *fakeSite) run(t *testing.T, s Settings) (log *lbtest.Log, stop func(), ended func() time.Duration) {
	t.Helper()
	log, logger := lbtest.NewLog(t)
	service, err := newService(s, &Host{Log: logger, Transport: f, departureID: "x"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan time.Time, 1)
	go func() {
		service.Run(ctx, context.WithoutCancel(ctx))
		done <- time.Now()
	}()
	var stopped time.Time
	return log, func() { stopped = time.Now(); cancel() }, func() time.Duration { return (<-done).Sub(stopped) }
}

const drained = `{"addr":"10.0.1.1:8080","departure":"x","state":"drain"}`

// The host drains until the balancer has no session with it. Only then the entry goes.
func TestTheEndWaitsForTheBalancers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "up 0", 0)
		_, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Minute)
		if got := f.value(t); got != "10.0.1.1:8080" {
			t.Errorf("registered as %q", got)
		}
		stop()
		time.Sleep(10 * time.Second)
		f.report(t, "drain 1", 0)
		time.Sleep(10 * time.Second)
		f.wantEntry(t, "with a session", drained)
		f.report(t, "drain 0", 0)
		if took := ended(); took < 20*time.Second || took > 23*time.Second {
			t.Errorf("the end took %v", took)
		}
		f.wantEntry(t, "at the end", "")
	})
}

// A host may end so soon that the balancer serves it and has not reported that.
func TestTheEndOfAYoungHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "", 0)
		_, stop, ended := f.run(t, newSettings())
		time.Sleep(100 * time.Millisecond)
		stop()
		time.Sleep(time.Second)
		f.report(t, "up 0", 0)
		time.Sleep(10 * time.Second)
		f.wantEntry(t, "while the balancer uses it", drained)
		f.report(t, "drain 0", 0)
		ended()
	})
}

// A balancer that does not let go, or that is away, costs the time limit and no more.
func TestTheEndIsBounded(t *testing.T) {
	t.Parallel()
	for name, ttl := range map[string]time.Duration{"the balancer goes on": 0, "the balancer dies": 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			f.report(t, "up 0", ttl)
			log, stop, ended := f.run(t, newSettings())
			time.Sleep(time.Second)
			stop()
			if took := ended().Round(time.Second); took != 30*time.Second || f.value(t) != "" {
				t.Errorf("%s: the end took %v, the entry is %q", name, took, f.value(t))
			}
			if !log.Has("load balancers may still use the service", "lb1") {
				t.Errorf("%s: not logged", name)
			}
		})
	}
}

// Programs that only read the registry see the entry go, and have five seconds to follow.
func TestTheEndWithoutBalancers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		_, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Second)
		stop()
		time.Sleep(time.Second)
		if got := f.value(t); got != "" {
			t.Errorf("the entry is %q", got)
		}
		if took := ended().Round(time.Second); took != wait.LingerTime {
			t.Errorf("the end took %v", took)
		}
	})
}

// A registry that is away at boot is tried until it comes.
func TestRegistryAwayAtBoot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.setAway(true)
		log, stop, ended := f.run(t, newSettings())
		time.Sleep(time.Hour)
		f.setAway(false)
		time.Sleep(10 * time.Second)
		if got := f.value(t); got != "10.0.1.1:8080" {
			t.Errorf("the entry is %q", got)
		}
		if n := strings.Count(log.String(), "level=WARN"); n > 1 {
			t.Errorf("%d warnings", n)
		}
		stop()
		ended()
	})
}

// If the registry is away during the drain, the end waits for it, up to the time limit.
func TestRegistryAwayDuringTheDrain(t *testing.T) {
	t.Parallel()
	for name, back := range map[string]time.Duration{"it returns": 10 * time.Second, "it stays away": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			f.report(t, "up 0", 0)
			_, stop, ended := f.run(t, newSettings())
			time.Sleep(time.Second)
			f.setAway(true)
			stop()
			time.AfterFunc(back, func() {
				f.setAway(false)
				f.report(t, "drain 0", 0)
			})
			took := ended()
			if back == time.Hour && (took < 30*time.Second || took > 37*time.Second) {
				t.Errorf("%s: the end took %v", name, took)
			}
			if back < time.Hour && (took < back || took > back+10*time.Second || f.value(t) != "") {
				t.Errorf("%s: the end took %v, the entry is %q", name, took, f.value(t))
			}
		})
	}
}

// No request reaches a host before its check has passed. A host that fails is down and keeps its entry. One whose check has never passed is
// down if it accepts connections.
func TestTheEntryFollowsTheCheck(t *testing.T) {
	t.Parallel()
	var sick atomic.Bool
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer web.Close()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		settings := newSettings()
		settings.Value, settings.Check.Target = "127.0.0.1:1", web.URL
		sick.Store(true)
		_, stop, ended := f.run(t, settings)
		for _, step := range []struct {
			sick  bool
			after time.Duration
			want  string
		}{
			{true, 2*time.Minute + time.Second, ""},
			{false, 2 * time.Second, ""},
			{false, 2 * time.Second, "127.0.0.1:1"},
			{true, 3 * time.Second, "127.0.0.1:1"},
			{true, time.Minute, `{"addr":"127.0.0.1:1","check":"HTTP status 503 Service Unavailable","state":"down"}`},
			{false, 5 * time.Second, "127.0.0.1:1"},
		} {
			sick.Store(step.sick)
			time.Sleep(step.after)
			if got := f.value(t); got != step.want {
				t.Errorf("%+v: the entry is %q", step, got)
			}
		}
		stop()
		ended()
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		settings := newSettings()
		settings.Value, settings.Check.Target = web.Listener.Addr().String(), web.URL
		sick.Store(true)
		_, stop, ended := f.run(t, settings)
		time.Sleep(3 * time.Second)
		f.wantEntry(t, "after two bad checks", "")
		time.Sleep(3 * time.Second)
		f.wantEntry(t, "after three bad checks", `{"addr":"`+settings.Value+`","check":"HTTP status 503 Service Unavailable","state":"down"}`)
		stop()
		ended()
	})
}

// A check that cannot be made says nothing about the service.
func TestChecksThatCannotBeMade(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "check")
	childtest.WriteScript(t, program, "#!/bin/sh\nexec "+program+".curl\n")
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for target, want := range map[string]string{
		program:                      resultUnknown, // The shell finds no program.
		program + ".missing":         resultUnknown,
		file:                         resultUnknown, // It may not be run.
		"sh -c kill${IFS}-9${IFS}$$": resultUnknown, // As the kernel does without memory.
		"sh -c exit${IFS}1":          resultBad,
		"tcp://127.0.0.1:1":          resultBad,
		"true":                       resultGood,
	} {
		check := Defaults().Check
		check.Target = target
		try, err := check.probe()
		if err != nil {
			t.Fatal(err)
		}
		if got := resultOf(try.within(t.Context(), check.Timeout)); got != want {
			t.Errorf("%s: %s, want %s", target, got, want)
		}
	}
	if got := resultOf(fmt.Errorf("dial: %w", &net.DNSError{Name: "db.example"})); got != resultUnknown {
		t.Errorf("without a name server: %s", got)
	}
}

// A check that cannot be made any more changes nothing.
func TestACheckThatIsLost(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "check")
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		settings := newSettings()
		settings.Check.Target = program
		log, stop, ended := f.run(t, settings)
		for _, step := range []struct {
			text string
			mode os.FileMode
			want string
		}{
			{"#!/bin/sh\n", 0o755, "10.0.1.1:8080"},
			{"", 0o644, "10.0.1.1:8080"},
			{"#!/bin/sh\nexit 1\n", 0o755, `{"addr":"10.0.1.1:8080","check":"command failed: exit status 1","state":"down"}`},
		} {
			childtest.WriteScript(t, program+".new", step.text)
			if err := cmp.Or(os.Chmod(program+".new", step.mode), os.Rename(program+".new", program)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second)
			if got := f.value(t); got != step.want {
				t.Errorf("with %q the entry is %q", step.text, got)
			}
		}
		if n := strings.Count(log.String(), "permission denied"); n != 1 {
			t.Errorf("%d warnings", n)
		}
		stop()
		ended()
	})
}
