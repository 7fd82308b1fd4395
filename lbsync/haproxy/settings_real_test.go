package haproxy

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// A dualHost speaks HTTP/1 and h2c, and counts the visitors of each. Its path /sick fails, and /h2 fails for HTTP/1.
type dualHost struct {
	addr       string
	http1, h2c atomic.Int64
	sickChecks atomic.Int64
}

func newDualHost(t *testing.T, name string) *dualHost {
	t.Helper()
	h := &dualHost{}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case r.URL.Path == "/sick", r.URL.Path == "/h2" && r.ProtoMajor == 1:
			h.sickChecks.Add(1)
			w.WriteHeader(http.StatusNotFound)
		case r.URL.Path != "/", r.UserAgent() == "rollcall-lbsync":
		case r.ProtoMajor == 1:
			h.http1.Add(1)
		default:
			h.h2c.Add(1)
		}
		_, _ = io.WriteString(w, name)
	}))
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	h.addr = s.Listener.Addr().String()
	return h
}

func (r *liveRig) setBalancing(t *testing.T, b config.Balancing) {
	t.Helper()
	if err := r.driver.setServices(r.conf.Services, map[string]config.Service{"frontends": {Balancing: b}}); err != nil {
		t.Fatal(err)
	}
}

func TestH2CHostJoinsByCommand(t *testing.T) {
	t.Parallel()
	for _, check := range []*config.HTTPCheck{nil, {Path: "/h2"}} {
		h := newDualHost(t, "one")
		r := newPoolsRig(t, "", config.Balancing{Protocol: setting.H2C, HTTPCheck: check})
		r.mustBring(t, h.addr)
		if !r.only(t, "one") || h.http1.Load()+h.sickChecks.Load() > 0 {
			t.Errorf("check %v: %d visitors by h2c; %d visitors and %d checks by HTTP/1", check, h.h2c.Load(), h.http1.Load(), h.sickChecks.Load())
		}
	}
}

func TestFirstHostWaitsForItsSettings(t *testing.T) {
	t.Parallel()
	for name, endWait := range map[string]func(*testing.T, *liveRig){
		"the reload works": func(t *testing.T, r *liveRig) {
			t.Helper()
			writeFile(t, r.config, string(r.driver.forReload([]byte(readFile(t, r.config)))))
			if err := r.reload(t); err != nil {
				t.Fatal(err)
			}
		},
		"the reload fails": func(t *testing.T, r *liveRig) {
			t.Helper()
			writeFile(t, r.own, readFile(t, r.own)+"nonsense\n")
			_, _ = r.driver.Reload(t.Context())
		},
		"no reload is tried": func(*testing.T, *liveRig) { time.Sleep(maxReloadWait) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newDualHost(t, "one")
			r := newPoolsRig(t, "", config.Balancing{})
			r.setBalancing(t, config.Balancing{Cookie: "s"})
			r.bring(t, h.addr)
			if seen := lbtest.Answers(t.Context(), r.port, 3); h.http1.Load() > 0 {
				t.Errorf("the host serves without its settings: %v", seen)
			}
			endWait(t, r)
			r.bring(t, h.addr)
			lbtest.Eventually(t, waitLimit, "the host serves", func() bool { return r.only(t, "one") })
		})
	}
}

// set changes a setting in the registry, and waits until HAProxy runs another file.
func (r *faultRig) set(t *testing.T, name setting.Name, value string) {
	t.Helper()
	before := r.log.Lines("change applied")
	r.registry.Set(dirs.Settings, "frontends/"+string(name), value)
	lbtest.Eventually(t, waitLimit, fmt.Sprint(name, " is ", value), func() bool { return len(r.log.Lines("change applied")) > len(before) })
}

func startWithDualHosts(t *testing.T, names ...string) (*faultRig, *dualHost) {
	t.Helper()
	r := newFaultRig(t)
	var last *dualHost
	for _, name := range names {
		last = newDualHost(t, name)
		r.backends[name] = &lbtest.Backend{Addr: last.addr}
	}
	r.register(names...)
	r.start(t)
	r.converged(t, names...)
	return r, last
}

func wantNoFailures(t *testing.T, load *lbtest.Load) {
	t.Helper()
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
	}
}

func TestSettingsChangeUnderLoad(t *testing.T) {
	t.Parallel()
	r, _ := startWithDualHosts(t, "one", "two")
	load := lbtest.StartLoad(t, r.port, 300)
	all := valuesOf("response-timeout=2m,idle-timeout=2h,protocol=h2c,sticky=cookie,balance=source,retry-on=unavailable,http-check=/up")
	for name, value := range all {
		r.set(t, name, value)
	}
	for name := range all {
		r.set(t, name, setting.Unset)
	}
	wantNoFailures(t, load)
}

