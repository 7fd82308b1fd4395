package page_test

import (
	"context"
	"encoding/json"
	"fmt"
	stdhtml "html"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/page"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// get returns what a browser gets.
func get(t *testing.T, h http.Handler, url string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, url, http.NoBody)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// set writes an entry.
func set(t *testing.T, s *registry.Store, key, value string, ttl time.Duration) {
	t.Helper()
	if _, err := s.Put(registry.Key(key), registry.PutOptions{Value: value, TTL: ttl}); err != nil {
		t.Fatal(err)
	}
}

// report is that of a balancer on a prefix.
func report(t *testing.T, name, prefix string, hosts ...string) string {
	t.Helper()
	r := reports.Report{Version: 1, Complete: true, Checked: true, InSync: true, Name: name, Kind: "haproxy", Config: "/etc/haproxy.cfg", Service: "x", Prefix: prefix}
	for _, h := range hosts {
		r.Hosts = append(r.Hosts, lbtest.HostReport(t, h))
	}
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var (
	lineEnd = regexp.MustCompile(`</(p|h3|li|dd|summary)>`)
	folded  = regexp.MustCompile(`<details>.*?</details>|<title>.*?</title>|<button type="button".*?</button>`)
	tag     = regexp.MustCompile(`<[^>]*>`)
	day     = regexp.MustCompile(`\d\d:\d\d:\d\d`)
)

// textOf returns what a person reads in a page without opening any details: a line for each paragraph, figure and host.
func textOf(page string) string {
	_, page, _ = strings.Cut(page, "<main")
	_, page, _ = strings.Cut(page, ">")
	page = folded.ReplaceAllString(strings.ReplaceAll(page, "\n", ""), "")
	page = tag.ReplaceAllString(lineEnd.ReplaceAllString(page, "\n"), "")
	return day.ReplaceAllString(stdhtml.UnescapeString(strings.TrimSpace(strings.ReplaceAll(page, "\n ", " "))), "TIME")
}

// wantText checks that a text has some parts, and none of those that begin with "no ".
func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	if missing := missingIn(text, parts); len(missing) > 0 {
		t.Errorf("%q does not hold for:\n%.3000s", missing, text)
	}
}

func missingIn(text string, parts []string) []string {
	return slices.DeleteFunc(slices.Clone(parts), func(part string) bool {
		without, unwanted := strings.CutPrefix(part, "no ")
		return strings.Contains(text, without) != unwanted
	})
}

// The page has each service, also one without balancers and one without hosts, and nothing that is no service or secret.
func TestPage(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	p := page.New(page.Options{
		Name: "n2", Store: store, Reports: "/_lbsync", Secret: []registry.Key{"/creds"}, Ready: func() error { return nil },
		Cluster: func() status.Cluster {
			return status.Cluster{Nodes: []status.Node{
				{Name: "n1", MissingSince: time.Now()},
				{Name: "n2", URLs: []string{"http://10.0.0.2:4001"}},
				{Name: "n3", URLs: []string{"http://10.0.0.3:4001"}},
			}}
		},
	})
	set(t, store, "/frontends/fe1", "10.0.1.1:8080", 30*time.Second)
	set(t, store, "/frontends/fe2", `{"addr":"10.0.1.2","weight":50,"zone":"b"}`, 0)
	set(t, store, "/frontends/fe3", "10.0.1.3;", time.Hour)
	set(t, store, "/frontends/fe4", `{"addr":"10.0.1.4","instance_id":"i-4"}`, 0)
	set(t, store, "/_drain/frontends/fe2", `{"by":"anna@admin1"}`, 0)
	set(t, store, "/_drain/i-4", `{"by":"the group web"}`, 0)
	set(t, store, "/services/mail/m1", "10.0.2.1:25", time.Minute)
	set(t, store, "/config/color", "blue", 0)
	set(t, store, "/creds/db", "10.0.9.9", 0)
	hosts := []string{"fe1 10.0.1.1:8080 up 0 v", "fe9 10.0.1.9:8080 up 0 v"}
	set(t, store, "/_lbsync/frontends/lb1.1", report(t, "lb1", "/frontends", hosts...), 0)
	set(t, store, "/_lbsync/frontends/lb2.1", report(t, "lb2", "/frontends", hosts...), 0)
	got := get(t, p, "/ui")
	want := `Degraded Requests are not counted. 2 problems. 2 hosts drained.
Requests no data
Errors no data
Healthy hosts 1 of 5
degraded
Node n1 is missing since TIME UTC
What to do: Run systemctl start rollcall-registry on n1, or start that machine. If it is retired, run registry members --forget n1.
degraded
/frontends/fe3: entry rejected: FORMS
What to do: Correct the registration, or run registry rm /frontends/fe3.
Load balancers 2 reporting
lb1 reporting haproxy
lb2 reporting haproxy
Services 1 degraded, 1 no load balancer
The load balancer's own rules
/frontends degraded 1 up, 2 drain, 1 held, 1 rejected Add a host
No requests are counted.
TIME i-4 drained
TIME fe2 drained
fe1 10.0.1.1:8080 up
fe2 10.0.1.2 zone b weight 50 drain by anna@admin1; the host is safe to stop
fe3 rejected (FORMS) since TIME
fe4 10.0.1.4 drain by the group web; the host is safe to stop
fe9 10.0.1.9:8080 held (no longer registered); load balancers that serve it: lb1, lb2
mail no load balancer 1 up Add a host
No requests are counted.
m1 10.0.2.1:25 up
Registry nodes 2 up, 1 missing
n1 missing since TIME To remove it permanently: registry members --forget n1
n2 up (serves this page) http://10.0.0.2:4001
n3 up http://10.0.0.3:4001`
	want = strings.ReplaceAll(want, "FORMS", pool.ReasonSyntax.Help())
	if diff := cmp.Diff(want, textOf(got.Body.String())); diff != "" {
		t.Error(diff)
	}
}

// The verdict says whether visitors get answers. Each problem has its remedy.
func TestSummary(t *testing.T) {
	t.Parallel()
	checked := func(name string, failing ...string) string {
		r, err := reports.Parse(report(t, name, "/web", "fe1 10.0.1.1:80 up 0 v", "fe2 10.0.1.2:80 up 0 v"))
		if err != nil {
			t.Fatal(err)
		}
		r.Checked = true
		for _, addr := range failing {
			r.Failing = append(r.Failing, netip.MustParseAddrPort(addr))
		}
		return r.Text()
	}
	absent := func(name string) reports.Absence {
		return reports.Absence{Name: name, Config: "/etc/haproxy.cfg", Since: time.Now()}
	}
	sick := checked("lb1", "10.0.1.1:80", "10.0.1.2:80")
	for name, tt := range map[string]struct {
		reports     map[string]string
		missing     []reports.Absence
		tone, title string
		want        []string
	}{
		"all well": {
			reports: map[string]string{"lb1": checked("lb1"), "lb2": checked("lb2")}, tone: "ok",
			title: "All is well: Requests succeed. Both load balancers serve the same 2 hosts.",
			want:  []string{"Healthy hosts 2 of 2", "no What to do"},
		},
		"no load balancer": {
			tone: "idle", title: "No problems: 2 hosts registered. No load balancer is reporting.", want: []string{"Healthy hosts no data"},
		},
		"one host is sick": {
			reports: map[string]string{"lb1": checked("lb1", "10.0.1.1:80")}, tone: "warn",
			title: "Degraded: /web/fe1: the load balancer's health check fails",
			want:  []string{"Degraded Requests succeed. 1 problem.", "1 of 2", "registry drain /web/fe1", "(fails the health check of lb1)"},
		},
		"all hosts are sick": {
			reports: map[string]string{"lb1": sick}, tone: "outage",
			title: "Outage: Requests to /web fail: all 2 hosts fail the load balancer's health check",
			want: []string{
				"Outage Requests to /web fail. 1 problem.", "0 of 2", "cause: /web/fe1, /web/fe2: the load balancer's health check fails",
				"Start or repair the application on 10.0.1.1:80, 10.0.1.2:80", "no registry drain",
			},
		},
		"a load balancer is missing": {
			reports: map[string]string{"lb1": checked("lb1")}, missing: []reports.Absence{absent("lb1"), absent("lb2")}, tone: "unknown",
			title: "Unknown: Load balancer lb2 does not report, so it is unknown which hosts it serves",
			want:  []string{"Requests succeed at 1 of 2 load balancers.", "systemctl start rollcall-lbsync on lb2", "Forget", "lb2 silent since "},
		},
		"the only load balancer is missing": {
			missing: []reports.Absence{absent("lb1")}, tone: "unknown",
			title: "Unknown: Load balancer lb1 does not report, so it is unknown which hosts it serves",
			want:  []string{"Unknown Traffic status is unknown. 1 problem.", "Healthy hosts no data", "Forget", "lb1 silent since "},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := registry.New(registry.Options{})
			p := page.New(page.Options{Name: "n1", Store: store, Reports: "/_lbsync", Ready: func() error { return nil }, API: httpapi.New(store, httpapi.Options{})})
			set(t, store, "/web/fe1", "10.0.1.1:80", 0)
			set(t, store, "/web/fe2", "10.0.1.2:80", 0)
			for name, text := range tt.reports {
				set(t, store, "/_lbsync/web/"+name+".1", text, 0)
				setTraffic(t, store, name, "", map[string]traffic.Service{"x": {Verdict: traffic.Answering}})
			}
			for _, a := range tt.missing {
				set(t, store, a.Key("/_lbsync"), a.Text(), 0)
			}
			got := get(t, p, "/").Body.String()
			wantText(t, textOf(got), tt.want...)
			wantText(t, stdhtml.UnescapeString(got), "<title>"+tt.title+" - Rollcall</title>", `class="verdict `+tt.tone+`"`)
			if key := regexp.MustCompile(`name="key" value="(/_lbsync[^"]*)"`).FindStringSubmatch(got); len(tt.missing) > 0 {
				r := httptest.NewRequest(http.MethodPost, "/ui/forget", strings.NewReader(url.Values{"key": {key[1]}}.Encode()))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				w := httptest.NewRecorder()
				p.ServeHTTP(w, r)
				if again := textOf(get(t, p, "/").Body.String()); w.Code != http.StatusSeeOther || strings.Contains(again, "1 problem") {
					t.Errorf("after it was forgotten: %d, %s", w.Code, again)
				}
			}
		})
	}
}

