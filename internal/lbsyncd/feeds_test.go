package lbsyncd_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/base/systemd"
	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/feed"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// feedsOnly writes an lbsync.yaml without a target. More are further lines.
func feedsOnly(t *testing.T, dir, endpoint, more string) *nodetest.LbsyncDir {
	t.Helper()
	d := &nodetest.LbsyncDir{Path: dir}
	d.YAML = fmt.Sprintf("endpoints: [%s]\nname: lb1\nlisten: 127.0.0.1:0\nstate_dir: %s/state\nservices: {all: {prefix: /services/*}}\n%s\n", endpoint, dir, more)
	d.Write(t, "lbsync.yaml", d.YAML)
	return d
}

const allRoutes = "routes: " + routetest.AllowAll

// getFrom returns the status code and the body of a path.
func getFrom(s *lbsyncd.Supervisor, path string) string {
	w := handle(lbsyncd.Handler(s, "v1"), http.MethodGet, path)
	return fmt.Sprint(w.Code, " ", w.Body)
}

// awaitFeed returns Traefik's feed once it has all texts.
func awaitFeed(t *testing.T, s *lbsyncd.Supervisor, texts ...string) (got string) {
	t.Helper()
	lbtest.Eventually(t, 30*time.Second, fmt.Sprint("the feed has ", texts), func() bool {
		got = getFrom(s, feed.PathTraefik)
		for _, text := range texts {
			if !strings.Contains(got, text) {
				return false
			}
		}
		return true
	})
	return got
}

// routeReports returns those that the registry has.
func routeReports(t *testing.T, c *client.Client) (all []route.Report) {
	t.Helper()
	if resp, err := c.Get(t.Context(), reports.Routes.Dir(dirs.Reports), client.GetOptions{}); err == nil {
		for _, n := range resp.Node.Nodes {
			if r, err := route.ParseReport(n.Value); err == nil {
				all = append(all, r)
			}
		}
	}
	return all
}

func awaitRouteAnswer(t *testing.T, c *client.Client, want string) {
	t.Helper()
	nodetest.Set(t, c, route.Name("a.test").QuestionKey("q"), "")
	nodetest.Eventually(t, want, func() (got string) {
		var gotSb76 strings.Builder
		for _, r := range routeReports(t, c) {
			gotSb76.WriteString(r.Kind + ": " + r.Answers["q"].Target.String() + string(r.Answers["q"].Reason))
		}
		got += gotSb76.String()
		return got
	})
}

func TestFeedsAloneSurviveARestart(t *testing.T) {
	t.Parallel()
	dir, before := t.TempDir(), ""
	t.Run("first run", func(t *testing.T) {
		n, _ := nodetest.Run(t, node.Config{})
		c := nodetest.NewClient(t, n.URL())
		s, _, reload := nodetest.RunLbsync(t, feedsOnly(t, dir, n.URL(), allRoutes))
		awaitFeed(t, s, "200 {}")
		host := routetest.AddHost(t, c, "web", "one")
		nodetest.Set(t, c, "/services/empty/one", "invalid")
		routetest.Set(t, c, "a.test", "web")
		routetest.Set(t, c, "removed.test", "web")
		awaitFeed(t, s, "removed.test", `"empty"`)
		reload()
		nodetest.Remove(t, c, route.Name("removed.test").Key())
		awaitRouteAnswer(t, c, "feed: web")
		before = awaitFeed(t, s, host.Addr, "{\"a.test\":{\"rule\":\"Host(`a.test`)\",\"priority\":-1000,\"service\":\"web\"}}")
		if status := s.Status(); status.FeedRoutes.Count != 1 || status.FeedsLoading {
			t.Errorf("status %+v", status)
		}
		nodetest.WantMetrics(t, "http://"+s.Addr(), "rollcall_lbsync_registry_up 1")
	})
	t.Run("absent registry", func(t *testing.T) {
		s, _, _ := nodetest.RunLbsync(t, feedsOnly(t, dir, "http://"+nodetest.FreeAddress(t), allRoutes))
		if got := awaitFeed(t, s, "200 "); got != before {
			t.Errorf("got %s, want %s", got, before)
		}
		if got := getFrom(s, "/readyz"); got != "200 ok\n" {
			t.Error(got)
		}
	})
	t.Run("empty registry", func(t *testing.T) {
		n, _ := nodetest.Run(t, node.Config{})
		s, _, _ := nodetest.RunLbsync(t, feedsOnly(t, dir, n.URL(), allRoutes))
		awaitRouteAnswer(t, nodetest.NewClient(t, n.URL()), "feed: web"+string(route.NotInRegistry))
		if got := awaitFeed(t, s, "200 "); got != before {
			t.Errorf("got %s, want %s", got, before)
		}
	})
	t.Run("absent registry, and the routes are lost", func(t *testing.T) {
		if err := os.Remove(dir + "/state/feeds/routes"); err != nil {
			t.Fatal(err)
		}
		s, _, _ := nodetest.RunLbsync(t, feedsOnly(t, dir, "http://"+nodetest.FreeAddress(t), allRoutes))
		awaitFeed(t, s, "503 the routes are not loaded yet")
	})
}

