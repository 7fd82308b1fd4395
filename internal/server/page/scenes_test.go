package page_test

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/chromedp"

	"rollcall/internal/model/https"
	"rollcall/internal/model/route"
	"rollcall/internal/server/page"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// A scene is a state of the site, and what a person must be able to read of it without opening anything.
type scene struct {
	name string
	play func(*stage)
	want []string
}

var scenes = []scene{
	{"healthy", func(s *stage) { s.play(16 * time.Minute) }, []string{
		"All is well Requests succeed. Both load balancers serve the same 6 hosts.", "Errors 0% Healthy hosts 6 of 6",
		"shop.example.com HTTPS valid until", "90% web ok 3 up", "10% web-next ok", "last 15 min",
	}},
	{"deploying", func(s *stage) {
		s.set(route.Name("shop.example.com").Key(), "web=99 web-next=1")
		s.services["web-next"].rate = 2
		s.play(8 * time.Minute)
		s.set(route.Name("shop.example.com").Key(), "web=90 web-next=10")
		s.services["web-next"].rate = 20
		s.play(4 * time.Minute)
		s.drain("api", 0)
		s.play(2 * time.Minute)
		s.undrain("api", 0)
		s.play(time.Minute)
		s.drain("api", 1)
		s.play(time.Minute)
	}, []string{
		"All is well", "1 host drained", "5 of 6", "drain by ci (deploy)", "safe to stop", "api1 undrained",
		"shop.example.com to web=90 web-next=10",
	}},
	{"degraded", func(s *stage) {
		s.set(route.Name("blog.example.com").Key(), "api")
		s.play(13 * time.Minute)
		s.set(https.Name("blog.example.com").Key(https.OrdersDir), https.Order{
			CA: "https://acme.example/directory", Started: time.Now(), Ended: time.Now(), IsRefused: true, RetryAt: time.Now().Add(time.Hour),
			Error: "urn:ietf:params:acme:error:dns: DNS problem: NXDOMAIN looking up A (https://acme.example/authz/8164)",
			Cause: "blog.example.com has no DNS record; point it at the load balancers",
		}.Text())
		s.services["web"].hosts[1].isOutlier = true
		s.services["web"].failing = 0.004
		s.services["api"].hosts[1].isLacking = true
		s.play(3 * time.Minute)
	}, []string{
		"Degraded Requests succeed. 3 problems.", "web/web2: weight lowered", "registry drain web/web2Copy",
		"vm7 does not serve api/api2", "vm7 differs from the registry", "load balancers that serve it: vm6", "an outlier",
		"Failed to get an HTTPS certificate for blog.example.com. Likely cause: blog.example.com has no DNS record", "no acme.example",
	}},
	{"outage", func(s *stage) {
		s.play(14 * time.Minute)
		s.stop("api", 0)
		s.stop("api", 1)
		s.services["api"].failing = 1
		s.play(2 * time.Minute)
	}, []string{
		"Outage Requests to api.example.com fail. 1 problem.", "Requests to api fail: no host is in service",
		"Cause: api/api1, api/api2: down according to its own health check (connection refused)",
		"Start or repair the application on 10.0.3.1:8080, 10.0.3.2:8080", "registry hosts apiCopy", "100% errors",
	}},
	{"large", func(s *stage) {
		s.addService("cdn", 9000, numbered("edge", 1010)...)
		s.addSite("cdn.example.com", "cdn")
		for i := range 996 {
			name := fmt.Sprintf("shop%03d", i)
			s.addService(name, 3, numbered("app", 4)...)
			s.addSite(https.Name(name+".example.com"), name)
		}
		time.Sleep(15 * time.Minute) // The routes are old.
		s.play(2 * time.Minute)
		s.drain("cdn", 12)
		s.stop("cdn", 700)
		s.stop("shop512", 0)
		s.play(time.Minute)
	}, []string{"2 problems", "4997 of 5000", "cdn/edge700: down", "shop512/app000: down", "edge012", "970 are not shown", "shop995 4 up"}},
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("%s%03d", prefix, i))
	}
	return names
}

// serve plays the scene, and returns the URL of the page as it is at the end.
func (s scene) serve(t *testing.T) string {
	t.Helper()
	var shown *page.Page
	var html string
	today := time.Now().Truncate(24 * time.Hour).Add(14 * time.Hour)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today))
		site := newStage(t)
		s.play(site)
		shown = site.page
		html = get(t, shown, "/ui?readonly").Body.String()
	})
	return "http://" + lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/ui":
			w.Header().Set("Content-Security-Policy", page.Policy)
			_, _ = io.WriteString(w, html)
		case "/ui/events":
			keepAlive(w, r)
		default:
			shown.ServeHTTP(w, r)
		}
	}) + "/ui"
}

// keepAlive sends a stream without changes.
func keepAlive(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for ; r.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
		_, _ = io.WriteString(w, "event: alive\n\n")
		_ = http.NewResponseController(w).Flush()
	}
}

// pictures is set by `make screenshots`.
var pictures = flag.String("page.pictures", "", "the directory that gets pictures of each scene, in WebP")

// Each scene says what is the matter, and axe finds nothing that keeps people from reading it, light or dark, on a desk or in a hand.
func TestScenes(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for _, s := range scenes {
		t.Run(s.name, func(t *testing.T) {
			b := open(t, s.serve(t))
			b.sees(append(s.want, "live")...)
			eval[any](b, `document.querySelectorAll("#services li:nth-child(n+61)").forEach(li => li.remove())`) // Too many for axe and WebP.
			if *pictures != "" {
				b.photograph(filepath.Join(*pictures, s.name))
			}
			b.isAccessible("light", "dark")
		})
	}
}

// photograph writes pictures of the page to files whose names begin alike.
func (b *tab) photograph(prefix string) {
	b.t.Helper()
	eval[any](b, `document.getElementById("session").textContent = "read-only"`) // The stage has no tokens.
	for _, screen := range []struct {
		name, scheme string
		width        int64
	}{{"phone", "light", 390}, {"dark", "dark", 1240}, {"desktop", "light", 1240}} {
		b.do(chromedp.EmulateViewport(screen.width, 700, chromedp.EmulateScale(1.5)), colorScheme(screen.scheme))
		if err := os.WriteFile(prefix+"-"+screen.name+".webp", b.picture(), 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
}
