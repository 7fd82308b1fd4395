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

	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/route/haproxyrules"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// A ruledSite is an HAProxy with the operator's rules, and one route. Its hosts answer with their service and the request's headers.
type ruledSite struct {
	// before and after surround the lookups, and more follows the frontend. inBackend is part of green, where the route leads.
	before, after, more, inBackend string
	// copied is true for a frontend with the lookups and choices only.
	copied bool
	// bind, name and target have defaults.
	bind, name, target string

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
	lines = slices.Concat(lines, lookups, []string{s.after}, choices, []string{"default_backend web", s.more, "backend " + Unavailable})
	text := lbtest.HAProxy{Bind: cmp.Or(s.bind, "127.0.0.1:PORT")}.Text() + strings.Join(lines, "\n") + "\n"
	var pools strings.Builder
	for service, lines := range map[string]string{"web": "", "blue": "", "green": s.inBackend} {
		addr := lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, service, " ", r.Host, " ", r.Header.Get("X-Seen"))
		})
		fmt.Fprintf(&pools, "backend %s\n%s\nserver one %s\n", service, lines, addr)
	}
	pair := tlstest.NewCA(t, "ca").Issue(t, tlstest.Cert{Name: "admin.test"})
	text = strings.NewReplacer("PORT", s.port, "DIR", s.dir, "HTTPS", "ssl crt "+s.dir+"/site.pem").Replace(text)
	for name, content := range map[string]string{
		"haproxy.cfg": text, "pools.cfg": pools.String(), "routes.map": s.name + "/ green\n", "names": "# internal\nadmin.test\n", "site.pem": string(pair.Cert) + string(pair.Key),
	} {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func (s *ruledSite) review(t *testing.T) route.Fault {
	t.Helper()
	target, err := route.ParseTarget(cmp.Or(s.target, "green"))
	if err != nil {
		t.Fatal(err)
	}
	check := config.Command{"haproxy", "-f", s.dir + "/haproxy.cfg", "-f", "{file}"}
	m := &routeMap{path: s.dir + "/routes.map", loading: func() loading { return findLoading(s.dir+"/pools.cfg", check) }}
	return m.Review(route.Table{{Route: route.Route{Name: route.Name(s.name), Target: target}, To: target}})[route.Name(s.name)]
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
		"usual":           {ruledSite{before: usual}, false, true},
		"named":           {ruledSite{before: "acl a req.hdr(host),lower -f DIR/names\nacl in src 10.0.0.0/8\nhttp-request auth if a !in"}, false, true},
		"unless":          {ruledSite{before: "http-request deny unless LOCALHOST METH_POST || !{ hdr_end(host) -i admin.test }"}, false, true},
		"allowed names":   {ruledSite{before: "http-request deny if !{ hdr(host) -i shop.test }" + outside}, false, true},
		"without a port":  {ruledSite{before: deny("req.hdr(host),field(1,:) -i admin.test")}, false, true},
		"regex":           {ruledSite{before: deny(`hdr_reg(host) -i ^admin\.test(:[0-9]+)?$`)}, false, true},
		"base":            {ruledSite{before: deny("base_beg admin.test/admin")}, false, true},
		"wildcard":        {ruledSite{before: usual, name: "*.test"}, false, true},
		"name and path":   {ruledSite{before: deny("hdr(host) admin.test } { path_beg /admin"), name: "admin.test/admin"}, false, true},
		"path":            {ruledSite{before: deny("path_beg /admin"), name: "admin.test/admin"}, false, false},
		"domain":          {ruledSite{before: deny("hdr_dom(host) -i admin.test")}, false, false},
		"prefix":          {ruledSite{before: deny("hdr_beg(host) -i admin.")}, false, false},
		"safe":            {ruledSite{after: safe}, false, false},
		"usual, and safe": {ruledSite{after: usual + "\n" + safe}, false, false},
		"below lookups":   {ruledSite{after: "http-request allow if { src 10.0.0.0/8 }\nhttp-request deny if { hdr(host) -i admin.test }"}, true, true},
		"variable":        {ruledSite{before: "http-request set-var(txn.h) req.hdr(host),lower\n" + deny("var(txn.h) -m str admin.test")}, true, true},
		"url":             {ruledSite{before: deny("url_beg /admin")}, true, true},
		"in the backend":  {ruledSite{inBackend: usual}, true, true},
		"by a backend":    {ruledSite{after: "use_backend no if { hdr(host) -i admin.test }" + outside, more: "backend no\nhttp-request deny"}, true, true},
		"with a port":     {ruledSite{before: deny("hdr(host) -i admin.test:8443")}, true, true},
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
		"use_backend blue if" + host: {"", true},
		"acl a hdr(host) x.test\nacl a hdr_beg(host) admin.\nuse_backend blue if a":   {"", true},
		"use_backend blue if { src 10.0.0.1 } or" + host:                              {"", true},
		"use_backend blue unless { hdr(host) shop.test }":                             {"", true},
		"use_backend %[req.hdr(host),field(1,.)]":                                     {"", true},
		"use_backend blue if { hdr_end(host) .test }":                                 {"*.test", true},
		"use_backend blue if { hdr_reg(host) [.]test$ }":                              {"*.test", true},
		"use_backend blue if { path /api } || { path_beg /api/ }":                     {"admin.test/api", true},
		"use_backend blue if { path_reg ^/api } !{ path_beg /static }":                {"admin.test/api", true},
		"redirect prefix https://new.test if" + host:                                  {"", true},
		"http-request deny if" + host:                                                 {"", true},
		"http-request deny unless { hdr(host) shop.test }":                            {"", true},
		"http-request return status 204 if" + host:                                    {"", true},
		"http-request allow if" + host:                                                {"", true},
		"use_backend green if" + host:                                                 {"", false},
		"use_backend blue if" + host + " { path_beg /api }":                           {"", false},
		"use_backend blue if { path_reg ^/$ }":                                        {"", false},
		"use_backend blue if { path_beg /api/ }":                                      {"admin.test/api", false},
		"use_backend blue if" + host + " ":                                            {"*.test", false},
		"use_backend blue if" + host + " { req.cook(beta) -m found }":                 {"", false},
		".if 0\nuse_backend blue if" + host + "\n.endif":                              {"", false},
		"http-request deny if { hdr_dom(host) -i admin.test } !{ src 127.0.0.1 }":     {"", false},
		"http-request set-header Host x.test if METH_POST\nuse_backend blue if FALSE": {"", false},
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
			if fault := s.review(t); reaches == tt.want || (fault.Reason == route.Shadowed) != tt.want || !tt.want && fault.Reason != "" {
				t.Errorf("requests reach the service: %v; review: %s", reaches, fault)
			}
		})
	}
}

