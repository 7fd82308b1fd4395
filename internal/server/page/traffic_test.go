package page_test

import (
	"net/netip"
	"strings"
	"testing"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/page"
	"rollcall/registry"
)

func setTraffic(t *testing.T, store *registry.Store, name, member string, services map[string]traffic.Service) {
	t.Helper()
	s := traffic.Summary{Name: name, Config: "/etc/haproxy.cfg", Member: member, Services: services}
	set(t, store, s.Key("/_lbsync"), s.Text(), 0)
}

// twins returns the page of two balancers with the same name and file. Each serves /api and /web, and has counted something, or nothing for nil.
func twins(t *testing.T, counted ...map[string]traffic.Service) *page.Page {
	t.Helper()
	store := registry.New(registry.Options{})
	for i, member := range []string{"0000000a", "0000000b"} {
		for _, service := range []string{"api", "web"} {
			set(t, store, "/"+service+"/fe1", "10.0.1.1:80", 0)
			set(t, store, "/"+service+"/fe2", "10.0.1.2:80", 0)
			r, err := reports.Parse(report(t, "lb", "/"+service, "fe1 10.0.1.1:80 up 0 v", "fe2 10.0.1.2:80 up 0 v"))
			if err != nil {
				t.Fatal(err)
			}
			r.Service, r.Member = service, member
			set(t, store, "/_lbsync/"+service+"/lb."+member, r.Text(), 0)
		}
		if counted[i] != nil {
			setTraffic(t, store, "lb", member, counted[i])
		}
	}
	return page.New(page.Options{Name: "n1", Store: store, Reports: "/_lbsync", Ready: func() error { return nil }})
}

// The first line says no more than the counters prove, although all hosts pass their checks.
func TestFirstLineRestsOnCounters(t *testing.T) {
	t.Parallel()
	are := func(api, web traffic.Verdict) map[string]traffic.Service {
		return map[string]traffic.Service{"api": {Verdict: api}, "web": {Verdict: web, Counts: traffic.Counts{Requests: 100, Failed: 20}, Seconds: 60}}
	}
	good, idle := are(traffic.Answering, traffic.Answering), are(traffic.Idle, traffic.Idle)
	hangs := are(traffic.Answering, traffic.Hanging)
	for _, tt := range []struct {
		a, b map[string]traffic.Service
		want string
	}{
		{good, good, "Requests succeed. Both load balancers serve the same 4 hosts."},
		{good, idle, "Requests succeed. "}, // A standby balancer.
		{idle, idle, "No requests in the last minute. "},
		{nil, nil, "Requests are not counted. "},
		{good, nil, "Not all requests are counted. "},
		{are(traffic.Idle, traffic.Answering), idle, "Requests to /web succeed. "},
		{are(traffic.Connecting, traffic.Idle), idle, "Hosts accept connections. "},
		{are(traffic.Unclear, "of a later release"), idle, "Too few responses to judge"},
		{are(traffic.Answering, traffic.Degraded), good, "Degraded Some requests have failed. 1 problem."},
		{hangs, hangs, "Requests to /web fail: requests hang"},
		{good, hangs, "Requests to /web fail on lb: requests hang"},
		{are(traffic.Failing, traffic.Idle), nil, "Requests to /api fail on lb: most requests end in a 5xx"},
		{are(traffic.Unrouted, traffic.Idle), idle, "Requests to /api fail on lb: no frontend routes"},
	} {
		if got := textOf(get(t, twins(t, tt.a, tt.b), "/ui").Body.String()); !strings.Contains(got, tt.want) {
			t.Errorf("want %q, got:\n%s", tt.want, got)
		}
	}
}

