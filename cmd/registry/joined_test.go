package main

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node/nodetest"
)

// A joined host registers at /services/SERVICE/NAME.
func TestJoinedHostNames(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/services/web/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, "/web/color", "blue")
	f.want("hosts web", 0, "\nweb/fe1 ")
	f.reportFor("/services/web", 0, "lb1", servedFe1, otherHost)
	f.want("why web/fe1", 0, "registered as")
	f.want("applied web/fe1", 0, "serves it")
	f.want("drain web/fe1", 0, "web/fe1: drained")
	nodetest.Remove(t, f.Client, "/services/web/fe1")
	f.want("undrain web/fe1", 0, "web/fe1: undrained")

	nodetest.Set(t, f.Client, "/services/web/fe1", "10.0.1.1:8080")
	f.want("drain /web/fe1", 0, "nothing is registered at /web/fe1")
	f.want("undrain web/fe1", 0, "nothing is registered at /web/fe1")
	f.reportFor("/web", 0, "lb1")
	f.want("drain web/fe1", 0, "nothing is registered at /web/fe1")
}

// Nothing is registered at /web/fe1, which must not count as gone.
func TestJoinedHostIsNotGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/services/web/fe1", "10.0.1.1:8080")
		nodetest.Set(t, f.Client, "/web/color", "blue")
		f.reportFor("/services/web", 0, "lb1", servedFe1, otherHost)
		f.want("drain web/fe1", 0)
		f.want("applied web/fe1 --gone --timeout 1s", exitTimeout, "web/fe1 is not gone")
	})
}

// addMachine writes the record of a joined machine, whose certificate is overdue for renewal after some time.
func (f fleet) addMachine(id string, role pki.Role, name, state string, overdueIn time.Duration) {
	f.t.Helper()
	m := inventory.Machine{ID: id, Role: role, Name: name, Services: []string{"web"}}
	m.Overdue, m.Expires = time.Now().Add(overdueIn), time.Now().Add(overdueIn+24*time.Hour)
	record, err := json.Marshal(m)
	if err != nil {
		f.t.Fatal(err)
	}
	nodetest.Set(f.t, f.Client, "/_access/ca", "pin")
	nodetest.Set(f.t, f.Client, "/_access/machines/"+string(role)+":"+name+":"+id, string(record))
	if state != inventory.Offline {
		nodetest.Set(f.t, f.Client, "/_access/"+state+"/"+id, "{}")
	}
}

func TestStatusOfCertificates(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, name := range []string{"fe1", "fe2", "fe3"} {
		nodetest.Set(t, f.Client, "/services/web/"+name, "10.0.1."+name[2:]+":8080")
	}
	f.addMachine("a", pki.Host, "fe1", inventory.Online, time.Hour)
	f.addMachine("b", pki.Host, "fe1", inventory.Offline, -time.Hour) // replaced
	f.addMachine("c", pki.Host, "fe2", inventory.Revoked, -time.Hour)
	f.addMachine("d", pki.Host, "retired", inventory.Offline, -time.Hour)
	f.addMachine("e", pki.Node, "n0", inventory.Offline, -time.Hour)
	f.addMachine("f", pki.Balancer, "lb1", inventory.Offline, -time.Hour)
	f.want("status", 0)
	if hosts := f.want("hosts", 0) + f.want("services", 0); strings.Contains(hosts, "_access") {
		t.Error(hosts)
	}
	f.addMachine("g", pki.Host, "fe3", inventory.Offline, -time.Hour)
	f.want("status", exitDegraded, "1 problem", "certificate of host fe3", "journalctl -u rollcall-host")
	f.addMachine("h", pki.Node, "n1", inventory.Online, -time.Hour)
	f.reportFor("/services/api", 0, "lb1")
	f.want("status --all", exitOutage, "certificate of node n1", "certificate of balancer lb1")
}

