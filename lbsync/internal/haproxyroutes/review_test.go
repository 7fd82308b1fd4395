package haproxyroutes_test

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

const (
	routesMap = "/routes.map"
	ifAdmin   = " if { hdr(host) -i admin.test }"
)

// A site is a frontend with the route rules and the operator's own, and one route.
type site struct {
	// before and after surround the lookups, and more has further sections.
	before, after, more string
	// bare leaves out the lines that show the plain host name to the rules before the lookups.
	bare bool
	// The defaults are :80, admin.test and green.
	bind, route, target string
}

func (s site) text() string {
	own := []string{s.before}
	if !s.bare {
		own = append(haproxyrules.Open(routesMap), s.before, haproxyrules.Close)
	}
	lookups, choices := haproxy.RouteRules(routesMap)
	head := []string{"defaults", "mode http", "frontend www", "bind " + cmp.Or(s.bind, ":80")}
	return strings.Join(slices.Concat(head, own, lookups, []string{s.after}, choices, []string{"default_backend web", s.more}), "\n")
}

func (s site) config() *haproxyroutes.Config {
	return haproxyroutes.NewConfig(haproxyconf.Parse(&haproxyconf.File{Path: "haproxy.cfg", Text: s.text()}).Sections, routesMap)
}

func ruleFor(t *testing.T, name, target string) route.Rule {
	t.Helper()
	to, err := route.ParseTarget(target)
	if err != nil {
		t.Fatal(err)
	}
	return route.Rule{Name: route.Name(name), Target: to, To: to}
}

func (s site) review(t *testing.T) route.Fault {
	t.Helper()
	rule := ruleFor(t, cmp.Or(s.route, "admin.test"), cmp.Or(s.target, "green"))
	return s.config().Review(route.Table{rule})[rule.Name]
}

// expect checks that the review of each site has a reason; empty for none.
func expect(t *testing.T, want route.Reason, sites map[string]site) {
	t.Helper()
	for name, s := range sites {
		if fault := s.review(t); fault.Reason != want {
			t.Errorf("%s: got %q (%s), want %q", name, fault.Reason, fault.Detail, want)
		}
	}
}

// deny returns a rule that refuses outsiders if all tests hold.
func deny(tests ...string) string {
	return "http-request deny if { " + strings.Join(tests, " } { ") + " } !{ src 10.0.0.0/8 }\n"
}

