package status_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
)

// machineOf takes traits such as "off revoked".
func machineOf(role pki.Role, name, traits string) inventory.MachineState {
	m := inventory.MachineState{
		Role: role, Name: name, State: inventory.Offline,
		IsForgotten:  strings.Contains(traits, "forgotten"),
		IsAutoscaled: role == pki.Balancer && !strings.Contains(traits, "static"),
	}
	if strings.Contains(traits, "revoked") {
		m.State = inventory.Revoked
	}
	return m
}

type offCase struct {
	want   status.Health
	listed string
}

func (c offCase) check(t *testing.T, name string, s *status.Status, role pki.Role) {
	t.Helper()
	if listed := strings.Join(s.OffNames(role), ""); s.Health != c.want || listed != c.listed || len(s.Problems) > 1 {
		t.Errorf("%s: %s, off: %q, %+v", name, s.Health, listed, s.Problems)
	}
}

// The machines of each case are named a, b and c.
func TestOffNodes(t *testing.T) {
	t.Parallel()
	for nodes, c := range map[string]offCase{
		"up":                 {status.OK, ""},
		"up,up,off":          {status.OK, "c"},
		"up,off,off":         {status.Degraded, "bc"},
		"up,off revoked":     {status.OK, ""},
		"up,off forgotten":   {status.OK, ""},
		"up,missing":         {status.Degraded, ""},
		"up,missing revoked": {status.OK, ""},
		"up,missing long":    {status.Degraded, ""},
		"up,up,missing long": {status.OK, ""},
		"renamed":            {status.OK, ""},
	} {
		var cluster status.Cluster
		for i, traits := range strings.Split(nodes, ",") {
			n := status.Node{Name: "abc"[i : i+1]}
			cluster.Machines = append(cluster.Machines, machineOf(pki.Node, n.Name, traits))
			switch {
			case strings.Contains(traits, "off"):
				continue
			case strings.Contains(traits, "long"):
				n.MissingSince = time.Now().Add(-48 * time.Hour)
			case strings.Contains(traits, "missing"):
				n.MissingSince = time.Now()
			case traits == "renamed":
				n.Name = "other"
			}
			cluster.Nodes = append(cluster.Nodes, n)
		}
		c.check(t, nodes, judge(view(""), cluster), pki.Node)
	}
}

func TestOffBalancers(t *testing.T) {
	t.Parallel()
	for balancers, c := range map[string]offCase{
		"off static":              {status.Outage, "a"},
		"off":                     {status.Outage, "a"},
		"off long":                {status.Outage, "a"},
		"off pod":                 {status.Outage, "a"},
		"off revoked":             {status.OK, ""},
		"off static revoked":      {status.OK, ""},
		"forgotten":               {status.OK, ""},
		"up,off static":           {status.Degraded, "b"},
		"up,off static typo":      {status.Degraded, "b"},
		"off static typo":         {status.Outage, "a"},
		"up,off static long":      {status.Degraded, "b"},
		"up,off static revoked":   {status.OK, ""},
		"up,up,off static":        {status.OK, "c"},
		"up,off":                  {status.OK, "b"},
		"up elsewhere,off":        {status.Outage, "b"},
		"up elsewhere,off static": {status.Outage, "b"},
		"up elsewhere,off pod":    {status.OK, "b"},
	} {
		snap, cluster := siteWith(t, strings.Split(balancers, ","))
		s := new(status.Judge).Status(snap, cluster)
		c.check(t, balancers, s, pki.Balancer)
		if (s.Services[0].Health == status.Outage) != (c.want == status.Outage) {
			t.Errorf("%s: the service is %s", balancers, s.Services[0].Health)
		}
	}
}

// siteWith returns one service with a host, and load balancers with some traits.
func siteWith(t *testing.T, balancers []string) (snap *snapshot.Snapshot, cluster status.Cluster) {
	t.Helper()
	snap = &snapshot.Snapshot{Routes: view(""), At: time.Now()}
	web := service(t, "web", "", 1)
	hosts := web.Balancers[0].Hosts
	web.Balancers = nil
	for i, traits := range balancers {
		name := "abc"[i : i+1]
		has := func(trait string) bool { return strings.Contains(traits, trait) }
		if !has("pod") {
			cluster.Machines = append(cluster.Machines, machineOf(pki.Balancer, name, traits))
		}
		if has("up") {
			snap.Balancers = append(snap.Balancers, snapshot.Balancer{Name: name})
		}
		if traits == "up" {
			web.Balancers = append(web.Balancers, hoststate.NewBalancer(reports.Report{Name: name, Complete: true, InSync: true, Hosts: hosts}))
		}
		record := hoststate.Shutdown{Name: name, Prefixes: []string{"/web"}, Since: snap.At, IsStatic: has("static")}
		if has("typo") {
			record.Prefixes = []string{"/typo"}
			held := map[string]map[netip.AddrPort]string{"/typo": {netip.MustParseAddrPort("10.0.1.1:80"): "h0"}}
			record.Members = []reports.Member{{Name: name, Inherited: held}}
		}
		if has("long") {
			record.Since = snap.At.Add(-2 * time.Hour)
		}
		if has("off") {
			snap.Off = append(snap.Off, snapshot.OffBalancer{Shutdown: record})
		}
	}
	snap.Services = []*snapshot.Service{{Service: web, Hosts: web.Summarize(snap.At)}}
	return snap, cluster
}