// An lbsync with only feeds reports its routes, but never hosts.
func TestStatusOfJoinedFeed(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.addMachine("a", pki.Balancer, "traefik", inventory.Online, time.Hour)
	nodetest.Set(t, f.Client, "/services/web/fe1", "10.0.1.1:8080")
	feed := route.Report{Name: "traefik", Kind: reports.KindFeed, Services: []string{"web"}}
	nodetest.Set(t, f.Client, reports.Routes.Key(dirs.Reports, feed.Header), feed.Text())
	f.want("status", 0, "1 reporting (traefik)")
}

func TestStatusOfJoinedBalancer(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.addMachine("a", pki.Balancer, "lb1", inventory.Online, time.Hour)
	f.addMachine("b", pki.Balancer, "retired", inventory.Offline, time.Hour)
	f.want("status", 0, "1 waiting (lb1: waiting)", "no host is registered yet")
	nodetest.Set(t, f.Client, "/services/web/fe1", "10.0.1.1:8080")
	f.want("status", exitUnknown, "lb1 has joined but does not report", "registry lbsync status")
	f.reportFor("/services/web", 0, "lb1", servedFe1)
	f.want("status", 0, "1 reporting (lb1)")
	f.addMachine("c", pki.Balancer, "lb2", inventory.Online, time.Hour)
	f.want("status", exitUnknown, "lb2 has joined but does not report")
	silent := reports.Member{ID: "0a1b2c3d", Name: "lb2", Prefixes: []string{"/services/web"}}
	nodetest.Set(t, f.Client, silent.Key(dirs.Reports), silent.Text())
	f.want("status", exitUnknown, "1 problem", "1 reporting, 1 silent")
}

// Each command that a revocation advises succeeds immediately.
func TestAdviceOfRevocationWorks(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.addMachine("a", pki.Balancer, "lb1", inventory.Online, time.Hour)
	member := reports.Member{ID: "0a1b2c3d", Name: "lb1", Config: "/etc/haproxy/haproxy.cfg", Prefixes: []string{"/services/web"}}
	nodetest.Set(t, f.Client, member.Key(dirs.Reports), member.Text())
	f.reportFor("/services/web", 0, "lb1", servedFe1)
	f.addMachine("b", pki.Balancer, "stopped-lb", inventory.Offline, time.Hour)
	f.addMachine("c", pki.Node, "stopped-node", inventory.Offline, time.Hour)
	f.addMachine("d", pki.Forget, "pod-without-token", inventory.Online, time.Hour)
	nodetest.Set(t, f.Client, "/_access/machines/sync:pod:e", `{"id":"e","role":"sync","name":"pod","token":"k3v7qa2m"}`)
	nodetest.Set(t, f.Client, "/_access/tokens/k3v7qa2m", `{"id":"k3v7qa2m","role":"sync"}`)
	for name, want := range map[string]int{"lb1": 1, "stopped-lb": 0, "stopped-node": 0, "pod": 1, "pod-without-token": 0} {
		advice := f.want("machines revoke "+name, 0)
		commands := quotedCommand.FindAllStringSubmatch(advice, -1)
		if len(commands) != want {
			t.Errorf("want %d commands: %s", want, advice)
		}
		for _, command := range commands {
			f.want(command[1], 0)
		}
	}
}

// A host that has just been started is not ready yet. Advice is for a wait that has failed.
func TestWaitsDoNotWarnEarly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/services/web/fe1", `{"addr":"10.0.1.1:8080","state":"down"}`)
		f.reportFor("/services/web", 0, "lb1", otherHost)
		if got := f.registry("undrain web/fe1 --wait 1s"); got.code != exitTimeout || !strings.Contains(got.stderr, "down") || strings.Contains(got.stderr, "Warning") {
			t.Error(got)
		}
		report := route.Report{
			Name: "lb1", Services: []string{"web"},
			Limits: route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}},
		}
		nodetest.Set(t, f.Client, reports.Routes.Key(dirs.Reports, report.Header), report.Text())
		f.want("route set shop.test green --wait 1s", exitRefused, "has an HTTP service green\nError:", "register a host of it")
	})
}