func TestRulesThatTakeARoute(t *testing.T) {
	t.Parallel()
	const setHost, byVariable = "http-request set-var(txn.h) hdr(host)", "use_backend blue if { var(txn.h) -m str admin.test }"
	expect(t, route.Shadowed, map[string]site{
		"by name":               {after: "use_backend blue" + ifAdmin},
		"a named ACL":           {after: "acl a hdr(host) x.test\nacl a hdr_beg(host) admin.\nuse_backend blue if a"},
		"all other names":       {after: "use_backend blue unless { hdr(host) shop.test }"},
		"beside port 80":        {after: "use_backend blue" + ifAdmin + "\nuse_backend web if { hdr(host) admin.test:80 } METH_POST"},
		"a computed backend":    {after: "use_backend %[req.hdr(host),field(1,.)]"},
		"a variable":            {before: setHost, after: byVariable},
		"a whole wildcard":      {route: "*.test", after: "use_backend blue if { hdr_end(host) .test }"},
		"a whole path":          {route: "admin.test/api", after: "use_backend blue if { path /api } || { path_beg /api/ }"},
		"one side of two":       {target: "blue=50 green=50", after: "use_backend blue"},
		"an early allow":        {before: "http-request allow" + ifAdmin},
		"a later phase":         {after: "http-request allow if METH_POST\nuse_backend blue"},
		"a denial of all":       {before: "http-request deny"},
		"a redirect of all":     {before: "http-request redirect prefix https://new.test"},
		"an unlisted name":      {before: "http-request deny unless { hdr(host) shop.test }"},
		"a challenge":           {route: "admin.test/.well-known/acme-challenge", before: "http-request deny" + ifAdmin},
		"answered only by HTTP": {before: "http-request deny" + ifAdmin + " !{ ssl_fc }", bind: ":80\nbind :443 ssl", after: "use_backend blue"},
	})
	expect(t, route.Answered, map[string]site{
		"a late redirect": {more: "redirect prefix https://new.test" + ifAdmin},
		"to the one name": {before: "http-request redirect prefix https://new.test unless { hdr(host) new.test }"},
		"deny":            {before: "http-request deny" + ifAdmin},
		"auth":            {before: "http-request auth" + ifAdmin},
		"return":          {before: "http-request return status 204" + ifAdmin},
		"a path":          {route: "admin.test/old", before: "http-request redirect location /new if { path_beg /old }"},
	})
	expect(t, route.UnsafeRule, map[string]site{"reject": {before: "tcp-request content reject" + ifAdmin}})
	expect(t, "", map[string]site{
		"no rules":               {},
		"to the target":          {after: "use_backend green" + ifAdmin},
		"to the only side":       {target: "blue=0 green=100", after: "use_backend green"},
		"below the route rules":  {more: "use_backend blue"},
		"some paths":             {after: "use_backend blue" + ifAdmin + " { path_beg /api }"},
		"some visitors":          {after: "use_backend blue" + ifAdmin + " { req.cook(beta) -m found }"},
		"some names":             {route: "*.test", after: "use_backend blue" + ifAdmin},
		"only below the path":    {route: "admin.test/api", after: "use_backend blue if { path_beg /api/ }"},
		"a conditional rule":     {after: ".if 0\nuse_backend blue\n.endif"},
		"a conditional ACL":      {after: ".if 0\nacl a hdr(host) admin.test\n.endif\nuse_backend blue if a"},
		"a conditional variable": {before: setHost + " if METH_POST", after: byVariable},
		"a rewritten name":       {before: "http-request set-header Host x.test if METH_POST", after: "use_backend blue" + ifAdmin},
		"a rewritten path":       {route: "admin.test/api", after: "http-request set-path /\nuse_backend blue if { path_beg /api }"},
		"a late allow":           {after: "http-request allow"},
		"deny after allow":       {after: "http-request allow if { src 10.0.0.1 }\nhttp-request deny"},
		"allowed with a port":    {before: "http-request deny unless { hdr(host) admin.test:8443 b.test }", bare: true},
	})
}