// A new check that all hosts fail costs no request, until the service no longer fails open. It runs alone, because lbsync has to
// reach HAProxy twice a second, and here it shares its process with the load and the hosts of all tests.
func TestNewCheckThatAllHostsFail(t *testing.T) {
	for _, names := range []string{"one", "one two"} {
		t.Run(names, func(t *testing.T) {
			t.Parallel()
			r, h := startWithDualHosts(t, strings.Fields(names)...)
			load := lbtest.StartLoad(t, r.port, 300)
			for _, change := range []setting.Values{{setting.HTTPCheck: "/sick"}, {setting.Sticky: setting.Cookie}} {
				for name, value := range change {
					r.set(t, name, value)
				}
				checks := h.sickChecks.Load()
				lbtest.Eventually(t, waitLimit, "more checks fail", func() bool { return h.sickChecks.Load() >= checks+2 })
			}
			wantNoFailures(t, load)
			lbtest.Eventually(t, waitLimit, "the file has no stand-in", func() bool { // It is rewritten after the change is confirmed.
				return !strings.Contains(readFile(t, r.config), standInSuffix)
			})
			r.registry.Set(dirs.Settings, "frontends/fail-open", setting.False)
			lbtest.Eventually(t, waitLimit, "the check is obeyed", func() bool {
				_, trouble := lbtest.Get(t.Context(), r.port)
				return trouble != ""
			})
		})
	}
}

// Stand-ins give no request to a host that is down or drains, and no report lists a host twice.
func TestStandInsAreOnlyForServingHosts(t *testing.T) {
	t.Parallel()
	well := newCheckedHost(t, "127.0.0.2", "well")
	sick := newCheckedHost(t, "127.0.0.3", "sick")
	drained := newCheckedHost(t, "127.0.0.4", "drained")
	sick.sick.Store(true)
	b := config.Balancing{HTTPCheck: &config.HTTPCheck{Path: "/healthz"}}
	r := newPoolsRig(t, "", b, well.addr, drained.addr)
	values := []string{well.addr, sick.addr, fmt.Sprintf(`{"addr":%q,"state":"drain"}`, drained.addr)}
	r.mustBring(t, values...)
	b.Cookie = "s"
	r.setBalancing(t, b)
	r.bring(t, values...)
	writeFile(t, r.config, string(r.driver.forReload([]byte(readFile(t, r.config)))))
	if err := append(r.conf.Check.WithFile(r.config), "-dW").Run(t.Context(), checkTimeout); err != nil {
		t.Error(err)
	}
	well.sick.Store(true)
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "the last host fails its check", func() bool { return well.failed.Load() > 1 })
	if !r.only(t, "well") {
		t.Errorf("answers: %v", lbtest.Answers(t.Context(), r.port, 10))
	}
	if servers := r.mustBring(t, values...).Servers; len(servers) != len(values) {
		t.Errorf("servers: %+v", servers)
	}
}

// The last host leaves together with a change of settings, and its successor has not passed a check when the reload begins.
func TestReloadWhileTheLastHostIsReplaced(t *testing.T) {
	t.Parallel()
	const ownCheck = "option httpchk GET /healthz"
	ours := config.Balancing{HTTPCheck: &config.HTTPCheck{Path: "/healthz"}}
	for name, tt := range map[string]struct {
		config.Balancing
		isSlow, isSick, failsClosed bool
	}{
		"slow":                 {Balancing: ours, isSlow: true},
		"sick":                 {Balancing: ours, isSick: true},
		"slow and sick":        {Balancing: ours, isSlow: true, isSick: true},
		"slow, with own check": {Balancing: withExtraLines(ownCheck), isSlow: true},
		"sick, failing closed": {Balancing: withExtraLines(ownCheck + "\nhttp-check disable-on-404"), isSick: true, failsClosed: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := newCheckedHost(t, "127.0.0.2", "old")
			young := newCheckedHost(t, "127.0.0.3", "young")
			r := newPoolsRig(t, "timeout check 30s", tt.Balancing, old.addr)
			r.mustBring(t, old.addr)
			r.keepServing(t)
			young.sick.Store(tt.isSick)
			if tt.isSlow {
				r.slowDown(young)
			}
			load := lbtest.StartLoad(t, r.port, 200)
			tt.ResponseTimeout = config.Duration(time.Minute)
			r.setBalancing(t, tt.Balancing)
			r.bring(t, young.addr)
			writeFile(t, r.config, string(r.driver.forReload([]byte(readFile(t, r.config)))))
			if err := r.reload(t); err != nil {
				t.Fatal(err)
			}
			seen := lbtest.Answers(t.Context(), r.port, 10)
			r.mustBring(t, young.addr)
			if tt.failsClosed {
				if young.visits.Load() > 0 {
					t.Errorf("the host that fails its check has served: %v", seen)
				}
				return
			}
			visits := young.visits.Load()
			lbtest.Eventually(t, waitLimit, "the new host serves", func() bool { return young.visits.Load() > visits+100 })
			wantNoFailures(t, load)
		})
	}
}

