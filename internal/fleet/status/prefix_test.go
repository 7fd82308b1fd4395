package status_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
)

// lb1 follows /web. lb2 is the only one that follows /typo, and it has crashed.
func TestStoppedBalancerWithAnotherPrefix(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		service, dir                  string
		holdsWeb, hasOwnHost, isAlone bool
		want                          status.Health
	}{
		"it holds the hosts of /web":  {service: "www", holdsWeb: true, want: status.Degraded},
		"it has the same service":     {service: "web", dir: "/services", want: status.Degraded},
		"another site has that name":  {service: "web", dir: "/staging", want: status.Outage},
		"nobody else follows /web":    {service: "web", holdsWeb: true, isAlone: true, want: status.Outage},
		"the prefix has a host":       {service: "web", holdsWeb: true, hasOwnHost: true, want: status.Outage},
		"it has an unrelated service": {service: "www", want: status.Outage},
	} {
		web := service(t, "web", traffic.Answering, 1)
		web.Prefix = tt.dir + "/web"
		if tt.isAlone {
			web.Balancers = nil
		}
		stopped := reports.Report{Version: 1, Name: "lb2", Config: "h.cfg", Service: tt.service, Stopped: true}
		typo := hoststate.Service{Prefix: "/typo", Balancers: []hoststate.Balancer{hoststate.NewBalancer(stopped)}}
		if tt.hasOwnHost {
			typo.Entries = map[string]hoststate.Entry{"own": {Value: "10.0.2.1:80"}}
		}
		snap := &snapshot.Snapshot{Routes: view(""), At: time.Now()}
		if tt.holdsWeb {
			held := map[string]map[netip.AddrPort]string{"/typo": {netip.MustParseAddrPort("10.0.1.1:80"): "h0"}}
			snap.Roster.Add("lb2.1", reports.Member{ID: "1", Name: "lb2", Inherited: held}.Text())
		}
		for _, s := range []hoststate.Service{typo, web} {
			snap.Services = append(snap.Services, &snapshot.Service{Service: s, Hosts: s.Summarize(snap.At)})
		}
		if s := new(status.Judge).Status(snap, status.Cluster{}); s.Health != tt.want {
			t.Errorf("%s: %s, %+v", name, s.Health, s.Problems)
		}
	}
}

// The only load balancer has a wrong prefix, and still serves the hosts of /web. Three of four are lost.
func TestMassLossUnderAnotherPrefix(t *testing.T) {
	t.Parallel()
	for _, isRunning := range []bool{true, false} {
		web := service(t, "web", traffic.Answering, 1)
		web.Balancers = nil
		web.Missing = map[string]hoststate.Missing{"a": {Value: "10.0.2.1:80"}, "b": {Value: "10.0.2.2:80"}, "c": {Value: "10.0.2.3:80"}}
		held := map[string]map[netip.AddrPort]string{"/typo": {netip.MustParseAddrPort("10.0.1.1:80"): "h0"}}
		member := reports.Member{ID: "1", Name: "lb1", Inherited: held}
		snap := &snapshot.Snapshot{Routes: view(""), At: time.Now()}
		snap.Roster.Add(member.Label(), member.Text())
		snap.Services = []*snapshot.Service{{Service: web, Hosts: web.Summarize(snap.At)}}
		if isRunning {
			snap.Balancers = append(snap.Balancers, snapshot.Balancer{ID: member.Label(), Name: member.Name})
		}
		s := new(status.Judge).Status(snap, status.Cluster{})
		if slices.ContainsFunc(s.Problems, func(p status.Problem) bool { return p.Kind == status.OfLostHosts }) != isRunning {
			t.Errorf("the load balancer runs: %t: %+v", isRunning, s.Problems)
		}
	}
}
