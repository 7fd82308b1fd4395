package haproxy

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// Package haproxyroutes tests the review. These tests ask HAProxy what the route rules let pass, and whether the review agrees.

// A ruledSite is an HAProxy with the operator's rules, and one route. Its hosts answer with their service and the request's headers.
type ruledSite struct {
	// before and after surround the lookups. inBackend is part of green, where the route leads.
	before, after, inBackend string
	// copied is true for a frontend with the lookups and choices only.
	copied bool
	// name is the route; the default is admin.test.
	name string

	dir, port string
}

func (s *ruledSite) write(t *testing.T) {
	t.Helper()
	s.dir, s.port, s.name = lbtest.ShortDir(t), lbtest.FreePort(t), cmp.Or(s.name, "admin.test")
	routesMap := filepath.Join(s.dir, "routes.map")
	lookups, choices := RouteRules(routesMap)
	lines := []string{s.before}
	if !s.copied {
		lines = slices.Concat(haproxyrules.Open(routesMap), lines, []string{haproxyrules.Close})
	}
	lines = slices.Concat(lines, lookups, []string{s.after}, choices, []string{"default_backend web", "backend " + Unavailable})
	text := lbtest.HAProxy{Bind: "127.0.0.1:" + s.port}.Text() + strings.Join(lines, "\n") + "\n"
	var pools strings.Builder
	for service, lines := range map[string]string{"web": "", "blue": "", "green": s.inBackend} {
		addr := lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, service, " ", r.Host, " ", r.Header.Get("X-Seen"))
		})
		fmt.Fprintf(&pools, "backend %s\n%s\nserver one %s\n", service, lines, addr)
	}
	for name, content := range map[string]string{
		"haproxy.cfg": text, "pools.cfg": pools.String(), "routes.map": s.name + "/ green\n",
	} {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func (s *ruledSite) review(t *testing.T) route.Fault {
	t.Helper()
	target, err := route.ParseTarget("green")
	if err != nil {
		t.Fatal(err)
	}
	check := config.Command{"haproxy", "-f", s.dir + "/haproxy.cfg", "-f", "{file}"}
	m := &routeMap{path: s.dir + "/routes.map", loading: func() loading { return findLoading(s.dir+"/pools.cfg", check) }}
	return m.Review(route.Table{{Name: route.Name(s.name), Target: target, To: target}})[route.Name(s.name)]
}

func (s *ruledSite) start(t *testing.T) {
	t.Helper()
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-db", "-f", s.dir+"/haproxy.cfg", "-f", s.dir+"/pools.cfg")
	lbtest.Eventually(t, waitLimit, "HAProxy answers", func() bool { return s.send(t, "/", "any.test") != "" })
}

// send returns the body or the status code of the response, or "" without one.
func (s *ruledSite) send(t *testing.T, uri, host string) string {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+s.port)
	if err != nil {
		return ""
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", uri, host)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode == http.StatusOK {
		return string(body)
	}
	return resp.Status[:3]
}

// passing returns a spelling of admin.test/admin that reaches the route's service; empty for none.
func (s *ruledSite) passing(t *testing.T) string {
	t.Helper()
	for _, host := range []string{
		"admin.test", "admin.test.", "admin.test..", "admin.test:80", "admin.test:080", "admin.test:", "admin.test:1", "admin.test:8443", "admin.test.:" + s.port,
		"ADMIN.test", "admin.test \t", "admin.test:x", "admin.test:80:80", "admin.test/", "admin.test/admin", "admin.test:,shop.test", "shop.test,admin.test",
		"admin.test\r\nHost: shop.test", "shop.test\r\nHost: admin.test", "admin.test.\r\nHost: admin.test.", "shop.test@admin.test",
	} {
		for _, uri := range []string{"/admin", "http://" + strings.Fields(host)[0] + "/admin", "http://admin.test/admin", "http://shop.test/admin"} {
			if strings.HasPrefix(s.send(t, uri, host), "green") {
				return host + " " + uri
			}
		}
	}
	if strings.Contains(s.name, "/") {
		for _, path := range []string{"//admin", "/%61dmin", "/x/../admin", "/./admin", "/ADMIN", "/admin/../x", "admin", "/admin?/", "/admin#", "/admin;x"} {
			if strings.HasPrefix(s.send(t, path, "admin.test"), "green") {
				return path
			}
		}
	}
	return ""
}

