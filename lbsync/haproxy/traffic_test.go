package haproxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/traffic"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

// The counters of a real HAProxy lead to the right verdicts. The meter has a clock of its own, so that nothing has to be waited out.
func TestTraffic(t *testing.T) {
	t.Parallel()
	host := lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/errors":
			w.WriteHeader(http.StatusInternalServerError)
		case "/check":
			http.Error(w, "", http.StatusServiceUnavailable)
		case "/stream":
			_ = http.NewResponseController(w).Flush()
			fallthrough
		case "/hang", "/timeout":
			select {
			case <-r.Context().Done():
			case <-t.Context().Done():
			}
		}
	})
	dead, n := "127.0.0.1:"+lbtest.FreePort(t), int64(6)
	type outcome struct {
		verdict         traffic.Verdict
		failed, waiting int64
	}
	cases := map[string]struct {
		lines string
		want  outcome
	}{
		"ok":      {"server a " + host, outcome{verdict: traffic.Answering}},
		"stream":  {"server a " + host, outcome{verdict: traffic.Answering}},
		"errors":  {"server a " + host, outcome{traffic.Failing, n, 0}},
		"timeout": {"timeout server 50ms\n server a " + host, outcome{traffic.Failing, n, 0}},
		"refused": {"retries 1\n server a " + dead, outcome{traffic.Failing, n, 0}},
		"empty":   {"", outcome{traffic.Failing, n, 0}},
		"hang":    {"server a " + host + " maxconn 2", outcome{traffic.Hanging, 0, n}},
		"tcp":     {"mode tcp\n server a " + host, outcome{verdict: traffic.Connecting}},
		"tcpdead": {"mode tcp\n retries 0\n server a " + dead, outcome{traffic.Failing, n, 0}},
		"check":   {"option httpchk GET /check\n server a " + host + " check inter 100ms\n timeout check 1h", outcome{traffic.Unrouted, 0, 0}},
	}
	dir, ports := lbtest.ShortDir(t), map[string]string{}
	conf := Settings{Config: filepath.Join(dir, "haproxy.cfg"), Check: config.Command{"haproxy", "-c", "-f", "{file}"}}
	var text strings.Builder
	text.WriteString(lbtest.HAProxy{
		Socket: dir + "/s", Global: []string{"maxconn 200"},
		Defaults: []string{"timeout connect 1m", "timeout client 1h", "timeout server 1h", "timeout queue 1h"},
	}.Text())
	for name, tt := range cases {
		conf.Services, ports[name] = append(conf.Services, name), lbtest.FreePort(t)
		fmt.Fprintf(&text, "backend %s\n %s\nfrontend to.%[1]s\n bind 127.0.0.1:%[3]s\n", name, tt.lines, ports[name])
		if strings.HasPrefix(name, "tcp") {
			text.WriteString(" mode tcp\n")
		}
		if tt.want.verdict != traffic.Unrouted {
			text.WriteString(" default_backend " + name + "\n")
		}
	}
	writeFile(t, conf.Config, text.String())
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-f", conf.Config)
	d := &Driver{conf: conf, outliers: newOutlierKeeper(nil)}
	d.runtime = &haproxyapi.Client{Stats: haproxyapi.NewSocket(dir + "/s").NewConnection}
	var first traffic.Reading
	lbtest.Eventually(t, waitLimit, "HAProxy answers", func() bool {
		var err error
		first, err = d.ReadTraffic(t.Context())
		return err == nil
	})
	for name, port := range ports {
		for range n {
			conn, err := net.Dial("tcp", "127.0.0.1:"+port)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			fmt.Fprintf(conn, "GET /%s HTTP/1.1\r\nHost: a\r\n\r\n", name)
		}
	}
	var wrong []string
	defer func() { t.Log(wrong) }()
	lbtest.Eventually(t, waitLimit, "all verdicts are right", func() bool {
		reading, err := d.ReadTraffic(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var meter traffic.Meter
		now := time.Now()
		meter.Add(now.Add(-40*time.Second), first)
		meter.Add(now.Add(-20*time.Second), reading)
		services, stats := meter.Services(now.Add(-20*time.Second)), meter.Stats(now.Add(-20*time.Second))
		meter.Add(now, reading)
		wrong = nil
		for name, later := range meter.Services(now) { // A hang takes time, in which the errors of the others end.
			if cases[name].want.failed == 0 {
				services[name] = later
			}
		}
		for name, tt := range cases {
			if got := (outcome{services[name].Verdict, stats[name].Failed, stats[name].Waiting}); got != tt.want {
				wrong = append(wrong, fmt.Sprintf("%s: %+v", name, got))
			}
		}
		for name, want := range map[string]traffic.Host{
			"ok": {Counts: traffic.Counts{Requests: n}}, "timeout": {Counts: traffic.Counts{Requests: n, Failed: n}},
			"check": {Check: "Layer7 wrong status 503: Service Unavailable"},
		} {
			if got := services[name].Hosts[netip.MustParseAddrPort(host)]; got != want {
				wrong = append(wrong, fmt.Sprintf("the host of %s: %+v", name, got))
			}
		}
		return wrong == nil
	})
}