func TestReviewOfListeners(t *testing.T) {
	const (
		upgrade, split = "http-request redirect scheme https unless { ssl_fc }", "blue=50 green=50"
		secure, relay  = "frontend secure\nbind :443 HTTPS\n", "listen relay\nbind :443 HTTPS\nserver back 127.0.0.1:PORT"
	)
	for name, tt := range map[string]struct {
		site ruledSite
		want route.Reason
	}{
		"redirect to HTTPS elsewhere":   {ruledSite{before: upgrade}, ""},
		"redirect to HTTPS with routes": {ruledSite{bind: ":80\nbind :443 HTTPS", before: upgrade}, ""},
		"rule behind the redirect":      {ruledSite{bind: ":80\nbind :443 HTTPS", before: upgrade, after: "use_backend blue"}, route.Shadowed},
		"rule for HTTPS":                {ruledSite{bind: ":80\nbind :443 HTTPS", after: "use_backend blue if { ssl_fc_sni admin.test }"}, route.Shadowed},
		"redirect to HTTPS without":     {ruledSite{before: upgrade, name: "b.test", more: secure + "default_backend blue"}, route.Shadowed},
		"HTTPS with the certificate":    {ruledSite{bind: ":80", more: secure + "default_backend blue"}, route.Shadowed},
		"HTTPS for other names":         {ruledSite{bind: ":80", name: "b.test", more: secure + "default_backend blue"}, ""},
		"HTTPS with a rule":             {ruledSite{bind: ":80", name: "b.test", more: secure + "use_backend blue if { hdr(host) b.test }"}, route.Shadowed},
		"HTTPS at another port":         {ruledSite{bind: ":80", more: "frontend admin\nbind :8443 HTTPS\nuse_backend blue unless { hdr(host) b.test }"}, ""},
		"HTTPS to the target":           {ruledSite{before: upgrade, more: secure + "default_backend green"}, ""},
		"HTTPS through a cache":         {ruledSite{more: secure + "default_backend blue"}, ""},
		"HTTPS relayed":                 {ruledSite{bind: ":PORT", more: relay}, ""},
		"deny after allow":              {ruledSite{after: "http-request allow if { src 10.0.0.1 }\nhttp-request deny"}, ""},
		"allowed name with a port":      {ruledSite{before: "http-request deny unless { hdr(host) admin.test:8443 b.test }", copied: true}, ""},
		"socket":                        {ruledSite{bind: ":80,DIR/in.sock", target: split}, route.SharesIgnored},
		"abstract socket":               {ruledSite{bind: "abns@in", target: split}, route.SharesIgnored},
		"socket, no shares":             {ruledSite{bind: "abns@in", target: "blue=0 green=100"}, ""},
		"socket with PROXY protocol":    {ruledSite{bind: "abns@in accept-proxy", target: split}, ""},
		"socket with set-src":           {ruledSite{bind: "abns@in", before: "http-request set-src req.hdr_ip(x-real-ip)", target: split}, ""},
		"socket with a late set-src":    {ruledSite{bind: "abns@in", after: "http-request set-src req.hdr_ip(x-real-ip)", target: split}, route.SharesIgnored},
		"socket with an own hash":       {ruledSite{bind: "abns@in", after: "http-request set-var(txn.rc_client) rand(100)", target: split}, ""},
		"loopback":                      {ruledSite{target: split}, ""},
		"loopback behind a relay":       {ruledSite{more: relay, target: split}, route.SharesIgnored},
	} {
		tt.site.write(t)
		if fault := tt.site.review(t); fault.Reason != tt.want || tt.want != "" && !strings.Contains(fault.Detail, "/haproxy.cfg:") {
			t.Errorf("%s: %q, want %s", name, fault, tt.want)
		}
	}
}
