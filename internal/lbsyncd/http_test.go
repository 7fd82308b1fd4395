package lbsyncd_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
)

// portState is an lbsync with a status from the test.
type portState struct {
	stats  lbsync.Stats
	status lbsync.Status
	held   map[string]int
	pools  []pool.Pool
	known  bool
}

func (f portState) Stats() lbsync.Stats { return f.stats }

func (f portState) Status() lbsync.Status { return f.status }

func (f portState) Pools() ([]pool.Pool, bool) { return f.pools, f.known }

func (f portState) Release(s string) (int, error) {
	n, ok := f.held[s]
	if !ok {
		return 0, errors.New("no such service")
	}
	return n, nil
}

// statusOfTwo is the status of two services, each with a balancer of its own.
func statusOfTwo() lbsync.Status {
	return lbsync.Status{
		Time:     time.Unix(1700000000, 0).UTC(),
		Services: []follow.ServiceStatus{{Name: "api", Prefix: "/api"}, {Name: "web", Prefix: "/web"}},
		Targets: []lbsync.TargetStatus{
			{Kind: "haproxy", Config: "a.cfg", Services: []string{"api"}, InSync: true},
			{Kind: "nginx", Config: "b.conf", Services: []string{"web"}},
		},
	}
}

func handle(h http.Handler, method, path string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, http.NoBody)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// The status arrives as it is, as one line.
func TestStatusRequest(t *testing.T) {
	t.Parallel()
	h := lbsyncd.Handler(portState{status: statusOfTwo()}, "v1")
	w := handle(h, http.MethodGet, "/status")
	var got lbsync.Status
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || strings.Count(w.Body.String(), "\n") != 1 {
		t.Fatalf("%v\n%s", err, w.Body)
	}
	want, _ := json.Marshal(statusOfTwo())
	again, _ := json.Marshal(got)
	if diff := cmp.Diff(string(want), string(again)); diff != "" || w.Header().Get("Content-Type") != "application/json" {
		t.Errorf("%v %s", w.Header(), diff)
	}

	w = handle(h, http.MethodGet, "/status?service=api")
	got = lbsync.Status{}
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Services) != 1 || got.Services[0].Name != "api" || len(got.Targets) != 1 || got.Targets[0].Kind != "haproxy" {
		t.Errorf("of one service: %+v", got)
	}
	if w := handle(h, http.MethodGet, "/status?service=none"); w.Code != 404 || w.Body.String() != "unknown service \"none\"\n" {
		t.Errorf("of none: %d %s", w.Code, w.Body)
	}
}

// Only programs may release hosts: not a page in a browser, not a link.
func TestReleaseRequest(t *testing.T) {
	t.Parallel()
	h := lbsyncd.Handler(portState{held: map[string]int{"api": 2}}, "v1")
	const path = "/v1/services/api/release"
	for name, tt := range map[string]struct {
		method, path string
		headers      []string
		code         int
		body         string
	}{
		"program":        {http.MethodPost, path, nil, 200, `{"released":2}` + "\n"},
		"unknown":        {http.MethodPost, "/v1/services/none/release", nil, 404, "release \"none\": no such service\n"},
		"link":           {http.MethodGet, path, nil, 405, "Method Not Allowed\n"},
		"another origin": {http.MethodPost, path, []string{"Origin", "http://evil.example"}, 403, "requests from browsers are not allowed\n"},
		"own origin":     {http.MethodPost, path, []string{"Origin", "http://example.com"}, 403, "requests from browsers are not allowed\n"},
		"opaque origin":  {http.MethodPost, path, []string{"Origin", "null"}, 403, "requests from browsers are not allowed\n"},
		"cross site":     {http.MethodPost, path, []string{"Sec-Fetch-Site", "cross-site"}, 403, "requests from browsers are not allowed\n"},
	} {
		t.Run(name, func(t *testing.T) {
			if w := handle(h, tt.method, tt.path, tt.headers...); w.Code != tt.code || w.Body.String() != tt.body {
				t.Errorf("%d %q, want %d %q", w.Code, w.Body, tt.code, tt.body)
			}
		})
	}
}

func TestFeedsOfLbsync(t *testing.T) {
	t.Parallel()
	pools := []pool.Pool{{Name: "api", Servers: []pool.Server{{Addr: netip.MustParseAddrPort("10.0.0.1:80"), State: pool.Up, Weight: 1}}}}
	h := lbsyncd.Handler(portState{pools: pools, known: true}, "v1")
	for path, method := range map[string]string{
		"/feeds/traefik.json": http.MethodGet, "/feeds/eds.json": http.MethodGet, "/feeds/prometheus": http.MethodGet,
		"/feeds/prometheus/api": http.MethodGet,
	} {
		if w := handle(h, method, path); w.Code != 200 || !strings.Contains(w.Body.String(), "10.0.0.1") {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	r := httptest.NewRequest(http.MethodPost, "/v3/discovery:endpoints", strings.NewReader("{}"))
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, r); w.Code != 200 || !strings.Contains(w.Body.String(), "10.0.0.1") {
		t.Errorf("discovery: %d %s", w.Code, w.Body)
	}
	unknown := lbsyncd.Handler(portState{pools: pools}, "v1")
	if w := handle(unknown, http.MethodGet, "/feeds/prometheus"); w.Code != 503 {
		t.Errorf("while not known: %d", w.Code)
	}
}

func TestLbsyncProbes(t *testing.T) {
	ok := lbsync.TargetStats{Config: "a.cfg", InSync: true, LastSuccess: time.Unix(1, 0)}
	for name, tt := range map[string]struct {
		stats lbsync.Stats
		code  int
		body  string
	}{
		"ready":         {lbsync.Stats{Registry: follow.RegistryStats{Reachable: true}, Targets: []lbsync.TargetStats{ok}}, 200, "[+]a.cfg ok\n[+]registry ok\nok\n"},
		"registry away": {lbsync.Stats{Targets: []lbsync.TargetStats{ok}}, 200, "[+]a.cfg ok\n[?]registry unreachable; the load balancers keep their current hosts\nok\n"},
		"not yet":       {lbsync.Stats{Registry: follow.RegistryStats{Reachable: true}, Targets: []lbsync.TargetStats{{Config: "a.cfg"}}}, 503, "[-]a.cfg failed: not applied yet\n[+]registry ok\n"},
		"no more":       {lbsync.Stats{Registry: follow.RegistryStats{Reachable: true}, Targets: []lbsync.TargetStats{{Config: "a.cfg", LastSuccess: time.Unix(61, 0)}}}, 503, "[-]a.cfg failed: not in sync since 00:01:01Z\n[+]registry ok\n"},
	} {
		t.Run(name, func(t *testing.T) {
			h := lbsyncd.Handler(portState{stats: tt.stats}, "v1")
			for path, want := range map[string]int{"/readyz?verbose": tt.code, "/livez": 200, "/metrics": 200, "/other": 404} {
				w := httptest.NewRecorder()
				h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, http.NoBody))
				if w.Code != want || strings.HasPrefix(path, "/readyz") && w.Body.String() != tt.body {
					t.Errorf("%s: %d\n%s", path, w.Code, w.Body)
				}
			}
		})
	}
}
