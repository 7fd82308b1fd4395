//go:build linux

package e2e

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

const (
	noData    = "No data (orange)"
	anyNumber = "0 (text)|# (text)"
)

// wellTiles are those of a site with one node and one load balancer.
var wellTiles = tiles{
	"Fleet/Status":              "ok (green)",
	"Fleet/Requests per second": "# (text)",
	"Fleet/Errors":              "0 (text)",
	"Fleet/Healthy hosts":       "3 (text)",
	"Fleet/Problems":            "none 0 (green)",
	"Fleet/Routes":              "ok 1 (green)",
	"Fleet/HTTPS names":         "none 0 (text)",
	"Fleet/Next expiry":         "HTTPS none (text)",
	"Fleet/Load balancers":      "reporting 1 (text)",
	"Fleet/Agents":              "working 3 (green)",
	"Fleet/Nodes":               "ready 1 (green)",

	"Pools/Keys":                            "# (text)",
	"Pools/Keys with a TTL":                 "# (text)",
	"Pools/Heartbeats per second":           "# (text)",
	"Pools/Expired leases in the last hour": anyNumber,
	"Pools/Held pools":                      "0 (green)",
	"Pools/Working hosts, smallest pool":    "3 (text)",

	"Balancers/lbsync and the registry":      "connected 1 (green)",
	"Balancers/Load balancers in sync":       "in sync 1 (green)",
	"Balancers/Failed reloads in an hour":    "0 (green)",
	"Balancers/Working hosts, smallest pool": "3 (text)",
	"Balancers/lbsync.yaml":                  "valid 1 (green)",
}

// unobservedTiles are those that change while an lbsync says nothing, whatever the others say.
var unobservedTiles = tiles{
	"Fleet/Status":                           "unknown (orange)",
	"Fleet/Errors":                           noData,
	"Fleet/Healthy hosts":                    noData,
	"Fleet/Problems":                         "unknown silent_balancer 1 (orange)",
	"Fleet/Routes":                           noData,
	"Pools/Held pools":                       noData,
	"Pools/Working hosts, smallest pool":     noData,
	"Balancers/Failed reloads in an hour":    noData,
	"Balancers/Working hosts, smallest pool": noData,
}

// withoutLbsyncTiles are those that also change when that is the only one.
var withoutLbsyncTiles = unobservedTiles.with(tiles{
	"Fleet/Requests per second":         noData,
	"Fleet/Load balancers":              "not scraped 1 (orange), silent 1 (orange)",
	"Balancers/lbsync and the registry": "unknown 1 (orange)",
	"Balancers/Load balancers in sync":  "unknown 1 (orange)",
	"Balancers/lbsync.yaml":             "unknown 1 (orange)",
})

// withoutNodesTiles are those that change when no node of three is left.
var withoutNodesTiles = tiles{
	"Fleet/Status":                          noData,
	"Fleet/Healthy hosts":                   noData,
	"Fleet/Problems":                        noData,
	"Fleet/Routes":                          noData,
	"Fleet/HTTPS names":                     noData,
	"Fleet/Next expiry":                     noData,
	"Fleet/Load balancers":                  noData,
	"Fleet/Agents":                          "failing 3 (orange)",
	"Fleet/Nodes":                           "down 3 (red)",
	"Pools/Keys":                            noData,
	"Pools/Keys with a TTL":                 noData,
	"Pools/Heartbeats per second":           noData,
	"Pools/Expired leases in the last hour": noData,
	"Balancers/lbsync and the registry":     "disconnected 1 (red)",
}

