package lbsync_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
)

// editedNginx returns an nginx with the services web and api. Edits are pairs of old and new text for nginx.conf, which lbsync's first
// reload loads.
func editedNginx(t *testing.T, edits ...string) routedSite {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{})
	s := routedSite{routetest.Nginx(t, "lb1", n.URL(), routetest.AllowAll), nodetest.NewClient(t, n.URL())}
	text, err := os.ReadFile(s.File("nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	s.Write(t, "nginx.conf", strings.NewReplacer(edits...).Replace(string(text)))
	routetest.AddHost(t, s.client, "web", "one")
	routetest.AddHost(t, s.client, "api", "one")
	return s
}

// getAsWritten is Get without any change of the path.
func (s routedSite) getAsWritten(t *testing.T, hostAndPath string) string {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+s.Port)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	host, path, _ := strings.Cut(hostAndPath, "/")
	fmt.Fprintf(conn, "GET /%s HTTP/1.0\r\nHost: %s\r\n\r\n", path, host)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode == http.StatusOK {
		return string(body) + resp.Header.Get("X-Capture")
	}
	return resp.Status[:3]
}

// The service api is internal. No spelling of a path reaches it past the operator's rules, and the ordinary ones work.
func TestNginxRulesSeeTheRoutesPath(t *testing.T) {
	t.Parallel()
	s := editedNginx(t, "location / {", `location /admin { deny all; }
		location = /exact { deny all; }
		location /exact/ { deny all; }
		location / {
			if ($request_uri ~ ^/raw) { return 403; }
			rewrite ^/strip/(.*) /$1;
			if ($uri ~ ^/capture/(.*)) { set $seen 1; }
			add_header X-Capture $1;`)
	for _, name := range []route.Name{"a.test/admin", "a.test/exact", "a.test/raw", "b.test/admin", "b.test/raw", "*.w.test/admin"} {
		routetest.Set(t, s.client, name, "api")
	}
	for _, name := range []route.Name{"a.test/pub", "a.test/strip", "b.test", "c.test/pub"} {
		routetest.Set(t, s.client, name, "web")
	}
	routetest.Set(t, s.client, "c.test", "api") // As if only "location /pub" were without a password.
	s.run(t)
	s.awaitAnswer(t, "c.test", "api", "")
	const none = routetest.Default
	want := map[string]string{
		"a.test/pub/./x": "web", "a.test/pub//x": "web", "a.test/pub/a%2Fb": "web", "a.test/pub/%41?x=/../": "web", "a.test/pub?//": "web",
		"a.test/strip/a%20b": "web", "b.test/x/../y": "web", "c.test/x/../pub": "503", "c.test/%70ub": "503", "c.test/pub#": "503",
		"other.test/capture/kept": none + "kept", "a.test/capture/kept": none + "kept",
		"a.test/exact%3F/./": none, "a.test/exact%0a": none, "a.test//exact%0a": none, "a.test/exact/../exact%0a/": none,
	}
	for _, path := range []string{
		"admin/../users", "admin/..", "admin/%2e%2E/users", "admin/.%2e", "admin/..%2fusers", "admin/x%2F..%2F..", "admin/..?x", "admin/..#",
		"admin//../users", "admin/../x%0a/admin/", "%72aw", "/raw", "./raw", "x/../raw/", "ra%77/x",
	} {
		want["a.test/"+path], want["x.w.test/"+path], want["b.test/"+path] = none, none, "503"
	}
	for request, answer := range want {
		if got := s.getAsWritten(t, request); got != answer {
			t.Errorf("%s: got %q, want %q", request, got, answer)
		}
	}
}

// standIn has the commands of lbsync.yaml call a script in place of nginx, which runs some lines first.
func (s routedSite) standIn(t *testing.T, lines string) {
	t.Helper()
	program := lbtest.Program(t, "nginx")
	s.Write(t, "nginx", "#!/bin/sh\ncd "+s.Path+"\n"+lines+"\nexec "+program+` "$@"`+"\n")
	if err := os.Chmod(s.File("nginx"), 0o700); err != nil {
		t.Fatal(err)
	}
	s.Write(t, "lbsync.yaml", strings.ReplaceAll(s.YAML, program, s.File("nginx")))
}

// included prints the text of lbsync's file that a command of nginx reads.
const included = `included() { cat $(sed -n 's/.*include "\{0,1\}\([^";]*\).*/\1/p' "$1"); }; for last; do :; done
`

func TestRoutesFitAnyHashSizesOfNginx(t *testing.T) {
	t.Parallel()
	// nginx rounds the size of a bucket up to the CPU's cache line, so a script has to stand in for a CPU with 32 bytes.
	const smallBucket = included + `if included "$last" | grep -Eq '^    [a-z0-9.-]{15,} '; then
		echo "nginx: [emerg] could not build map_hash, you should increase map_hash_bucket_size: 32"; exit 1; fi`
	for name, tt := range map[string]struct {
		settings, script string
		names            int
	}{
		"small bucket": {script: smallBucket, names: 10},
		"small tables": {settings: "map_hash_max_size 1; variables_hash_max_size 8;", names: 1300}, // More than fit one bucket.
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := editedNginx(t, "http {", "http { "+tt.settings)
			s.standIn(t, tt.script)
			host := func(i int) string { return fmt.Sprintf("%s%d.test", strings.Repeat("n", 36), i) }
			for i := range tt.names {
				routetest.Set(t, s.client, route.Name(host(i)), "web")
			}
			for i := range 100 {
				routetest.Set(t, s.client, route.Name(fmt.Sprintf("*.%s/%d", host(i), i)), "api")
			}
			s.run(t)
			s.awaitAnswer(t, route.Name(host(7)), "web", "")
			for request, want := range map[string]string{host(tt.names-1) + "/": "web", "x." + host(99) + "/99": "api", "x." + host(99) + "/98": routetest.Default} {
				if got := s.Get(t.Context(), request); got != want {
					t.Errorf("%s: got %q, want %q", request, got, want)
				}
			}
		})
	}
}

