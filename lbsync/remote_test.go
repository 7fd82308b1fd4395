package lbsync_test

import (
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// newTwoSites returns a site with the hosts "one" and "two", and the registry of a second one with "far" and "farther".
func newTwoSites(t *testing.T, below int) (s *site, second *lbtest.SickRegistry) {
	t.Helper()
	s, second = newSite(t), lbtest.NewSickRegistry(t, newRegistry(t))
	s.service.Remote = &config.Remote{Endpoints: []string{second.URL}, Prefix: "/second", Below: below}
	s.register(t, "one", "two")
	source, err := follow.NewRegistrySource([]string{second.Back}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"far", "farther"} {
		s.backends[name] = lbtest.NewBackend(t, name, "127.0.0.3")
		if err := source.Put(t.Context(), "/second/"+name, s.backends[name].Addr, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	return s, second
}

// second returns what is known of the second site.
func (s *site) second() follow.RemoteStats { return *s.syncer.Stats().Services[0].Remote }

func (s *site) knowsSecond(t *testing.T) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "the second site's hosts are known", func() bool { return s.second().Alive == 2 })
	s.inSync(t)
}

func noneFailed(t *testing.T, load *lbtest.Load) {
	t.Helper()
	if failed := load.Stop(); len(failed) > 0 || load.Done() == 0 {
		t.Errorf("%d of %d requests failed: %v", len(failed), load.Done(), failed)
	}
}

// isGone waits as "registry applied --gone" does, for a host whose entry is not there any more.
func (s *site) isGone(t *testing.T, name string) {
	t.Helper()
	c, err := client.New([]string{s.registry.Back}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	w, err := applied.New(c, applied.Options{Key: "/frontends/" + name, Gone: true, Min: 1, Reports: dirs.Reports, Progress: t.Output()})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Wait(t.Context(), waitLimit); err != nil {
		t.Error(err)
	}
}

// The second site gets nothing while own hosts live, and everything without them. No request fails on the way there and back.
func TestSecondSiteIsABackup(t *testing.T) {
	t.Parallel()
	s, _ := newTwoSites(t, 0)
	s.start(t)
	s.knowsSecond(t)
	s.serves(t, s.haproxyPort, "one", "two")
	load := lbtest.StartLoad(t, s.haproxyPort, 100)
	s.unregister(t, "one")
	s.serves(t, s.haproxyPort, "two")
	if s.backends["far"].LastRequest().Unix() > 0 || s.backends["farther"].LastRequest().Unix() > 0 {
		t.Error("the second site got requests while own hosts were there")
	}
	s.unregister(t, "two")
	s.serves(t, s.haproxyPort, "far", "farther")
	s.isGone(t, "two")
	s.isGone(t, "three") // Nobody knows its address any more.
	s.register(t, "one")
	s.serves(t, s.haproxyPort, "one")
	noneFailed(t, load)
}

// With fewer own hosts than below asks for, both sites serve.
func TestSecondSiteHelpsFewHosts(t *testing.T) {
	t.Parallel()
	s, _ := newTwoSites(t, 2)
	s.addNginx(t)
	s.start(t)
	s.knowsSecond(t)
	s.serves(t, s.haproxyPort, "one", "two")
	s.serves(t, s.nginxPort, "one", "two")
	load := lbtest.StartLoad(t, s.haproxyPort, 100)
	s.unregister(t, "one")
	s.serves(t, s.haproxyPort, "two", "far", "farther")
	s.serves(t, s.nginxPort, "two", "far", "farther")
	s.unregister(t, "two")
	s.serves(t, s.haproxyPort, "far", "farther")
	s.serves(t, s.nginxPort, "far", "farther")
	noneFailed(t, load)
}

// A second site that takes requests and never answers delays neither the start nor a change.
func TestSilentSecondSiteDelaysNothing(t *testing.T) {
	t.Parallel()
	var gaveUp atomic.Bool
	silent := lbtest.Serve(t, "127.0.0.1:0", func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // Only then does the server notice that a client has left.
		<-r.Context().Done()
		gaveUp.Store(true)
	})
	s := newFakeSite(t)
	s.timing.StartWait = time.Hour
	s.service.Remote = &config.Remote{Endpoints: []string{"http://" + silent}, Prefix: "/second", Below: 2}
	s.register(t, "one", "two")
	s.start(t)
	s.runs(t, "one", "two")
	s.register(t, "three")
	s.runs(t, "one", "two", "three")
	if gaveUp.Load() {
		t.Error("the change came only after a request to the second site had timed out")
	}
	s.inSync(t)
	if stats := s.syncer.Stats(); !stats.Registry.Reachable || stats.Services[0].Remote.Reachable {
		t.Errorf("%+v", stats)
	}
}

// When the second site's registry goes away, its hosts stay: over a SIGHUP, over a restart of lbsync, and when they are needed.
func TestSecondSiteGoesAway(t *testing.T) {
	t.Parallel()
	s, second := newTwoSites(t, 0)
	stop := s.start(t)
	s.knowsSecond(t)
	second.Set(lbtest.BadGateway)
	lbtest.Eventually(t, waitLimit, "the loss is noticed", func() bool { return !s.second().Reachable })
	s.unregister(t, "one")
	s.unregister(t, "two")
	s.serves(t, s.haproxyPort, "far", "farther")
	load := lbtest.StartLoad(t, s.haproxyPort, 100)
	lbtest.Eventually(t, waitLimit, "the pools are saved", func() bool {
		saved, err := os.ReadFile(s.path("h/.haproxy.cfg.rollcall-pools"))
		return err == nil && strings.Contains(string(saved), `"farther"`) && !strings.Contains(string(saved), `"two"`)
	})
	stop()
	former := s.syncer
	s.newSyncer(t)
	s.syncer.Succeed(former)
	if s.second().Alive != 2 {
		t.Errorf("after a SIGHUP: %+v", s.second())
	}
	s.start(t) // A Syncer that knows only what is on the disk.
	s.register(t, "one")
	s.serves(t, s.haproxyPort, "one")
	s.unregister(t, "one")
	s.serves(t, s.haproxyPort, "far", "farther")
	noneFailed(t, load)
}

// A drain at the second site waits for the balancers here, which send requests to its hosts.
func TestSecondSiteGetsReports(t *testing.T) {
	t.Parallel()
	s, second := newTwoSites(t, 3)
	s.start(t)
	s.serves(t, s.haproxyPort, "one", "two", "far", "farther")
	c, err := client.New([]string{second.Back}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := drain.Set(t.Context(), c, "/second/far", drain.Mark{}, 0); err != nil {
		t.Fatal(err)
	}
	w, err := applied.New(c, applied.Options{Key: "/second/far", Gone: true, Min: 1, Reports: dirs.Reports, Progress: t.Output()})
	if err == nil {
		err = w.Wait(t.Context(), waitLimit)
	}
	if got := lbtest.Answers(t.Context(), s.haproxyPort, 20); err != nil || got["far"] > 0 {
		t.Errorf("%v, and then %v", err, got)
	}
}
