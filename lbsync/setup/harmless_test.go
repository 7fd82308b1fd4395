package setup_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

// otherRoutes exist on the load balancer with routes. None matches a request of the test.
var otherRoutes = map[route.Name]string{
	"api.test": "api", "shop.test/api": "api", "*.wild.test": "api", "*.shop.test/api": "api", "gone.test": "missing", "split.test": "api=50 missing=50",
}

// oddRequests are sent while all hosts are well, and usualRequests in every state. Each is a request line with headers.
var (
	usualRequests = []string{
		"GET / HTTP/1.1|Host: shop.test", "GET /admin HTTP/1.1|Host: other.test", "GET /open HTTP/1.1|Host: shop.test", "GET /closed HTTP/1.1|Host: shop.test",
		"POST /apix?a=%2f&b HTTP/1.1|Host: shop.test|Content-Length: 3||a=1",
	}
	oddRequests = []string{
		// Names.
		"GET / HTTP/1.0", "GET / HTTP/1.1", "GET / HTTP/1.1|Host:", "GET / HTTP/1.1|Host: Shop.Test.:8080", "GET / HTTP/1.1|Host: shop.test:80",
		"GET / HTTP/1.1|Host: [::1]:80", "GET / HTTP/1.1|Host: xapi.test", "GET / HTTP/1.1|Host: api.test.x", "GET / HTTP/1.1|Host: a.api.test",
		"GET / HTTP/1.1|Host: wild.test", "GET / HTTP/1.1|Host: .wild.test", "GET / HTTP/1.1|Host: a.b.wild.test", "GET / HTTP/1.1|Host: a.shop.test",
		"GET / HTTP/1.1|Host: other.test,api.test", "GET / HTTP/1.1|Host: other.test|Host: other.test", "GET / HTTP/1.1|Host: shop.test/api",
		"GET / HTTP/1.1|Host: other.test|X-Forwarded-Host: api.test|X-Forwarded-For: 10.0.0.1", "GET http://Other.test.:80/a HTTP/1.1|Host: Other.test.:80",
		// Paths.
		"GET /API HTTP/1.1|Host: shop.test", "GET /?/api HTTP/1.1|Host: shop.test", "GET /api;x HTTP/1.1|Host: shop.test", "GET //api HTTP/1.1|Host: shop.test",
		"GET /%61pi HTTP/1.1|Host: shop.test", "GET /x/../api HTTP/1.1|Host: shop.test", "GET /admin/../a/./%2e%2e//b%2Fc? HTTP/1.1|Host: other.test",
		"GET /own HTTP/1.1|Host: shop.test", "GET /secret HTTP/1.1|Host: shop.test", "GET /moved HTTP/1.1|Host: Shop.Test.",
		"GET /" + strings.Repeat("long", 1500) + " HTTP/1.1|Host: shop.test",
		// Methods.
		"HEAD / HTTP/1.1|Host: shop.test", "OPTIONS * HTTP/1.1|Host: shop.test", "PUT /a HTTP/1.1|Host: shop.test|Transfer-Encoding: chunked||1|a|0||",
		// The application redirects: to the name that it has received, to that of an upstream, and to others.
		"GET /?to=http://HOST/login HTTP/1.1|Host: shop.test", "GET /?to=http://web/login HTTP/1.1|Host: shop.test", "GET /?to=http://api/login HTTP/1.1|Host: shop.test",
		"GET /?to=/login HTTP/1.1|Host: shop.test", "GET /?to=http://other.test/ HTTP/1.1|Host: shop.test", "GET /?to=http:///login HTTP/1.1|Host: shop.test",
	}
)

// A variant is a configuration that init gets once with routes and once without.
type variant struct {
	// kind is "haproxy" or "nginx". text is the operator's file; empty for a new HAProxy, whose service has the lines of keys.
	kind, text, keys string
	// failsOpen says for some paths whether hosts get their requests although all fail. With HAProxy, these hosts have a check of /health.
	failsOpen map[string]bool
	// more are the names of further listeners, by IP.
	more map[string]string
}

// A load balancer with routes and one without give the hosts the same requests and the clients the same answers, unless a route matches.
func TestRoutesChangeNothingElse(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for _, variants := range []map[string]variant{fallbackVariants(), haproxyVariants(), nginxVariants()} {
		for name, v := range variants {
			t.Run(v.kind+"/"+name, func(t *testing.T) {
				t.Parallel()
				v.compare(t)
			})
		}
	}
}