func TestTilesWhenHostsFail(t *testing.T) {
	runsLong(t)
	s := startTiledSite(t, testsite.Options{}, withHAProxy)
	s.startVisitors(t)
	s.awaitTiles(t, "all is well", wellTiles)

	for _, h := range s.hosts {
		h.set(t, testsite.FailsPages)
	}
	failing := wellTiles.with(tiles{
		"Fleet/Status":        "outage (red)",
		"Fleet/Healthy hosts": "0 (red)",
		"Fleet/Errors":        "# (orange)|# (red)",
		"Fleet/Problems":      "outage service 1 (red)",
		"Fleet/Routes":        "outage 1 (red)",
	})
	s.awaitTiles(t, "the hosts return errors", failing)

	for _, h := range s.hosts {
		h.Agent.Kill()
		h.set(t, testsite.Dead)
	}
	s.awaitTiles(t, "all hosts have died", failing.with(tiles{
		"Fleet/Problems":                         "*outage service 1 (red)",
		"Fleet/Agents":                           "down 3 (red)",
		"Pools/Heartbeats per second":            anyNumber,
		"Pools/Working hosts, smallest pool":     "0 (red)",
		"Balancers/Working hosts, smallest pool": "0 (red)",
	}))
}

func TestTilesWhenHAProxyFails(t *testing.T) {
	runsLong(t)
	s := startTiledSite(t, testsite.Options{}, withHAProxy)
	s.startVisitors(t)
	s.awaitTiles(t, "all is well", wellTiles)

	proxy := s.balancers[0].Proxy
	must(t, syscall.Kill(-proxy.PID(), syscall.SIGSTOP))
	paused := wellTiles.with(tiles{
		"Fleet/Status":                           "unknown (orange)",
		"Fleet/Requests per second":              noData,
		"Fleet/Errors":                           noData,
		"Fleet/Healthy hosts":                    "0 (red)",
		"Fleet/Problems":                         "*unknown balancer 1 (orange)",
		"Fleet/Routes":                           "degraded 1 (orange)",
		"Fleet/Load balancers":                   "out of sync 1 (orange), reporting 1 (text)",
		"Pools/Working hosts, smallest pool":     noData,
		"Balancers/Load balancers in sync":       "out of sync 1 (red)",
		"Balancers/Working hosts, smallest pool": noData,
	})
	s.awaitTiles(t, "HAProxy is paused", paused)

	proxy.Kill()
	s.awaitTiles(t, "HAProxy has stopped", paused.with(tiles{
		"Fleet/Status":         "outage (red)",
		"Fleet/Problems":       "*outage balancer 1 (red)",
		"Fleet/Routes":         "outage 1 (red)",
		"Fleet/Load balancers": "out of sync 1 (orange), stopped 1 (red)",
	}))
}

func TestTilesWhenTheOnlyLoadBalancerDies(t *testing.T) {
	runsLong(t)
	s := startTiledSite(t, testsite.Options{}, withHAProxy)
	s.startVisitors(t)
	s.awaitTiles(t, "all is well", wellTiles)

	must(t, s.balancers[0].Kill(t.Context()))
	s.awaitTiles(t, "the load balancer has died", wellTiles.with(withoutLbsyncTiles).with(tiles{
		"Fleet/Routes": "no_balancer 1 (orange)",
	}))
}

// A paused process keeps its port open, so its scrapes time out.
func TestTilesWhenOneLbsyncOfTwoIsPaused(t *testing.T) {
	runsLong(t)
	s := startTiledSite(t, testsite.Options{}, withHAProxy, testsite.BalancerOptions{Name: "second"})
	s.startVisitors(t)
	s.awaitTiles(t, "all is well", wellTiles.with(tiles{
		"Fleet/Load balancers":              "reporting 2 (text)",
		"Balancers/lbsync and the registry": "connected 2 (green)",
		"Balancers/Load balancers in sync":  "in sync 2 (green)",
		"Balancers/lbsync.yaml":             "valid 2 (green)",
	}))

	must(t, s.balancers[0].Lbsync.Signal(syscall.SIGSTOP))
	s.awaitTiles(t, "one lbsync is paused", wellTiles.with(unobservedTiles).with(tiles{
		"Fleet/Load balancers":              "not scraped 1 (orange), reporting 1 (text), silent 1 (orange)",
		"Balancers/lbsync and the registry": "connected 1 (green), unknown 1 (orange)",
		"Balancers/Load balancers in sync":  "in sync 1 (green), unknown 1 (orange)",
		"Balancers/lbsync.yaml":             "unknown 1 (orange), valid 1 (green)",
	}))
}