// Of many services the page shows those with a problem, the worst first, and of many hosts some. The search finds the rest.
func TestManyServices(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	store := registry.New(registry.Options{})
	p := page.New(page.Options{Name: "n1", Store: store, Reports: "/_lbsync", Ready: func() error { return nil }})
	for i := range 300 {
		set(t, store, fmt.Sprintf("/s/%03d/fe", i), fmt.Sprintf("10.0.1.1:%d", 1000+i), 0)
	}
	for i := range 1500 {
		set(t, store, fmt.Sprintf("/s/200/h%04d", i), "10.0.2.1:80", 0)
	}
	set(t, store, "/s/200/z", "nonsense", 0)
	set(t, store, "/_lbsync/s:250/lb1", report(t, "lb1", "/s/250"), 0)
	for query, want := range map[string]string{
		"":        `^Outage.*\n/s/250 outage.*\n/s/200 degraded[^\n]*1462 are not shown.*\nz rejected.*\n/s/000 .*More services.*\n/s/299 no`,
		"/s/200/": `\n/s/200 degraded[^\n]*502 are not shown: use the search.*\nz rejected`,
		"H1499":   `counted.\nh1499 [^\n]*\nRegistry nodes`,
		":1007":   `\n/s/007 .*counted.\nfe 10.0.1.1:1007[^\n]*\nRegistry nodes`,
		"/s/008/": `\n/s/008 .*counted.\nfe 10.0.1.1:1008[^\n]*\nRegistry nodes`,
		"xyz":     `nothing found`,
	} {
		if got := textOf(get(t, p, "/ui?q="+query).Body.String()); !regexp.MustCompile("(?s)" + want).MatchString(got) {
			t.Errorf("search for %q:\n%.1500s", query, got)
		}
	}
}