func (v variant) compare(t *testing.T) {
	t.Helper()
	p := startPair(t, v)
	requests := usualRequests
	if v.failsOpen == nil || v.text == "" { // The others differ only in what happens when hosts fail.
		requests = slices.Concat(oddRequests, usualRequests)
	}
	p.compare(t, "all hosts are well", nil, requests)
	p.reportDown(t, "a")
	p.compare(t, "an agent reports its host down", nil, usualRequests)
	p.reportDown(t, allHosts)
	p.compare(t, "all agents report their hosts down", v.failsOpen, usualRequests)
	if v.kind == "nginx" || v.failsOpen == nil {
		return
	}
	p.reportDown(t, "")
	p.failChecks(t, "a")
	p.compare(t, "a host fails HAProxy's check", nil, usualRequests)
	p.failChecks(t, allHosts)
	p.compare(t, "all hosts fail HAProxy's check", v.failsOpen, usualRequests)
}

// fallbackVariants combine each value of fail_open with each kind of the operator's fallback. For the paths, see [setFailOpen].
func fallbackVariants() map[string]variant {
	const (
		sorry    = " http-error status 503 content-type text/plain string sorry\n"
		byPath   = " use_backend open if { path /open }\n use_backend closed if { path /closed }\n"
		counting = " use_backend spare if { nbsrv(web) eq 0 } { path / }\n use_backend spare if { nbsrv(open) eq 0 } { path /open }\n"
		spare    = "backend spare\n http-request return status 410\n"
		other    = "frontend other\n bind @dir/other.sock\n" + sorry + " http-request deny if { nbsrv(closed) eq 0 }\n default_backend spare\n"
		check    = "    http_check: {path: /health}\n"
	)
	site := func(defaults, frontend, backend string) string {
		text := global + usual + " option httpchk GET /health\n" + defaults + "frontend www\n bind @bind\n" + frontend + byPath + " default_backend web\n"
		return text + "backend web\n" + backend + two + "backend open\n" + backend + two + "backend closed\n" + backend + two + spare
	}
	want := func(byDefault, ifTrue bool) map[string]bool {
		return map[string]bool{"/": byDefault, "/open": ifTrue, "/closed": false}
	}
	const kind = "haproxy"
	return map[string]variant{
		"no fallback":                 {kind: kind, text: site("", "", ""), failsOpen: want(true, true)},
		"a page in the defaults":      {kind: kind, text: site(sorry, "", ""), failsOpen: want(false, true)},
		"a page in the frontend":      {kind: kind, text: site("", sorry, ""), failsOpen: want(false, true)},
		"a page in the backend":       {kind: kind, text: site("", "", sorry), failsOpen: want(false, false)},
		"rules that count servers":    {kind: kind, text: site("", counting, ""), failsOpen: want(false, false)},
		"fallbacks of other backends": {kind: kind, text: site("", "", "") + other, failsOpen: want(true, true)},
		"new":                         {kind: kind, keys: check, failsOpen: map[string]bool{"/": true}},
		"new, fail_open false":        {kind: kind, keys: check + "    fail_open: false\n", failsOpen: map[string]bool{"/": false}},
		"each value of fail_open": {kind: "nginx", failsOpen: want(true, true), text: nginxSite(
			"location /open { proxy_pass http://open; } location /closed { proxy_pass http://closed; } location / { proxy_pass http://web; }",
			"upstream open { server @a; server @b; }\nupstream closed { server @a; server @b; }\n")},
	}
}

// setFailOpen changes an lbsync.yaml of init, in which no service fails open. Then "open" does, "closed" does not, and others have the default.
func setFailOpen(yaml string) string {
	yaml = strings.Replace(yaml, "/open\n    fail_open: false\n", "/open\n    fail_open: true\n", 1)
	return regexp.MustCompile(`(/services/web\w*\n)    fail_open: false\n`).ReplaceAllString(yaml, "$1")
}

func haproxyVariants() map[string]variant {
	all := map[string]variant{
		"own rules": {kind: "haproxy", text: strings.NewReplacer("DIR", "@dir", "OLD", "@a").Replace(routedHAProxy)},
	}
	// Routes change frontends and defaults. The other configurations differ only within their backends, or get no routes.
	for _, name := range []string{
		"a rule of named defaults", "defaults without a name", "defaults of defaults", "cookies",
		"a listen section", "a listen section counts its servers", "a listen section as a backend", "a listen section with a table",
	} {
		all[name] = variant{kind: "haproxy", text: global + configurations[name].text}
	}
	return all
}

