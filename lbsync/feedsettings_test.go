package lbsync_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/feed"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// An appHost answers with its name. It speaks HTTP/1 and h2c.
type appHost struct {
	*httptest.Server
	// isSick fails its check, and isRefusing all other requests.
	isSick, isRefusing atomic.Bool
	crashes            atomic.Int32
}

func (s routedSite) addAppHost(t *testing.T, service, name string) *appHost {
	t.Helper()
	h := &appHost{}
	h.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/health":
			if h.isSick.Load() || r.Host != "check.test" {
				w.WriteHeader(http.StatusInternalServerError)
			}
		case r.URL.Path == "/protocol":
			fmt.Fprint(w, r.Proto)
			return
		case r.URL.Path == "/crash":
			h.crashes.Add(1)
			panic(http.ErrAbortHandler)
		case r.URL.Path == "/slow":
			time.Sleep(1500 * time.Millisecond)
		case h.isRefusing.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, name)
	}))
	h.Config.Protocols = &http.Protocols{}
	h.Config.Protocols.SetHTTP1(true)
	h.Config.Protocols.SetUnencryptedHTTP2(true)
	h.Start()
	t.Cleanup(h.Close)
	nodetest.Set(t, s.client, "/services/"+service+"/"+name, h.Listener.Addr().String())
	return h
}

// reportOfKind returns a report about settings; zero if there is none.
func (s routedSite) reportOfKind(t *testing.T, kind string) setting.Report {
	t.Helper()
	found, err := s.client.Get(t.Context(), reports.Settings.Dir(dirs.Reports), client.GetOptions{})
	if err != nil {
		return setting.Report{}
	}
	for _, n := range found.Node.Nodes {
		if r, _ := setting.ParseReport(n.Value); r.Kind == kind {
			return r
		}
	}
	return setting.Report{}
}

// askAbout returns what a kind of load balancer answers about a service.
func (s routedSite) askAbout(t *testing.T, kind, service string) setting.States {
	t.Helper()
	id := drain.NewID()
	nodetest.Set(t, s.client, setting.QuestionKey(service, id), "")
	defer nodetest.Remove(t, s.client, setting.QuestionKey(service, id))
	var states setting.States
	lbtest.Eventually(t, waitLimit, "the answer", func() bool {
		answer, exists := s.reportOfKind(t, kind).Answers[id]
		states = answer.States
		return exists
	})
	return states
}

// pollFeed returns the first answer of a feed that is no error.
func pollFeed(t *testing.T, s *lbsyncd.Supervisor, method, path string) (body string) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "the feed answers", func() bool {
		w := httptest.NewRecorder()
		lbsyncd.Handler(s, "").ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader("{}")))
		body = w.Body.String()
		return w.Code == http.StatusOK
	})
	return body
}

func TestFeedKeepsSettingsWithoutTheRegistry(t *testing.T) {
	t.Parallel()
	n, stopNode := nodetest.Run(t, node.Config{})
	dir := &nodetest.LbsyncDir{Path: t.TempDir()}
	dir.Write(t, "lbsync.yaml", fmt.Sprintf(`{endpoints: [%q], listen: %q, state_dir: %q, services: {all: {prefix: /services/*},
  old: {prefix: /services/old, cookie: rollcall_old, balance: source, http_check: {path: /}}}}`,
		n.URL(), nodetest.FreeAddress(t), dir.Path))
	s := routedSite{client: nodetest.NewClient(t, n.URL())}
	want := fmt.Sprintf(`{"http":{"services":{"old":{"loadBalancer":{"servers":[{"url":"http://%s"}]}},`+
		`"web":{"loadBalancer":{"servers":[{"url":"h2c://%s"}]}}}}}`+"\n",
		routetest.AddHost(t, s.client, "old", "one").Addr, routetest.AddHost(t, s.client, "web", "one").Addr)
	nodetest.Set(t, s.client, setting.Key("web", setting.Protocol), setting.H2C)
	nodetest.Set(t, s.client, setting.Key("old", setting.IdleTimeout), "1h")
	start := func(t *testing.T) {
		t.Helper()
		running, _, _ := nodetest.RunLbsync(t, dir)
		if got := pollFeed(t, running, http.MethodGet, feed.PathTraefik); got != want {
			t.Errorf("the first answer is %s, want %s", got, want)
		}
	}
	t.Run("without a reader", func(t *testing.T) {
		running, _, _ := nodetest.RunLbsync(t, dir)
		if got := s.askAbout(t, reports.KindFeed, "web")[setting.Protocol]; got.Value != setting.H2C {
			t.Errorf("before any reader: %+v", got)
		}
		pollFeed(t, running, http.MethodGet, feed.PathPrometheus)
		if got := s.askAbout(t, reports.KindFeed, "web"); len(got) > 0 {
			t.Errorf("with Prometheus alone: %+v", got)
		}
	})
	t.Run("with the registry", start)
	nodetest.WantSoon(t, stopNode)
	t.Run("without it", start)
}

func TestFeedBesideATargetReportsOnlyForItsReaders(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	s := routedSite{routetest.Nginx(t, "lb1", n.URL(), routetest.AllowAll), nodetest.NewClient(t, n.URL())}
	s.Write(t, "lbsync.yaml", s.YAML+"listen: "+nodetest.FreeAddress(t)+"\n")
	routetest.AddHost(t, s.client, "web", "one")
	nodetest.Set(t, s.client, setting.Key("web", setting.ResponseTimeout), "5m")
	running, _, reload := nodetest.RunLbsync(t, s.LbsyncDir)
	pollFeed(t, running, http.MethodGet, feed.PathPrometheus)
	s.askAbout(t, "nginx", "web")
	if got := s.reportOfKind(t, reports.KindFeed); got.Name != "" {
		t.Errorf("with Prometheus alone: %+v", got)
	}
	pollFeed(t, running, http.MethodGet, feed.PathTraefik)
	if got := s.askAbout(t, reports.KindFeed, "web")[setting.ResponseTimeout]; got.Value != "5m" || got.Ignored != "" {
		t.Errorf("with Traefik: %+v", got)
	}
	pollFeed(t, running, http.MethodPost, feed.PathDiscovery)
	reload()
	got := s.askAbout(t, reports.KindFeed, "web")[setting.ResponseTimeout]
	if got.Ignored != "5m" || !strings.Contains(got.Help, "timeout: 300s") {
		t.Errorf("with Envoy: %+v", got)
	}
}