// A host whose heartbeats stop is missed until the service can spare it, somebody says that it is gone for good, or a day later. One that has left is not.
func TestMissingHosts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := registry.New(registry.Options{})
		ctx, stopStore := context.WithCancel(t.Context())
		defer stopStore()
		go store.Run(ctx)
		p := page.New(page.Options{Name: "n1", Store: store, Reports: "/_lbsync", Ready: func() error { return nil }, API: httpapi.New(store, httpapi.Options{})})
		misses := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			text := textOf(get(t, p, "/").Body.String())
			if got := regexp.MustCompile(`.*: no heartbeat since`).FindString(text); strings.TrimSuffix(got, ": no heartbeat since") != want {
				t.Fatalf("want %q to be missed:\n%s", want, text)
			}
		}
		set(t, store, "/web/stays", "10.0.1.9:80", 0)
		for _, name := range []string{"fe1", "fe2", "drained", "machine"} {
			set(t, store, "/web/"+name, "10.0.1.1:80", time.Second)
		}
		set(t, store, "/web/left", `{"addr":"10.0.1.3","state":"drain"}`, time.Second)
		set(t, store, "/_drain/web/drained", "", 0)
		set(t, store, "/_drain/machine", "", 0)
		misses(time.Minute, "/web/fe1, /web/fe2")
		set(t, store, "/web/fe2", "10.0.1.2:80", time.Minute)
		misses(time.Second, "") // Two healthy hosts can spare one.
		misses(time.Minute, "/web/fe1, /web/fe2")
		r := httptest.NewRequest(http.MethodPost, "/ui/forget", strings.NewReader("key=/web"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		if p.ServeHTTP(w, r); w.Code != http.StatusSeeOther {
			t.Fatal(w.Code, w.Body)
		}
		misses(0, "")
		set(t, store, "/web/fe2", "10.0.1.2:80", time.Minute-time.Second)
		misses(time.Minute, "/web/fe2")
		stopStore() // Nothing is left to expire, and a day has many ticks.
		misses(24*time.Hour-time.Minute, "/web/fe2")
		misses(2*time.Minute, "")
	})
}

