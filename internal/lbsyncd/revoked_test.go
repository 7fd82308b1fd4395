package lbsyncd_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/pool"
	"rollcall/internal/security/enroll"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// revoke revokes the machine one, as a host of services.
func (s *edge) revoke(t *testing.T, services ...string) {
	t.Helper()
	record, err := json.Marshal(inventory.Machine{Role: pki.Host, Name: "one", ID: services[0], Services: services})
	if err != nil {
		t.Fatal(err)
	}
	nodetest.Set(t, s.client, "/_access/ca", "pin")
	nodetest.Set(t, s.client, "/_access/machines/host:one:"+services[0], string(record))
	if _, err := (enroll.Admin{Client: s.client}).RevokeMachine(t.Context(), "one"); err != nil {
		t.Fatal(err)
	}
}

// awaitUnused waits until the last hosts of services, which still answer, get no requests and are in no feed.
func (s *edge) awaitUnused(t *testing.T, services ...string) {
	t.Helper()
	for _, service := range services {
		lbtest.Eventually(t, 30*time.Second, service+" gets no requests", func() bool {
			return strings.HasPrefix(s.Get(t.Context(), service+".test/"), "50")
		})
		// A revocation drains the host, and then deletes its entry. These arrive by two watches.
		lbtest.Eventually(t, 5*time.Second, service+" has no host in the feeds", func() bool {
			servers := s.feedServers(service)
			if slices.ContainsFunc(servers, func(server pool.Server) bool { return server.State != pool.Down }) {
				t.Fatalf("the feeds send requests for %s to %v", service, servers)
			}
			return len(servers) == 0
		})
	}
}

func (s *edge) feedServers(service string) []pool.Server {
	pools, _ := s.lbsync.Pools()
	for _, p := range pools {
		if p.Name == service {
			return p.Servers
		}
	}
	return nil
}

func TestRevokedLastHostGetsNoRequests(t *testing.T) {
	t.Parallel()
	for kind := range routetest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newEdge(t, kind)
			s.start(t, s.url)
			s.publish(t, "web")
			s.publish(t, "stopped")
			for service, state := range map[string]string{"failing": "down", "ending": "drain"} {
				host := s.publish(t, service)
				nodetest.Set(t, s.client, "/services/"+service+"/one", `{"addr":"`+host.Addr+`","state":"`+state+`"}`)
			}
			s.publish(t, "listed")
			held := s.publish(t, "held")
			if _, err := s.client.Set(t.Context(), "/services/held/one", held.Addr, client.SetOptions{TTL: time.Second}); err != nil {
				t.Fatal(err)
			}
			lbtest.Eventually(t, 30*time.Second, "the host is held", func() bool { return s.log.Has("loss protection", "service=held") })
			running := []string{"listed", "held", "failing", "ending"}
			for _, service := range running {
				s.Await(t, service+".test/", service)
			}
			s.revoke(t, running...)
			s.awaitUnused(t, running...)

			s.stop()
			s.revoke(t, "stopped")
			s.start(t, s.url)
			s.awaitUnused(t, "stopped")
			s.Await(t, "web.test/", "web")

			s.stop()
			s.revoke(t, "web")
			s.remove(t, "state")
			s.start(t, s.url)
			s.awaitUnused(t, "web")

			nodetest.Set(t, s.client, "/services/held/two", held.Addr)
			s.Await(t, "held.test/", "held")
		})
	}
}
