package status_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
)

// A farm has the services blue and green with the hosts h0 and h1 each, for a test to break.
type farm struct {
	blue, green hoststate.Service
	routes      *snapshot.Routes
	cluster     status.Cluster
}

// takeOut removes a host from the service's load balancer.
func takeOut(s *hoststate.Service, name string) {
	r := s.Balancers[0].Report
	r.Hosts = nil
	for _, h := range s.Balancers[0].Hosts {
		if h.Key != name {
			r.Hosts = append(r.Hosts, h)
		}
	}
	s.Balancers[0] = hoststate.NewBalancer(r)
}

func stopApplication(s *hoststate.Service, names ...string) {
	for _, name := range names {
		s.Entries[name] = hoststate.Entry{Value: fmt.Sprintf(`{"addr":%q,"state":"down","check":"refused"}`, s.Entries[name].Value)}
		takeOut(s, name)
	}
}

func killFirstHost(s *hoststate.Service) {
	const name = "h0"
	s.Missing = map[string]hoststate.Missing{name: {Value: s.Entries[name].Value, Since: time.Now()}}
	delete(s.Entries, name)
	takeOut(s, name)
}

func TestIncidents(t *testing.T) {
	t.Parallel()
	someFail := traffic.Service{Verdict: traffic.Degraded, Requests: 100, Failed: 30}
	for name, tt := range map[string]struct {
		breakIt func(*farm)
		want    []string // the beginnings of the lines
	}{
		"an application stops": {func(f *farm) {
			stopApplication(&f.green, "h0", "h1")
			f.routes = view("a.test green", balancer("lb1", "green"))
		}, []string{
			"Requests to /green fail", "cause: /green/h0, /green/h1: down", "also: Requests to a.test fail",
			"-> Start or repair the application on 10.0.1.1:80, 10.0.1.2:80",
		}},
		"a canary stops": {func(f *farm) {
			stopApplication(&f.green, "h0", "h1")
			f.routes = view("a.test blue=90 green=10", balancer("lb1", "green"))
		}, []string{
			"/green/h0, /green/h1: down", "effect: /green has no healthy host", "effect: Route a.test", "-> Check the application",
		}},
		"a canary fails requests": {func(f *farm) {
			f.routes = view("a.test blue=90 green=10", balancer("lb1"))
			f.green.Balancers[0].Traffic = someFail
			f.green.Balancers[0].Traffic.Hosts = map[netip.AddrPort]traffic.Host{netip.MustParseAddrPort("10.0.1.1:80"): {Failing: true}}
		}, []string{"/green/h0: ", "effect: /green: 30% of requests", `-> Roll back with "registry route set a.test blue". Check the app`}},
		"a stopped host does not explain errors": {func(f *farm) {
			stopApplication(&f.green, "h0")
			f.green.Balancers[0].Traffic = someFail
		}, []string{"/green: 30% of requests", "-> ", "/green/h0: down", "-> "}},
		"faults without an effect stay apart": {func(f *farm) {
			stopApplication(&f.green, "h0")
			stopApplication(&f.blue, "h0")
			f.green.Entries["typo"] = hoststate.Entry{Value: "nonsense"}
		}, []string{"/blue/h0: down", "-> ", "/green/h0: down", "-> ", "/green/typo: entry rejected", "-> Correct"}},
		"a machine with three roles dies": {func(f *farm) {
			killFirstHost(&f.blue)
			killFirstHost(&f.green)
			f.cluster.Nodes = []status.Node{{Name: "h0", MissingSince: time.Now()}, {Name: "n2", MissingSince: time.Now()}}
		}, []string{
			"Node h0 is missing", "also: /blue/h0: no heartbeat", "also: /green/h0: no heartbeat",
			`-> Run "systemctl start rollcall-registry" on h0`, "Node n2 is missing", "-> ",
		}},
		"it had the last host of a service": {func(f *farm) {
			f.green = service(t, "green", traffic.Answering, 1)
			killFirstHost(&f.blue)
			killFirstHost(&f.green)
			f.cluster.Nodes = []status.Node{{Name: "h0", MissingSince: time.Now()}}
		}, []string{"Requests to /green fail", "cause: /green/h0: no heartbeat", "also: Node h0", "also: /blue/h0", `-> Run "systemctl`}},
		"one load balancer cannot reach the hosts": {func(f *farm) {
			blocked := f.green.Balancers[0].Report
			blocked.Name = "lb2"
			blocked.Checked = true
			blocked.Failing = []netip.AddrPort{blocked.Hosts[0].Addr, blocked.Hosts[1].Addr}
			f.green.Balancers = append(f.green.Balancers, hoststate.NewBalancer(blocked))
		}, []string{"Requests to /green fail on lb2", "cause: /green/h0, /green/h1", `-> Run "registry hosts /green"`}},
		"HAProxy stops": {func(f *farm) {
			for _, s := range []hoststate.Service{f.blue, f.green} {
				s.Balancers[0].Stopped = true
				s.Balancers[0].Kind = "haproxy"
			}
		}, []string{
			"Requests to /blue fail", "cause: Load balancer lb1 h.cfg: HAProxy is not running", "also: Requests to /green fail",
			`-> Run "systemctl start haproxy" on lb1`,
		}},
		"it rejects its configuration": {func(f *farm) {
			takeOut(&f.green, "h1")
			f.green.Balancers[0].InSync = false
			f.green.Balancers[0].Rejection = "line 3"
			f.routes = view("a.test new", with(balancer("lb1"), "blue", route.UnknownService, "new"))
		}, []string{"Load balancer lb1 h.cfg: line 3", "effect: /green/h1: no load", "effect: Route a.test", `-> Run "registry lbsync status"`}},
		"two routes have typos": {func(f *farm) {
			f.routes = view("a.test bleu;b.test gren", balancer("lb1"))
		}, []string{
			"Requests to a.test fail", `-> If you meant blue, run "registry route set a.test blue". Register`,
			"Requests to b.test fail", `-> If you meant green, run "registry route set b.test green". Register`,
		}},
	} {
		f := farm{blue: service(t, "blue", traffic.Answering, 2), green: service(t, "green", traffic.Answering, 2), routes: view("")}
		tt.breakIt(&f)
		var got []string
		for _, incident := range judge(f.routes, f.cluster, f.blue, f.green).Incidents() {
			got = append(got, incident.Text)
			for _, other := range incident.Related {
				got = append(got, other.Role+": "+other.Text)
			}
			got = append(got, "-> "+incident.Remedy())
		}
		for i := range min(len(got), len(tt.want)) {
			if strings.HasPrefix(got[i], tt.want[i]) {
				got[i] = tt.want[i]
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