// The review reports an access rule exactly if some version of HAProxy lets some spelling pass it.
func TestSpellingsAndAccessRules(t *testing.T) {
	t.Parallel()
	const outside = " !{ src 10.0.0.0/8 }"
	deny := func(test string) string { return "http-request deny if { " + test + " }" + outside }
	usual, safe := deny("hdr(host) -i admin.test"), deny(haproxyrules.HostName+" -m str admin.test")
	for name, tt := range map[string]struct {
		site ruledSite
		// Whether a spelling passes with all lines, and with the copied ones.
		unsafe, unsafeIfCopied bool
	}{
		"usual":          {ruledSite{before: usual}, false, true},
		"allowed names":  {ruledSite{before: "http-request deny if !{ hdr(host) -i shop.test }" + outside}, false, true},
		"without a port": {ruledSite{before: deny("req.hdr(host),field(1,:) -i admin.test")}, false, true},
		"base":           {ruledSite{before: deny("base_beg admin.test/admin")}, false, true},
		"wildcard":       {ruledSite{before: usual, name: "*.test"}, false, true},
		"path":           {ruledSite{before: deny("path_beg /admin"), name: "admin.test/admin"}, false, false},
		"safe":           {ruledSite{after: safe}, false, false},
		"variable":       {ruledSite{before: "http-request set-var(txn.h) hdr(host)\n" + deny("var(txn.h) -m str admin.test")}, true, true},
		"url":            {ruledSite{before: deny("url_beg /admin")}, true, true},
		"in the backend": {ruledSite{inBackend: usual}, true, true},
		"with a port":    {ruledSite{before: deny("hdr(host) -i admin.test:8443")}, true, true},
	} {
		for copied, want := range map[bool]bool{false: tt.unsafe, true: tt.unsafeIfCopied} {
			t.Run(fmt.Sprintf("%s, copied %v", name, copied), func(t *testing.T) {
				t.Parallel()
				s := tt.site
				s.copied = copied
				s.write(t)
				s.start(t)
				// Only a list of names passes this rule, and HAProxy 3 rejects lists. The review holds for all versions.
				isClosed := name == "allowed names" && s.send(t, "/admin", "admin.test:,shop.test") == "400"
				if passing := s.passing(t); (passing != "") != (want && !isClosed) || name == "with a port" && s.send(t, "/admin", "admin.test:8443") != "403" {
					t.Errorf("this passes: %q", passing)
				}
				if fault := s.review(t); (fault.Reason == route.UnsafeRule) != want || !want && fault.Reason != "" {
					t.Errorf("review: %s", fault)
				}
			})
		}
	}
}

// Hosts and the operator's formats get the client's Host. Without a route, the operator's ACLs see nothing else.
func TestHostHeaderStays(t *testing.T) {
	t.Parallel()
	s := ruledSite{before: "http-request set-header X-Seen %[req.hdr(host)]\nhttp-request deny if { hdr(host) other.test }"}
	s.write(t)
	s.start(t)
	for host, service := range map[string]string{
		"admin.test": "green", "Admin.Test.:8443": "green", "admin.test:80": "green", "other.test:80": "web", "Other.test.": "web", "other.test:x": "web",
	} {
		if got, want := s.send(t, "/", host), service+" "+host+" "+host; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The review reports a rule if HAProxy sends no request of the route to its service.
func TestRulesThatTakeARoute(t *testing.T) {
	t.Parallel()
	const host = " { hdr(host) -i admin.test }"
	for rules, tt := range map[string]struct {
		name string
		want bool
	}{
		"use_backend blue if" + host:                  {"", true},
		"use_backend blue if { hdr_end(host) .test }": {"*.test", true},
		"redirect prefix https://new.test if" + host:  {"", true},
		"http-request allow if" + host:                {"", true},
		"use_backend blue if { path_beg /api/ }":      {"admin.test/api", false},
	} {
		t.Run(rules, func(t *testing.T) {
			t.Parallel()
			s := ruledSite{after: rules, name: tt.name, copied: true}
			if strings.HasPrefix(rules, "http-request") {
				s.before, s.after = rules, ""
			}
			s.write(t)
			s.start(t)
			reaches := false
			for _, request := range []string{"admin.test/", "admin.test/x", "admin.test/api", "admin.test/api/x", "b.test/"} {
				host, path, _ := strings.Cut(request, "/")
				reaches = reaches || strings.HasPrefix(s.send(t, "/"+path, host), "green")
			}
			fault := s.review(t)
			isTaken := fault.Reason == route.Shadowed || fault.Reason == route.Answered
			if reaches == tt.want || isTaken != tt.want || !tt.want && fault.Reason != "" {
				t.Errorf("requests reach the service: %v; review: %s", reaches, fault)
			}
		})
	}
}