func TestSpellingsThatPassAccessRules(t *testing.T) {
	t.Parallel()
	usual := deny("hdr(host) -i admin.test")
	exact := deny(haproxyrules.HostName + " -m str admin.test")
	safe := map[string]site{
		"path":             {before: deny("path_beg /admin"), route: "admin.test/admin"},
		"domain":           {before: deny("hdr_dom(host) -i admin.test")},
		"prefix":           {before: deny("hdr_beg(host) -i admin.")},
		"the route's name": {after: exact},
		"a second rule":    {after: usual + exact},
		"an unknown rule":  {after: usual + deny("lua.is_admin -m bool")},
		"another name":     {after: usual, route: "shop.test"},
		"another path":     {after: deny("hdr(host) admin.test", "path_beg /admin"), route: "admin.test/api"},
		"another backend":  {more: "backend blue\n" + usual},
	}
	unsafeIfBare := map[string]site{
		"usual":             {before: usual},
		"named":             {before: "acl a req.hdr(host),lower admin.test\nacl in src 10.0.0.0/8\nhttp-request auth if a !in"},
		"unless":            {before: "http-request deny unless LOCALHOST METH_POST || !{ hdr_end(host) -i admin.test }"},
		"allowed names":     {before: "http-request deny if !{ hdr(host) -i shop.test } !{ src 10.0.0.0/8 }"},
		"allow by name":     {after: "http-request allow if { hdr(host) shop.test }\nhttp-request deny unless { src 10.0.0.0/8 }"},
		"unless, for POSTs": {before: "http-request deny unless !METH_POST || !{ hdr(host) admin.test }"},
		"without a port":    {before: deny("req.hdr(host),field(1,:) -i admin.test")},
		"case-sensitive":    {before: deny("hdr_dom(host) admin.test")},
		"regex":             {before: deny(`hdr_reg(host) -i ^admin\.test(:[0-9]+)?$`)},
		"base":              {before: deny("base_beg admin.test/admin")},
		"wildcard":          {before: usual, route: "*.test"},
		"name and path":     {before: deny("hdr(host) admin.test", "path_beg /admin"), route: "admin.test/admin"},
		"name and suffix":   {before: deny("hdr(host) admin.test", "path_end .php")},
	}
	unsafe := map[string]site{
		"below the lookups": {after: "http-request allow if { src 10.0.0.0/8 }\nhttp-request deny" + ifAdmin},
		"variable":          {before: "http-request set-var(txn.h) req.hdr(host),lower\n" + deny("var(txn.h) -m str admin.test")},
		"url":               {before: deny("url_beg /admin")},
		"with a port":       {before: deny("hdr(host) -i admin.test:8443")},
		"in the backend":    {more: "backend green\n" + usual},
		"below a default":   {more: "defaults\ndefault_backend web\nbackend green\n" + usual},
		"in the main side":  {more: "backend green\n" + usual, target: "blue=10 green=90"},
		"by a backend":      {after: "use_backend no" + ifAdmin + " !{ src 10.0.0.0/8 }", more: "backend no\nhttp-request deny"},
	}
	expect(t, "", safe)
	expect(t, "", bare(safe))
	expect(t, "", unsafeIfBare)
	expect(t, route.UnsafeRule, bare(unsafeIfBare))
	expect(t, route.UnsafeRule, unsafe)
	expect(t, route.UnsafeRule, bare(unsafe))
}

func bare(sites map[string]site) map[string]site {
	copies := map[string]site{}
	for name, s := range sites {
		s.bare = true
		copies[name+", bare"] = s
	}
	return copies
}

func TestListenersForHTTPS(t *testing.T) {
	t.Parallel()
	certificate := filepath.Join(t.TempDir(), "site.pem")
	if err := os.WriteFile(certificate, tlstest.NewCA(t, "ca").Issue(t, tlstest.Cert{Name: "admin.test"}).Cert, 0o600); err != nil {
		t.Fatal(err)
	}
	const upgrade = "http-request redirect scheme https unless { ssl_fc }"
	https := "\nbind :443 ssl crt " + certificate + "\n"
	unrouted := "frontend secure" + https + "default_backend blue\n"
	expect(t, route.Shadowed, map[string]site{
		"a rule behind the redirect": {bind: ":80" + https, before: upgrade, after: "use_backend blue"},
		"an endless redirect":        {bind: ":80" + https, before: "http-request redirect scheme https"},
		"a rule for the SNI":         {bind: ":80" + https, after: "use_backend blue if { ssl_fc_sni admin.test }"},
		"redirected to no routes":    {route: "b.test", before: upgrade, more: unrouted},
		"with the certificate":       {more: unrouted},
		"with its directory":         {more: strings.Replace(unrouted, "/site.pem", "", 1)},
		"with a rule for the name":   {route: "b.test", more: unrouted + "use_backend blue if { hdr(host) b.test }"},
		"with its own servers":       {more: "listen secure" + https + "server a 10.0.0.1:80"},
	})
	expect(t, "", map[string]site{
		"redirected elsewhere":   {before: upgrade},
		"redirected by location": {before: "http-request redirect location https://admin.test/"},
		"redirected to routes":   {bind: ":80" + https, before: upgrade},
		"for other names":        {route: "b.test", more: unrouted},
		"at another port":        {more: "frontend admin\nbind :8443 ssl\nuse_backend blue unless { hdr(host) b.test }"},
		"to the target":          {before: upgrade, more: unrouted, target: "blue"},
		"through a cache":        {bind: "127.0.0.1:80", more: unrouted},
		"relayed":                {more: "listen relay" + https + "server back 127.0.0.1:80"},
		"disabled":               {more: unrouted + "disabled"},
		"not for HTTP":           {more: unrouted + "mode tcp"},
	})
}

