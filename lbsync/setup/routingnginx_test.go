package setup_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/nginx"
)

// unluckyCheck is an nginx whose main file is being replaced during the first check of lbsync's file with routes. Later checks wait for
// the file "go", so that lbsync cannot try again before the operator reloads.
const unluckyCheck = `#!/bin/sh
cd DIR
if [ -e failed ]; then
	echo yes >held
	until [ -e go ]; do sleep 0.05; done
elif [ "$3" = DIR/nginx.conf ] && grep -q rollcall_route pools.conf; then
	mv nginx.conf away; nginx "$@"; code=$?; mv away nginx.conf
	touch failed
	exit $code
fi
exec nginx "$@"
`

// lbsync takes its file back when the check fails. The operator's reload works all the same.
func TestNginxEditedDuringCheck(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, isLater := range map[string]bool{"first": false, "later": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newOwnSite(t, "nginx")
			said := s.init(t, !isLater)
			write(t, s.File("bin/nginx"), strings.ReplaceAll(unluckyCheck, "DIR", s.Path))
			if err := os.Chmod(s.File("bin/nginx"), 0o700); err != nil {
				t.Fatal(err)
			}
			s.replace(t, "lbsync.yaml", `check: ["nginx"`, `check: ["`+s.File("bin/nginx")+`"`)
			if isLater {
				do(t, s.Path, said, "Send requests")
				said = strings.ReplaceAll(s.init(t, true), "/DIR", s.Path)
				s.addRouteKeys(t, said)
				if wait := "grep -q rollcall_route " + s.File("pools.conf"); !strings.Contains(said, wait) {
					t.Errorf("the steps lack %q", wait)
				}
			}
			s.Start(t)
			routetest.AddHost(t, s.registry, "web", "web2")
			s.runLbsync(t)
			s.Has(t, "held", "yes")
			if isLater {
				s.applyChanges(t, said)
			} else {
				do(t, s.Path, said, "Send requests")
			}
			reload(t, s.Path)
			s.Await(t, "shop.test/", "web")
			s.Write(t, "go", "")
			s.wantOwnRoutes(t)
		})
	}
}

// addEcho registers a host that redirects, and sets a cookie, by the Host header that it gets.
func (s *routedSite) addEcho(t *testing.T, service string) (addr string) {
	t.Helper()
	addr = lbtest.Serve(t, "127.0.0.2:"+lbtest.FreePort(t), func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "http://"+r.Host+"/new")
		w.Header().Set("Refresh", "0; url=http://elsewhere.test/")
		w.Header().Set("Set-Cookie", "a=b; Domain="+r.Host)
		w.Header().Set("X-Path", r.RequestURI)
		w.Header().Set("X-Service", service)
	})
	nodetest.Set(t, s.registry, "/services/"+service+"/"+service+"1", addr)
	return addr
}

// echoed returns the headers of such a host as a visitor of shop.test gets them.
func (s *routedSite) echoed(t *testing.T) string {
	t.Helper()
	req, _ := http.NewRequest(http.MethodGet, "http://127.0.0.1:"+s.Port+"/a/..//b%20c%3F%0a?d=/../", http.NoBody)
	req.Host = "shop.test"
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return fmt.Sprint(resp.Header["X-Service"], resp.Header["Location"], resp.Header["Refresh"], resp.Header["Set-Cookie"], resp.Header["X-Path"])
}

// An application works as before when a route moves it to another service, also in a location that had only the two rules.
func TestRoutedApplicationWorksAsBefore(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	const cookie = "proxy_cookie_domain web shop.test; "
	for name, locations := range map[string]string{
		"plain":       "location / { " + cookie + "proxy_pass http://web; }",
		"inherited":   cookie + "proxy_redirect http://elsewhere.test/ /e/; proxy_redirect http://web https://$host; location / { proxy_pass http://web; }",
		"copied":      "location / {\n" + cookie + "proxy_pass http://web/;\n" + strings.Join(nginx.RouteRules, "\n") + "\n}",
		"final slash": "proxy_set_header Host $host; if ($http_host = admin.test) { return 403; } location / { proxy_pass http://web/; }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRoutedSite(t, "nginx", lbtest.ShortDir(t))
			write(t, s.File("conf.d/own.conf"), "upstream web { server "+s.addEcho(t, "web")+"; }\n"+nginx.WithoutRoutes)
			s.addEcho(t, "green")
			s.Write(t, s.main, strings.Replace(lbtest.NginxConf(s.Path, s.Port), "location / { proxy_pass http://frontends; }",
				"location /own { return 200 own; }\n"+locations, 1))
			s.Start(t)
			before, said := s.echoed(t), s.init(t, true)
			if got := strings.Contains(said, "test $host instead"); got != strings.Contains(locations, "$http_host") {
				t.Errorf("a note names an unsafe rule: %v", got)
			}
			do(t, s.Path, said, "Send requests")
			reload(t, s.Path)
			if got := s.echoed(t); got != before {
				t.Errorf("without a route: got %s, want %s", got, before)
			}
			routetest.Set(t, s.registry, "shop.test", "green")
			s.runLbsync(t)
			got := before
			lbtest.Eventually(t, waitLimit, "another answer", func() bool { got = s.echoed(t); return got != before })
			if want := "[green]" + strings.TrimPrefix(before, "[web]"); got != want {
				t.Errorf("with a route: got %s, want %s", got, want)
			}
			if again := s.init(t, true); !strings.HasPrefix(again, "Routes are already on.") {
				t.Errorf("a second run has steps: %s", again)
			}
		})
	}
}
