package page_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/cli/ui"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/server/page"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// quickStart returns the page of the quick start's cluster, with two load balancers and HTTPS.
func quickStart(t *testing.T, secret ...registry.Key) (*page.Page, *registry.Store) {
	t.Helper()
	store := registry.New(registry.Options{})
	var cluster status.Cluster
	for i := 1; i <= 3; i++ {
		cluster.Nodes = append(cluster.Nodes, status.Node{Name: fmt.Sprint("vm", i), URLs: []string{fmt.Sprintf("https://10.0.0.%d:4001", i)}})
	}
	const site https.Name = "shop.example.com"
	issued := httpstest.NewCA("Let's Encrypt").Issue(time.Now(), time.Now().AddDate(0, 0, 90), string(site))
	cert := issued.Stored(https.Origin{IsUploaded: true})
	set(t, store, site.Key(https.UploadedDir), cert.Text(), 0)
	set(t, store, route.Name(site).Key(), "web", 0)
	set(t, store, setting.Key("web", setting.Sticky), setting.Cookie, 0)
	set(t, store, setting.Key("web", setting.ResponseTimeout), "2m", 0)
	var hosts []string
	counted := traffic.Service{Verdict: traffic.Answering, Seconds: 60, Hosts: map[netip.AddrPort]traffic.Host{}}
	for i := int64(4); i <= 5; i++ {
		addr := fmt.Sprintf("10.0.0.%d:8080", i)
		set(t, store, fmt.Sprint("/services/web/vm", i), addr, time.Hour)
		hosts = append(hosts, fmt.Sprintf("vm%d %s up 0 v", i, addr))
		counts := traffic.Counts{Requests: 1200 + 30*i}
		counted.Counts = counted.Plus(counts)
		counted.Hosts[netip.MustParseAddrPort(addr)] = traffic.Host{Counts: counts}
	}
	for _, name := range []string{"vm6", "vm7"} {
		set(t, store, "/_lbsync/services/web/"+name, strings.Replace(report(t, name, "/services/web", hosts...), `"x"`, `"web"`, 1), 0)
		routes := routeReport(name)
		routes.Services = []string{"web"}
		set(t, store, reports.Routes.Key("/_lbsync", routes.Header), routes.Text(), 0)
		served := https.Report{
			Name: name, Config: routes.Config,
			Sites: map[https.Name]https.Served{site: {ID: cert.ID()}},
		}
		set(t, store, reports.HTTPS.Key("/_lbsync", served.Header), served.Text(), 0)
		summary := traffic.Summary{Name: name, Config: routes.Config, Services: map[string]traffic.Service{"web": counted}}
		set(t, store, summary.Key("/_lbsync"), summary.Text(), 0)
	}
	return page.New(page.Options{
		Name: "vm1", Store: store, Reports: "/_lbsync", Secret: secret,
		Ready: func() error { return nil }, Cluster: func() status.Cluster { return cluster },
	}), store
}

// serveUI runs "registry ui" for a node, and returns its URL.
func serveUI(t *testing.T, node string) string {
	t.Helper()
	server, err := ui.Listen(t.Context(), nodetest.NewClient(t, node), 0)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(t.Context()) }()
	return server.URL()
}

// Details are left out until they tell something.
func TestDetailsAppear(t *testing.T) {
	t.Parallel()
	own := setting.Report{Name: "vm7", Kind: "haproxy", Config: "/etc/haproxy.cfg"}
	own.Groups = []setting.Group{{Services: []string{"web"}, States: setting.States{
		setting.Sticky:   {Value: setting.None, Source: setting.FromBalancer, Ignored: setting.Cookie},
		setting.Balance:  {Value: setting.SourceIP, Source: setting.FromYAML},
		setting.Protocol: {Value: setting.HTTP1, Source: setting.FromDefault},
	}}}
	secondFile := strings.Replace(report(t, "vm7", "/mail"), "haproxy.cfg", "mail.cfg", 1)
	for _, tt := range []struct{ key, value, want string }{
		{"/services/web/a", `{"addr":"10.0.0.8:80","zone":"b"}`, " zone b"},
		{"/services/web/a", `{"addr":"10.0.0.8:80","weight":5}`, " weight 5"},
		{"/services/web/a", "10.0.0.8:80", "expires in 5s without a heartbeat"},
		{route.Name("a.test").Key(), "web=90 x=10", "90%"},
		{"/_lbsync/mail/vm7", secondFile, "vm7 mail.cfg reporting haproxy for /mail"},
		{
			reports.Settings.Key("/_lbsync", own.Header), own.Text(),
			"Settings: response-timeout 2m; sticky cookie, but none on vm7; balance source on vm7\n",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, store := quickStart(t)
			before := textOf(get(t, p, "/ui?q=web").Body.String())
			set(t, store, tt.key, tt.value, 30*time.Second)
			time.Sleep(25 * time.Second)
			after := textOf(get(t, p, "/ui?q=web").Body.String())
			if strings.Contains(before, tt.want) || !strings.Contains(after, tt.want) {
				t.Errorf("want %q only after %s; before:\n%s\nafter:\n%s", tt.want, tt.key, before, after)
			}
		})
	}
}

func TestSecretSettingsAreNotListed(t *testing.T) {
	t.Parallel()
	p, _ := quickStart(t, dirs.Settings)
	if got := textOf(get(t, p, "/ui?q=web").Body.String()); strings.Contains(got, "sticky") {
		t.Error(got)
	}
}

// Through "registry ui", the page is live, offers no changes, and says why it has become stale.
func TestThroughUI(t *testing.T) {
	t.Parallel()
	p, store := quickStart(t)
	var code atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch code.Load() {
		case http.StatusUnauthorized:
			httpapi.Unauthorized(w, errors.New("unknown token"), 0)
		case http.StatusServiceUnavailable:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			p.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(node.Close)
	b := open(t, serveUI(t, node.URL))
	b.sees("live", "read-only", "no Add a host")
	code.Store(http.StatusServiceUnavailable)
	node.CloseClientConnections()
	b.sees("No registry node is responding", "no live")
	set(t, store, "/services/web/vm8", "10.0.0.8:80", 0)
	code.Store(http.StatusOK)
	b.sees("live", "vm8", "no stale", "no Add a host")
	code.Store(http.StatusUnauthorized)
	node.CloseClientConnections()
	b.sees("was revoked", "no live")
}