func TestTilesWhenNodesDie(t *testing.T) {
	runsLong(t)
	s := startTiledSite(t, testsite.Options{Nodes: 3}, withHAProxy)
	s.startVisitors(t)
	s.awaitTiles(t, "all is well", wellTiles.with(tiles{"Fleet/Nodes": "ready 3 (green)"}))

	s.Nodes[2].Kill()
	s.awaitTiles(t, "a node has died", wellTiles.with(tiles{
		"Fleet/Status":   "degraded (orange)",
		"Fleet/Problems": "degraded node 1 (orange)",
		"Fleet/Nodes":    "down 1 (red), ready 2 (green)",
	}))

	s.Nodes[1].Kill()
	s.Nodes[0].Kill()
	s.awaitTiles(t, "all nodes have died", wellTiles.with(withoutNodesTiles))

	must(t, s.balancers[0].Kill(t.Context()))
	for _, h := range s.hosts {
		h.Agent.Kill()
	}
	s.awaitTiles(t, "all machines have died", withoutLbsyncTiles.with(withoutNodesTiles).with(tiles{
		"Fleet/Load balancers":              "not scraped 1 (orange)",
		"Fleet/Agents":                      "down 3 (red)",
		"Balancers/lbsync and the registry": "unknown 1 (orange)",
	}))
}

func TestGraphsShowCanaryAndDrain(t *testing.T) {
	runsLight(t)
	s := startTiledSite(t, twoServices, withHAProxy)
	s.startVisitors(t)
	s.awaitLines(t, "Routes and their changes", "ok")

	canary := s.addHost(t, nextService, "{}")
	s.awaitLines(t, "Working hosts, by service", defaultService, nextService)
	s.run(t, "route set "+tiledName+" "+defaultService+"=50 "+nextService+"=50")
	s.run(t, "drain "+s.hosts[0].Key)
	s.awaitLines(t, "Routes and their changes", "split", "changed")
	s.awaitLines(t, "Shares of services", "all requests: "+defaultService, "all requests: "+canary.Service)
	s.awaitLines(t, "Hosts, by state", "up", "drain")
}

// This site has no visitors.
func TestTilesWhenACertificateExpires(t *testing.T) {
	runsLong(t)
	testenv.Root(t) // for port 443
	ca := httpstest.NewCA("own")
	trust := "SSL_CERT_FILE=" + putFile(t, filepath.Join(t.TempDir(), "ca.pem"), string(ca.CertPEM()))
	bind := (&pebbleCA{httpPort: lbtest.FreePort(t)}).balancerBind(1)
	s := startTiledSite(t, testsite.Options{Env: []string{trust}}, testsite.BalancerOptions{Name: "lb", Bind: bind})
	secured := securedSite{site: s.site}
	secured.upload(t, issueForMonth(ca, tiledName), "--wait 1m")
	valid := wellTiles.with(tiles{
		"Fleet/Requests per second": "0 (text)",
		"Fleet/Errors":              "no requests (text)",
		"Fleet/HTTPS names":         "valid 1 (green)",
		"Fleet/Next expiry":         tiledName + " # (text)",
	})
	s.awaitTiles(t, "the certificate is valid", valid)

	secured.upload(t, ca.Issue(time.Now().Add(-time.Hour), time.Now().Add(10*time.Second), tiledName), "--force")
	s.awaitTiles(t, "the certificate has expired", valid.with(tiles{
		"Fleet/Status":      "outage (red)",
		"Fleet/Problems":    "outage certificate 1 (red)",
		"Fleet/Routes":      "outage 1 (red)",
		"Fleet/HTTPS names": "expired 1 (red)",
		"Fleet/Next expiry": tiledName + " expired (red)",
	}))
}
