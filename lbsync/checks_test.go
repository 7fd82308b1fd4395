package lbsync_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

func (s *site) downValue(name string) string {
	return fmt.Sprintf(`{"addr":%q,"state":"down"}`, s.backends[name].Addr)
}

// newServedSite has both balancers serve the host "one".
func newServedSite(t *testing.T, change func(*site)) *site {
	t.Helper()
	s := newSite(t)
	s.addNginx(t)
	change(s)
	s.register(t, "one")
	s.start(t)
	s.both(t, "one")
	return s
}

func (s *site) servesNobody(t *testing.T) {
	t.Helper()
	s.answers(t, s.haproxyPort, "503")
	s.answers(t, s.nginxPort, "502")
	s.inSync(t)
}

func TestFailOpenOffMeansOff(t *testing.T) {
	t.Parallel()
	s := newServedSite(t, func(s *site) { s.service.FailOpen = new(false) })
	s.put(t, "one", s.downValue("one"))
	s.servesNobody(t)
}

// The last host stays without an entry, until there is evidence that its address is another one's.
func TestLastAddressLeavesForGood(t *testing.T) {
	t.Parallel()
	for _, evidence := range []string{"ended", "released", "reassigned"} {
		t.Run(evidence, func(t *testing.T) {
			t.Parallel()
			s := newServedSite(t, func(s *site) { s.otherPrefix = "/admin" })
			s.unregister(t, "one")
			lbtest.Eventually(t, waitLimit, "it is held", func() bool { return s.held() == 1 })
			s.both(t, "one")
			switch evidence {
			case "ended":
				s.put(t, "one", fmt.Sprintf(`{"addr":%q,"state":"drain","ended":true}`, s.backends["one"].Addr))
			case "released":
				if n, err := s.syncer.Release("frontends"); n != 1 {
					t.Fatal(n, err)
				}
			case "reassigned":
				time.Sleep(2 * time.Second) // Entries that come together are those of one host.
				s.ask(t, http.MethodPut, "/admin/a", url.Values{"value": {s.backends["one"].Addr}})
			}
			s.servesNobody(t)
		})
	}
}

// A second site whose checks all fail shares no traffic with a first one that works.
func TestSecondSiteDoesNotFailOpenAlone(t *testing.T) {
	t.Parallel()
	s, second := newTwoSites(t, 3)
	s.start(t)
	s.serves(t, s.haproxyPort, "one", "two", "far", "farther")
	source, err := follow.NewRegistrySource([]string{second.Back}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"far", "farther"} {
		if err := source.Put(t.Context(), "/second/"+name, s.downValue(name), time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	s.serves(t, s.haproxyPort, "one", "two")
}

// A second site that HAProxy finds dead does not keep the first one from failing open.
func TestDeadSecondSiteIsNoFallback(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.service.Remote = &config.Remote{Endpoints: []string{s.registry.URL}, Prefix: "/second"}
	s.ask(t, http.MethodPut, "/second/dead", url.Values{"value": {"127.0.0.3:" + lbtest.FreePort(t)}})
	s.put(t, "one", s.downValue("one"))
	s.start(t)
	lbtest.Eventually(t, waitLimit, "the second site is known, and the first fails open", func() bool { return s.second().Alive == 1 && s.held() == 1 })
	s.inSync(t)
	s.serves(t, s.haproxyPort, "one")
}