// With zero-warning, a warning about a stand-in would block the reload.
func TestStandInWithInheritedCookie(t *testing.T) {
	t.Parallel()
	h := newDualHost(t, "one")
	r := newPoolsRig(t, "cookie s insert dynamic\ndynamic-cookie-key k", config.Balancing{}, h.addr)
	r.setBalancing(t, config.Balancing{HTTPCheck: &config.HTTPCheck{Path: "/up"}})
	r.bring(t, h.addr)
	file := string(r.driver.forReload([]byte(readFile(t, r.config))))
	writeFile(t, r.config, file)
	err := append(r.conf.Check.WithFile(r.config), "-dW").Run(t.Context(), checkTimeout)
	if err != nil || !strings.Contains(file, standInSuffix) {
		t.Errorf("error %v with:\n%s", err, file)
	}
}

// The frontend's timeout is as short as the inherited one, and cuts nothing.
func TestTimeoutsOfQuietResponses(t *testing.T) {
	t.Parallel()
	const short, long = config.Duration(time.Second), config.Duration(time.Minute)
	for name, tt := range map[string]struct {
		config.Balancing
		accept string
		works  bool
	}{
		"neither":         {},
		"response":        {Balancing: config.Balancing{ResponseTimeout: long}, works: true},
		"idle":            {Balancing: config.Balancing{IdleTimeout: long}, works: true},
		"both":            {Balancing: config.Balancing{ResponseTimeout: short, IdleTimeout: long}},
		"both, of events": {Balancing: config.Balancing{ResponseTimeout: short, IdleTimeout: long}, accept: "text/event-stream", works: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, _ *http.Request) {
				_ = http.NewResponseController(w).Flush()
				time.Sleep(2500 * time.Millisecond)
				_, _ = io.WriteString(w, "event")
			})
			r := newPoolsRig(t, "defaults\n mode http\n timeout connect 5s\n timeout client 1s\n timeout server 1s", tt.Balancing)
			r.mustBring(t, addr)
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+r.port, http.NoBody)
			req.Header.Set("Accept", tt.accept)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); (string(body) == "event") != tt.works {
				t.Errorf("body %q, error %v", body, err)
			}
		})
	}
}

func TestResolverFollowsLoadedDefaults(t *testing.T) {
	t.Parallel()
	r := newPoolsRig(t, "timeout tunnel 60000", config.Balancing{})
	r.mustBring(t)
	writeFile(t, r.own, strings.Replace(readFile(t, r.own), "tunnel 60000", "tunnel 1d", 1))
	for _, want := range []string{"1m 0", "24h 1", "24h 1"} {
		r.mustBring(t)
		idle := r.driver.resolver.Resolve("new", config.Service{}, nil)[setting.IdleTimeout]
		if got := fmt.Sprint(idle.Value, " ", r.driver.resolver.Revision()); got != want {
			t.Errorf("value and revision are %s, want %s", got, want)
		}
		if err := r.reload(t); err != nil {
			t.Fatal(err)
		}
	}
}

// A template is surveyed again for each change of the services. That must not take an edit for loaded.
func TestResolverWithTemplateIgnoresUnloadedDefaults(t *testing.T) {
	t.Parallel()
	r := newPoolsRig(t, "timeout tunnel 1m", config.Balancing{})
	r.conf.Template = filepath.Join(r.dir, "tmpl")
	writeFile(t, r.conf.Template, r.driver.renderer.source)
	r.driver = r.newDriver(t)
	r.mustBring(t)
	writeFile(t, r.own, strings.Replace(readFile(t, r.own), "tunnel 1m", "tunnel 1d", 1))
	r.setBalancing(t, config.Balancing{})
	if idle := r.driver.resolver.Resolve("frontends", config.Service{}, nil)[setting.IdleTimeout]; idle.Value != "1m" {
		t.Errorf("HAProxy runs 1m, and the state is %+v", idle)
	}
}