// The page names a machine that wants the key of another one.
func TestTwoMachinesOneKey(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	p := page.New(page.Options{Name: "n1", Store: store, Reports: "/_lbsync", Ready: func() error { return nil }})
	set(t, store, "/web/fe1", `{"addr":"10.0.1.1:80","rival":"10.0.1.2:80"}`, time.Hour)
	set(t, store, "/web/fe1", "10.0.1.1:80", time.Hour)
	if got := textOf(get(t, p, "/").Body.String()); !strings.Contains(got, "/web/fe1: conflicting registration: another machine, 10.0.1.2:80, uses the same name") {
		t.Error(got)
	}
}

// A stray address in a directory above a service does not hide that service's hosts.
func TestNestedService(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	p := page.New(page.Options{
		Name: "n1", Store: store, Reports: "/_lbsync", Ready: func() error { return nil },
	})
	set(t, store, "/services/gateway", "10.0.0.1", 0)
	set(t, store, "/services/web/fe1", "10.0.1.1:8080", 0)
	set(t, store, "/_lbsync/services:web/lb1.1", report(t, "lb1", "/services/web", "fe1 10.0.1.1:8080 up 0 v"), 0)
	if got := textOf(get(t, p, "/ui").Body.String()); strings.Contains(got, "held") {
		t.Error(got)
	}
}

// Drains outlast their hosts. They hide no host, in their own service or the next, and the search finds each.
func TestOldDrainsHideNoHost(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	p := page.New(page.Options{Store: store, Reports: "/_lbsync", Ready: func() error { return nil }})
	for i := range 1100 {
		set(t, store, fmt.Sprintf("/_drain/api/i-%04d", i), `{"at":"2020-01-01T00:00:00Z"}`, 0)
	}
	set(t, store, "/_drain/api/recent", `{"at":"2021-01-01T00:00:00Z"}`, 0)
	set(t, store, "/api/live1", "10.0.1.1", 0)
	set(t, store, "/web/live2", "10.0.1.2", 0)
	for host, url := range map[string]string{"live1": "/ui", "live2": "/ui", "recent": "/ui", "i-1099": "/ui?q=i-1099"} {
		if !strings.Contains(textOf(get(t, p, url).Body.String()), "\n"+host+" ") {
			t.Errorf("%s lacks %s", url, host)
		}
	}
}