// nginxSite returns a configuration with the upstream web, the lines of its first server block, and more blocks.
func nginxSite(server, more string) string {
	return strings.NewReplacer(
		"include @dir/conf.d/*.conf;", "upstream web { server @a; server @b; }\n"+more, "location / { proxy_pass http://frontends; }", server,
	).Replace(lbtest.NginxConf("@dir", "PORT"))
}

// nginxVariants share one nginx, in which each has a server block.
func nginxVariants() map[string]variant {
	blocks, listeners := "", map[string]string{}
	add := func(name, lines string) {
		ip := fmt.Sprint("127.0.1.", 1+len(listeners))
		blocks, listeners[ip] = blocks+"server { listen "+ip+":PORT; "+lines+" }\n", name
	}
	add("the client's Host", "location / { proxy_set_header Host $http_host; proxy_set_header X-Forwarded-For $remote_addr; proxy_pass http://web; }")
	add("inherited headers", "proxy_set_header Host $host; add_header X-Rule once; location / { proxy_pass http://web; }")
	add("a path", "location / { proxy_pass http://web/; }")
	add("own redirects", "location / { proxy_pass http://web; proxy_redirect http://other.test/ /other/; }")
	add("inherited redirects", "proxy_redirect http://other.test/ /other/; location / { proxy_pass http://web; }")
	add("no redirects", "proxy_redirect off; location / { proxy_pass http://web; }")
	places := strings.NewReplacer("@DEAD", "127.0.0.9:1", "@A", "@a", "@B", "@b", "@C", "@c", "@D", "@d")
	for _, name := range []string{"weights", "a dead host", "backups", "kept connections", "hash"} {
		u, upstream := upstreams[name], fmt.Sprint("web", len(listeners))
		blocks = fmt.Sprintf("%supstream %s { %s }\n", blocks, upstream, places.Replace(u.upstream))
		add(name, `proxy_http_version 1.1; proxy_set_header Connection ""; location / { proxy_pass http://`+upstream+"; }")
	}
	return map[string]variant{"locations and upstreams": {kind: "nginx", text: nginxSite(routedLocations, blocks), more: listeners}}
}

// install has init write the files of a variant. It returns what init has said, and the command that starts the load balancer.
func (v variant) install(t *testing.T, s *routedSite, places *strings.Replacer, routes bool) (said string, command []string) {
	t.Helper()
	s.Write(t, "default", fmt.Sprintf("CONFIG=%s\nEXTRAOPTS=\"-S %s\"\n", s.File(s.main), s.File("master.sock")))
	if v.text == "" {
		return v.installFresh(t, s, places, routes)
	}
	s.Write(t, s.main, places.Replace(v.text))
	said = s.init(t, routes)
	do(t, s.Path, said, "Send requests")
	s.Write(t, "lbsync.yaml", setFailOpen(read(t, s.File("lbsync.yaml"))))
	if v.kind == "nginx" {
		return said, []string{"nginx", "-c", s.File(s.main)}
	}
	return said, []string{"haproxy", "-W", "-S", s.File("master.sock"), "-f", s.File(s.main), "-f", s.File("pools.cfg")}
}

// installFresh is install for a new HAProxy. That always gets routes, unless an lbsync.yaml without them exists.
func (v variant) installFresh(t *testing.T, s *routedSite, places *strings.Replacer, routes bool) (said string, command []string) {
	t.Helper()
	s.Write(t, s.main, places.Replace(global+usual))
	f := setup.Fresh{
		File: s.File(s.main), ServiceFile: s.File("default"), Config: s.File("lbsync.yaml"), StateDir: s.File("state"),
		Endpoints: []string{s.url}, Bind: places.Replace("@bind"),
	}
	_, command = carryOut(t, f)
	if !routes {
		s.Write(t, "lbsync.yaml", regexp.MustCompile(`(?m)^(routes:|  - \{domains| +routes_map:).*\n`).ReplaceAllString(read(t, f.Config), ""))
		s.Write(t, "frontend.cfg", "")
		s.Write(t, "pools.cfg", "")
		carryOut(t, f)
	}
	s.replace(t, "lbsync.yaml", "prefix: /services/web\n", "prefix: /services/web\n"+v.keys)
	return places.Replace("registry set /services/web/a @a\nregistry set /services/web/b @b"), command
}
