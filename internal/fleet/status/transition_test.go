package status_test

import (
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
)

// A load balancer that is "empty" serves no host, and one that is "marked" has said that it is starting or stopping.
func TestTransitions(t *testing.T) {
	t.Parallel()
	for balancers, want := range map[string]offCase{
		"up,up empty marked":              {status.OK, ""},
		"up,up empty":                     {status.Outage, ""},
		"up empty marked":                 {status.Outage, ""},
		"up empty marked,up empty marked": {status.Outage, ""},
		"up elsewhere,up empty marked":    {status.Outage, ""},
		"up,up empty,up empty marked":     {status.Outage, ""},
		"up,off marked":                   {status.OK, ""},
		"off marked":                      {status.Outage, "a"},
		"up elsewhere,off marked":         {status.Outage, "b"},
	} {
		all := strings.Split(balancers, ",")
		snap, cluster := siteWith(t, all)
		web := snap.Services[0]
		snap.InTransition = map[string]bool{}
		for i, traits := range all {
			name := "abc"[i : i+1]
			if strings.Contains(traits, "marked") {
				snap.InTransition[name] = true
			}
			if strings.Contains(traits, "empty") {
				snap.Balancers[i].Prefixes = []string{web.Prefix}
				web.Balancers = append(web.Balancers, hoststate.NewBalancer(reports.Report{Name: name, Complete: true, InSync: true}))
			}
		}
		s := new(status.Judge).Status(snap, cluster)
		if s.Health != want.want || strings.Join(s.OffNames(pki.Balancer), "") != want.listed {
			t.Errorf("%s: %s, off: %v, %+v", balancers, s.Health, s.Off, s.Problems)
		}
		if s.Services[0].Of != web {
			t.Errorf("%s: the hosts are shown without some load balancer", balancers)
		}
	}
}

func TestTransitionFromJoinToFirstReport(t *testing.T) {
	t.Parallel()
	for balancers, want := range map[string]status.Health{
		"new,up": status.OK, "new": status.Unknown, "new static,up": status.Unknown, "stuck,up": status.Unknown,
	} {
		snap, cluster := siteWith(t, strings.Split(balancers, ","))
		cluster.Machines[0].State = inventory.Online
		cluster.Machines[0].Joined = snap.At.Add(-10 * time.Second)
		if strings.Contains(balancers, "stuck") {
			cluster.Machines[0].Joined = snap.At.Add(-time.Minute)
		}
		if s := new(status.Judge).Status(snap, cluster); s.Health != want {
			t.Errorf("%s: %s, %+v", balancers, s.Health, s.Problems)
		}
	}
}