func TestListenersThatHideClients(t *testing.T) {
	t.Parallel()
	const (
		split  = "blue=50 green=50"
		relay  = "listen relay\nbind :81\nserver back localhost:80"
		setSrc = "http-request set-src req.hdr_ip(x-real-ip)"
	)
	expect(t, route.SharesIgnored, map[string]site{
		"a socket":           {target: split, bind: ":80,/in.sock"},
		"an abstract socket": {target: split, bind: "abns@in"},
		"a late set-src":     {target: split, bind: "unix@in", after: setSrc},
		"behind a relay":     {target: split, bind: "ipv4@127.0.0.1:80", more: relay},
	})
	expect(t, "", map[string]site{
		"one service":         {bind: "abns@in"},
		"one share":           {target: "blue=0 green=100", bind: "abns@in"},
		"accept-proxy":        {target: split, bind: "abns@in accept-proxy"},
		"expect-proxy":        {target: split, bind: "abns@in", after: "tcp-request connection expect-proxy layer4"},
		"set-src":             {target: split, bind: "abns@in", before: setSrc},
		"the operator's hash": {target: split, bind: "abns@in", after: "http-request set-var(txn.rc_client) rand(100)"},
		"loopback":            {target: split, bind: "127.0.0.1:80"},
		"a file descriptor":   {target: split, bind: "fd@3"},
		"a transparent relay": {target: split, bind: "127.0.0.1:80", more: relay + " source 0.0.0.0 usesrc clientip"},
	})
}

func TestFindingsNameTheLine(t *testing.T) {
	t.Parallel()
	const unrouted = "frontend secure\nbind :443 ssl\n"
	for want, s := range map[string]site{
		"HERE; remove or narrow that rule": {after: "use_backend blue # HERE"},
		"HERE skips the lookup":            {before: "http-request allow # HERE"},
		"HERE takes its HTTPS requests":    {more: unrouted + "use_backend blue" + ifAdmin + " # HERE"},
		"the listener at HERE":             {bind: "abns@in # HERE", target: "blue=50 green=50"},
		`"Host: admin.test." passes HERE`:  {after: "http-request deny" + ifAdmin + " METH_POST # HERE"},
		"a whole URL passes HERE":          {after: "http-request deny if { url_beg /admin } # HERE"},
	} {
		above, _, _ := strings.Cut(s.text(), "HERE")
		place := "haproxy.cfg:" + strconv.Itoa(strings.Count(above, "\n")+1)
		want = strings.Replace(want, "HERE", place, 1)
		if got := s.review(t).Detail; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// One configuration reviews one table after the other. A bypass counts only for the route that gets its request.
func TestReviewFollowsTheTable(t *testing.T) {
	t.Parallel()
	c := site{after: deny("hdr(host) admin.test") + "use_backend blue if { hdr(host) shop.test }"}.config()
	wildcard := ruleFor(t, "*.test", "green")
	for i, step := range []struct {
		table route.Table
		want  []route.Name
	}{
		{route.Table{wildcard}, []route.Name{"*.test"}},
		{route.Table{wildcard, ruleFor(t, "admin.test", "green")}, []route.Name{"admin.test"}},
		{route.Table{ruleFor(t, "shop.test", "green")}, []route.Name{"shop.test"}},
		{route.Table{ruleFor(t, "shop.test", "blue")}, nil},
	} {
		if got := slices.Sorted(maps.Keys(c.Review(step.table))); !slices.Equal(got, step.want) {
			t.Errorf("step %d: findings for %v, want %v", i, got, step.want)
		}
	}
}

func TestHasRetry(t *testing.T) {
	t.Parallel()
	c := site{more: "backend without\nbackend with\n" + haproxyrules.Retry}.config()
	for backend, want := range map[string]bool{"with": true, "without": false, "missing": false} {
		if got := c.HasRetry(backend); got != want {
			t.Errorf("backend %s: got %t", backend, got)
		}
	}
}