// The cause of a failed check keeps its status code while the next check is running, and ends when one passes.
func TestFailedCheckOutlastsTheNext(t *testing.T) {
	t.Parallel()
	var code atomic.Int64 // A check waits while it is 0.
	var isWaiting atomic.Bool
	code.Store(http.StatusServiceUnavailable)
	released := make(chan struct{})
	host := lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, _ *http.Request) {
		if status := code.Load(); status != 0 {
			w.WriteHeader(int(status))
			return
		}
		isWaiting.Store(true)
		select {
		case <-released:
		case <-t.Context().Done():
		}
	})
	d, _ := startRetrying(t, " option httpchk\n timeout check 1h\n server a "+host+" check inter 500ms\n")
	var meter traffic.Meter
	readCause := func() string {
		reading, err := d.ReadTraffic(t.Context())
		if err != nil {
			return err.Error()
		}
		meter.Add(time.Now(), reading)
		return meter.Services(time.Now())["web"].Hosts[netip.MustParseAddrPort(host)].Check
	}
	const cause = "Layer7 wrong status 503: Service Unavailable"
	lbtest.Eventually(t, waitLimit, "the check fails", func() bool { return readCause() == cause })
	code.Store(0)
	lbtest.Eventually(t, waitLimit, "the next check begins", isWaiting.Load)
	if got := readCause(); got != cause {
		t.Errorf("during the next check: got %q, want %q", got, cause)
	}
	close(released)
	lbtest.Eventually(t, waitLimit, "the check passes", func() bool { return readCause() == "" })
}

// A host's figures have each attempt once, however HAProxy counts it. The service's have what visitors got.
func TestTrafficWithRetries(t *testing.T) {
	t.Parallel()
	good := " server good " + lbtest.Serve(t, "127.0.0.2:0", func(http.ResponseWriter, *http.Request) {}) + "\n"
	const busy, refuse = "HTTP/1.1 503 Busy\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", "refuse"
	for name, tt := range map[string]struct{ method, reply, others string }{
		"503": {"GET", busy, good}, "503 alone": {"GET", busy, ""}, "503 to POST": {"POST", busy, good},
		"empty": {"GET", "", good}, "empty alone": {"GET", "", ""}, "empty to POST": {"POST", "", good},
		"junk": {"GET", "junk\r\n\r\n", good}, "refused": {"GET", refuse, good},
		"truncated": {"GET", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nab", good},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var attempts atomic.Int64
			bad := lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, _ *http.Request) {
				attempts.Add(1)
				if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
					fmt.Fprint(conn, tt.reply)
					conn.Close()
				}
			})
			if tt.reply == refuse {
				bad = "127.0.0.1:" + lbtest.FreePort(t)
			}
			d, url := startRetrying(t, " server bad "+bad+"\n"+tt.others)
			got, visitors := meterVisits(t, d, tt.method, url)
			host, n := got.Hosts[netip.MustParseAddrPort(bad)], attempts.Load()
			if tt.reply == refuse {
				n = host.Requests // Nobody else can count them.
			}
			want := traffic.Host{Requests: n, Failed: n, Failing: tt.others != ""}
			if host != want || got.Counts != visitors {
				t.Errorf("got %+v, want the host %+v and the service %+v", got, want, visitors)
			}
		})
	}
}