// A feed without services would take all of them from its readers.
func TestFeedsWaitForTheFirstListing(t *testing.T) {
	t.Parallel()
	s, _, _ := nodetest.RunLbsync(t, feedsOnly(t, t.TempDir(), "http://"+nodetest.FreeAddress(t), ""))
	for path, want := range map[string]string{feed.PathTraefik: "503 ", feed.PathPrometheus: "503 ", "/readyz": "503 [-]feeds failed", "/livez": "200 "} {
		if got := getFrom(s, path); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	if !s.Status().FeedsLoading {
		t.Error("the status does not say that the feeds are loading")
	}
}

func TestNotifyOfFeedsAlone(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	host, log := nodetest.NewSystemd(t), slog.New(slog.DiscardHandler)
	path := feedsOnly(t, t.TempDir(), n.URL(), allRoutes).File("lbsync.yaml")
	s, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: path, Log: log, Notify: systemd.New(host.Lookup, log)})
	if err != nil {
		t.Fatal(err)
	}
	s.SendStatus(time.Now())
	if lines := host.Until(t, "STATUS=feeds not loaded yet"); slices.Contains(lines, "READY=1") {
		t.Errorf("ready without pools: %q", lines)
	}
	done := make(chan error)
	go func() { done <- s.Run(t.Context(), nil) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	awaitFeed(t, s, "200 ")
	s.SendStatus(time.Now())
	if lines := slices.Concat(host.Until(t, "STATUS=serving feeds"), host.Waiting(t)); !slices.Contains(lines, "READY=1") {
		t.Errorf("not ready: %q", lines)
	}
}

func TestFeedServesRoutesThatItCannotSave(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	c, d := nodetest.NewClient(t, n.URL()), feedsOnly(t, t.TempDir(), n.URL(), allRoutes)
	d.Write(t, "state", "no directory")
	host := routetest.AddHost(t, c, "web", "one")
	routetest.Set(t, c, "a.test", "web")
	s, log, _ := nodetest.RunLbsync(t, d)
	awaitFeed(t, s, host.Addr, `"service":"web"`)
	lbtest.Eventually(t, 30*time.Second, "a warning", func() bool { return strings.Contains(log.String(), "failed to save last good state") })
}

func TestFeedBesideATargetDoesNotReport(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	c, b := nodetest.NewClient(t, n.URL()), routetest.HAProxy(t, "lb1", n.URL(), routetest.AllowAll)
	b.Write(t, "lbsync.yaml", b.YAML+"listen: 127.0.0.1:0\n")
	routetest.AddHost(t, c, "web", "one")
	routetest.Set(t, c, "a.test", "web")
	s, log, _ := nodetest.RunLbsync(t, b.LbsyncDir)
	awaitFeed(t, s, `"service":"web"`)
	awaitRouteAnswer(t, c, "haproxy: web")
	if strings.Contains(log.String(), "balancer=feed") {
		t.Errorf("the feed repeats what the target logs:\n%s", log)
	}
}

// The operator has forgotten routes_map. A feed that nobody reads must not confirm a wait in HAProxy's place.
func TestFeedBesideATargetReportsOnceItIsRead(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	c, b := nodetest.NewClient(t, n.URL()), routetest.HAProxy(t, "lb1", n.URL(), routetest.AllowAll)
	b.Write(t, "lbsync.yaml", strings.Replace(b.YAML, "routes_map:", "#", 1)+"listen: 127.0.0.1:0\n")
	host := routetest.AddHost(t, c, "web", "one")
	routetest.Set(t, c, "a.test", "web")
	s, _, _ := nodetest.RunLbsync(t, b.LbsyncDir)
	b.Has(t, "pools.cfg", host.Addr)
	if found := routeReports(t, c); len(found) > 0 {
		t.Errorf("reports: %+v", found)
	}
	awaitFeed(t, s, `"service":"web"`)
	awaitRouteAnswer(t, c, "feed: web")
}

func TestReloadKeepsTheLastTarget(t *testing.T) {
	t.Parallel()
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	s, _, reload := nodetest.RunLbsync(t, d)
	truncated, _, _ := strings.Cut(d.YAML, "haproxy:\n")
	d.Write(t, "lbsync.yaml", truncated)
	reload()
	lbtest.Eventually(t, 30*time.Second, "the reload fails", func() bool { return s.Reloads().Failure == 1 })
}

func TestOneRoundWithFeedsAloneWritesNothing(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	routetest.AddHost(t, nodetest.NewClient(t, n.URL()), "web", "one")
	d, log := feedsOnly(t, t.TempDir(), n.URL(), allRoutes), slog.New(slog.DiscardHandler)
	if err := lbsyncd.Check(d.File("lbsync.yaml"), log); err != nil {
		t.Error(err)
	}
	syncer := func() *lbsync.Syncer {
		cfg, err := balancers.Load(d.File("lbsync.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		s, err := lbsyncd.NewSyncer(t.Context(), cfg, lbsync.Options{Logger: log})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	if previews, err := syncer().DryRun(t.Context()); len(previews) > 0 || err != nil {
		t.Errorf("dry run: %v, %v", previews, err)
	}
	if err := syncer().Once(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(d.File("state")); err == nil {
		t.Error("the state directory was written; a running lbsync may own it")
	}
}