// An nginx without split_clients refuses a route with shares. That costs neither the hosts nor the other routes.
func TestRouteThatNginxRefuses(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		when   string
		reason route.Reason
	}{
		"candidate": {"true", route.Refused},
		"in place":  {`[ "$last" = "$PWD/nginx.conf" ]`, route.Refused},
		"reload":    {`[ "$1" = -s ]`, route.NotApplied},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := editedNginx(t)
			s.standIn(t, included+`if [ ! -e mended ] && `+tt.when+` && included "$last" | grep -q ^split_clients; then
				echo "nginx: [emerg] unknown directive \"split_clients\" in $PWD/conf.d/pools.conf:9"; exit 1; fi`)
			routetest.Set(t, s.client, "a.test", "web")
			_, stop := s.run(t)
			s.Await(t, "a.test/", "web")
			stop()
			routetest.Set(t, s.client, "a.test", "api=99 web=1")
			routetest.Set(t, s.client, "b.test", "new")
			routetest.AddHost(t, s.client, "new", "one")
			log, _ := s.run(t)
			s.Await(t, "b.test/", "new")
			s.awaitAnswer(t, "a.test", "api=99 web=1", tt.reason)
			if got, fault := s.Get(t.Context(), "a.test/"), s.report(t).FaultOf("a.test"); got != "web" || fault.Detail != `unknown directive "split_clients"` {
				t.Errorf("the refused route leads to %s: %s", got, fault)
			}
			if log.Has("route applied", `serves="api=99 web=1"`) {
				t.Error("the log says that the refused route is applied")
			}
			s.Write(t, "mended", "")
			s.Await(t, "a.test/", "api")
		})
	}
}

// A server block of the operator's takes a route's name. That ends with the block.
func TestNginxReportsAShadowedRoute(t *testing.T) {
	t.Parallel()
	s := editedNginx(t, ";\n        location /own", " default_server; location /own")
	s.Write(t, "conf.d/a.conf", "server { listen 127.0.0.1:"+s.Port+"; server_name a.test; location ~ . { return 200 own; } }")
	routetest.Set(t, s.client, "a.test", "web")
	routetest.Set(t, s.client, "b.test", "web")
	s.run(t)
	s.awaitAnswer(t, "a.test", "web", route.Shadowed)
	s.awaitAnswer(t, "b.test", "web", "")
	s.Await(t, "a.test/", routetest.Own)
	s.Write(t, "conf.d/a.conf", "")
	routetest.Set(t, s.client, "a.test", "web") // The repeated command changes no file, so nginx still has the block.
	s.awaitAnswer(t, "a.test", "web", route.Shadowed)
	lbtest.Eventually(t, waitLimit, "the advice to reload", func() bool {
		return strings.Contains(s.report(t).FaultOf("a.test").Detail, "nginx has not loaded them")
	})
	s.shift(t, "api")
	s.Await(t, "a.test/", "api")
}

// A visitor of another site holds an event stream while a route changes. With HTTP/2, connections do not tell the number of requests.
func TestStreamDoesNotHoldUpNginxRoute(t *testing.T) {
	t.Parallel()
	s := editedNginx(t, "    server {", "server { listen 127.0.0.1:"+lbtest.FreePort(t)+" http2; } server {")
	nodetest.Set(t, s.client, "/services/news/one", lbtest.Serve(t, "127.0.0.2:"+lbtest.FreePort(t), func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Accel-Buffering", "no")
		fmt.Fprintln(w, "data: 1")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	routetest.Set(t, s.client, "news.test", "news")
	s.run(t)
	s.shift(t, "web")
	req, _ := http.NewRequest(http.MethodGet, "http://127.0.0.1:"+s.Port, http.NoBody)
	req.Host = "news.test"
	resp, err := new(http.Transport).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	s.shift(t, "api")
}

// The reload that brings a service also ends the 503 of its route.
func TestNginxGetsAServiceWithItsRoute(t *testing.T) {
	t.Parallel()
	s := editedNginx(t)
	s.standIn(t, included+`if included "$last" | grep -q '^upstream new' && included "$last" | grep -q 'a.test 503'; then touch late; fi`)
	routetest.Set(t, s.client, "a.test", "new")
	s.run(t)
	s.awaitAnswer(t, "a.test", "new", route.UnknownService)
	routetest.AddHost(t, s.client, "new", "one")
	s.Await(t, "a.test/", "new")
	if _, err := os.Stat(s.File("late")); err == nil {
		t.Error("a file has the service, and 503 for its route")
	}
}