// startRetrying starts an HAProxy whose backend web has retries and some servers.
func startRetrying(t *testing.T, servers string) (d *Driver, url string) {
	t.Helper()
	dir, bind := lbtest.ShortDir(t), "127.0.0.1:"+lbtest.FreePort(t)
	d = &Driver{conf: Settings{Config: dir + "/haproxy.cfg", Services: []string{"web"}, Retry: true}, outliers: newOutlierKeeper(nil)}
	d.runtime = &haproxyapi.Client{Stats: haproxyapi.NewSocket(dir + "/s").NewConnection}
	base := lbtest.HAProxy{Socket: dir + "/s", Global: []string{"maxconn 200"}, Defaults: []string{"balance roundrobin"}}
	writeFile(t, d.conf.Config, fmt.Sprintf("%sfrontend f\n bind %s\n default_backend web\nbackend web\n %s\n%s",
		base.Text(), bind, strings.Join((&renderer{conf: &d.conf}).withRetries([]string{redispatch}, "web", config.Balancing{}), "\n "), servers))
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-f", d.conf.Config)
	return d, "http://" + bind
}

// meterVisits sends requests, with a reading after every second one. It returns what the meter has counted, and what the visitors have.
func meterVisits(t *testing.T, d *Driver, method, url string) (metered traffic.Service, visitors traffic.Counts) {
	t.Helper()
	var meter traffic.Meter
	now := time.Now()
	read := func() bool {
		r, err := d.ReadTraffic(t.Context())
		if err != nil || r.Backends["web"].Failed < visitors.Failed { // HAProxy counts after it has responded.
			return false
		}
		now = now.Add(2 * time.Second)
		meter.Add(now, r)
		return true
	}
	lbtest.Eventually(t, waitLimit, "HAProxy answers", read)
	for range 16 {
		req, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body) // It may be truncated.
		resp.Body.Close()
		if visitors.Requests++; resp.StatusCode != http.StatusOK {
			visitors.Failed++
		}
		if visitors.Requests%2 == 0 {
			lbtest.Eventually(t, waitLimit, "HAProxy has counted", read)
		}
	}
	return meter.Services(now)["web"], visitors
}

func TestParseTraffic(t *testing.T) {
	t.Parallel()
	const reply = "# pxname,svname,type,check_status,check_desc,last_chk,addr,\n" +
		`web,a,2,* L7RSP,Layer7 invalid response,"a, ""b""",[::1]:80,` + "\nweb,BACKEND,1,,,,,\nother,BACKEND,1,,,,,\n\n"
	got, err := parseTraffic(reply, []string{"web", "renamed"})
	want := traffic.Server{Addr: netip.MustParseAddrPort("[::1]:80"), Check: `Layer7 invalid response: a, "b"`, Out: true}
	if err != nil || len(got.Backends) != 1 || got.Backends["web"].Servers["a"] != want {
		t.Errorf("%+v, %v", got, err)
	}
	for _, bad := range []string{"", "Permission denied\n\n", strings.TrimSuffix(reply, "\n")} {
		if _, err := parseTraffic(bad, nil); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// A backend lacks a route only if the files leave no doubt.
func TestRoutes(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"frontend f\n # default_backend web\n use_backend other":      true,
		"frontend f\n use_backend web if { path /a }":                 false,
		"defaults\n default_backend \"web\"\nfrontend f":              false,
		"frontend f\n use_backend %[req.hdr(host),map(/etc/to.map)]":  false,
		"frontend f\n default_backend \"${BACKEND}\"":                 false,
		"listen web\n bind :80":                                       false,
		"backend web\n # The frontend is in a file that nobody names": false,
	} {
		path := filepath.Join(t.TempDir(), "haproxy.cfg")
		writeFile(t, path, text)
		if got := new(routes).lacks("web", func() loading { return loading{files: []string{path}} }); got != want {
			t.Errorf("%q: %v", text, got)
		}
		if new(routes).lacks("web", func() loading { return loading{files: []string{path, path + ".unreadable"}} }) {
			t.Errorf("%q: no route, although a file cannot be read", text)
		}
	}
}