func TestFiguresOfServicesAndHosts(t *testing.T) {
	t.Parallel()
	fe1, fe2 := netip.MustParseAddrPort("10.0.1.1:80"), netip.MustParseAddrPort("10.0.1.2:80")
	web := traffic.Service{Verdict: traffic.Answering, Requests: 660, Failed: 6, Seconds: 60, Hosts: map[netip.AddrPort]traffic.Host{
		fe1: {Counts: traffic.Counts{Requests: 600}}, fe2: {Counts: traffic.Counts{Requests: 60, Failed: 6}, Check: "Layer7 <b>timeout"},
	}}
	many := traffic.Service{Verdict: traffic.Answering, Requests: 60000, Seconds: 60, Hosts: map[netip.AddrPort]traffic.Host{}}
	for i := range 1000 {
		many.Hosts[netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(1+i))] = traffic.Host{Requests: 60}
	}
	p := twins(t, map[string]traffic.Service{"web": web}, map[string]traffic.Service{"web": web})
	got := textOf(get(t, p, "/ui").Body.String())
	wantText(t, got, "Counted requests 22/s\nErrors <1%", "22/s requests <1% errors",
		"fe1 20/s 10.0.1.1:80 up\n", "fe2 2.0/s 10.0.1.2:80 up 10% errors Layer7 <b>timeout")
	// One balancer has had no room for these hosts.
	got = textOf(get(t, twins(t, map[string]traffic.Service{"web": web}, map[string]traffic.Service{"web": many}), "/ui?q=/web/").Body.String())
	wantText(t, got, "1011/s requests", "fe1 10.0.1.1:80 up", "fe2 10.0.1.2:80 up")
}

// Hosts that pass their checks and fail their visitors are not healthy.
func TestFailingHostsAreNotGreen(t *testing.T) {
	t.Parallel()
	fe1 := map[netip.AddrPort]traffic.Host{netip.MustParseAddrPort("10.0.1.1:80"): {Counts: traffic.Counts{Requests: 9, Failed: 9}}}
	for verdict, want := range map[traffic.Verdict]string{traffic.Failing: "3 of 4", traffic.Hanging: "2 of 4", traffic.Answering: "4 of 4"} {
		counted := map[string]traffic.Service{"web": {Verdict: verdict, Hosts: fe1}}
		wantText(t, textOf(get(t, twins(t, counted, counted), "/ui").Body.String()), "Healthy hosts "+want)
	}
}

// The preview of a change names what may keep requests from the host, and nothing else.
func TestPreviewPromisesNoRequests(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	p := page.New(page.Options{Name: "n1", Store: store, Reports: "/_lbsync", Ready: func() error { return nil }})
	const down = `{"addr":"10.0.1.2:80","state":"down"}`
	for key, value := range map[string]string{
		"/web/fe1": "10.0.1.1:80", "/web/fe2": down, "/mail/m1": "10.0.2.1:25", "/_drain/web/old": "", "/_drain/box": "",
		"/_lbsync/web/lb1.1": report(t, "lb1", "/web", "fe1 10.0.1.1:80 up 0 v"),
	} {
		set(t, store, key, value, 0)
	}
	const add = "do=add&service=/web&name="
	for query, want := range map[string]string{
		add + "new&addr=10.0.1.3":           "has no port",
		add + "new&addr=fd00::3":            "has no port",
		add + "new&addr=fe3.example:80":     "host_names: true",
		add + "old&addr=10.0.1.3:80":        "is drained",
		add + "box&addr=10.0.1.3:80":        "is drained",
		add + "new&addr=10.0.1.1:80":        "fe1 has the same address",
		add + "b&addr=10.0.1.3:80&backup=1": "when all other hosts are unavailable",

		"do=add&service=/mail&name=m2&addr=10.0.2.2:25":                              "No load balancer reports on /mail",
		"do=edit&key=/web/fe1&addr=10.0.1.1&was=" + reports.ValueHash("10.0.1.1:80"): "has no port",
		"do=edit&key=/web/fe2&addr=10.0.1.2:80&was=" + reports.ValueHash(down):       "The state is down",
	} {
		if got := textOf(get(t, p, "/ui/change?"+query).Body.String()); !strings.Contains(got, want) {
			t.Errorf("%s: no %q in:\n%s", query, want, got)
		}
	}
	if got := get(t, p, "/ui/change?"+add+"new&addr=[fd00::3]:80").Body.String(); strings.Contains(got, `role="alert"`) || !strings.Contains(got, "Cancel") {
		t.Errorf("a good host: %s", textOf(got))
	}
}
