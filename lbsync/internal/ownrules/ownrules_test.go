package ownrules

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/internal/haproxycerts"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/nginxconf"
)

// A change is one of some rules, with the kind whose digest it changes, if any. After " | " follows the content of the file LIST.
type change struct {
	from, to string
	want     reports.RuleKind
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func checkChanges(t *testing.T, changes map[string]change, read func(path, text string) *reports.Rules) {
	t.Helper()
	for name, c := range changes {
		dir := t.TempDir()
		summarize := func(text string) *reports.Rules {
			text, list, _ := strings.Cut(text, " | ")
			write(t, filepath.Join(dir, "list"), list)
			return read(filepath.Join(dir, "main"), strings.ReplaceAll(text, "LIST", filepath.Join(dir, "list")))
		}
		from := summarize(c.from)
		to := summarize(c.to)
		differing := map[reports.RuleKind]bool{}
		for _, kind := range slices.Concat(slices.Collect(maps.Keys(from.Kinds)), slices.Collect(maps.Keys(to.Kinds))) {
			if from.Kinds[kind].Digest != to.Kinds[kind].Digest {
				differing[kind] = true
			}
		}
		if len(differing) != min(1, len(c.want)) || c.want != "" && !differing[c.want] {
			t.Errorf("%s: %v differ, want %q", name, differing, c.want)
		}
		if text, _ := json.Marshal(to); strings.Contains(string(text), "hunter") || strings.Contains(string(text), "a.test") {
			t.Errorf("%s: the summary has a rule's text: %s", name, text)
		}
	}
}

// secret returns the change of a password, which no digest may show.
func secret(text string) change {
	return change{from: text, to: strings.ReplaceAll(text, "hunter2", "hunter3")}
}

func TestHAProxy(t *testing.T) {
	const auth = "http-request auth if !{ http_auth(staff) }\nuserlist staff\nuser anna insecure-password hunter2"
	const office = "acl office src -f LIST\nhttp-request deny unless office | 10.0.0.1\n10.0.0.2"
	product := slices.Concat(haproxyrules.Open("/m"), haproxycerts.Lines("/etc/rollcall/https"), []string{
		haproxyrules.Close, "use_backend %[var(txn.rc_route),field(1,:)] if TRUE", "use_backend rollcall.unavailable if TRUE",
		"http-request del-header ^((x.)?(original.)?forwarded(.for)?|(.+[^a-z])?(client|real|connecting).ip)$ -m reg",
		"http-request return status 200 content-type text/plain lf-string %[path,field(-1,/)].abc if rc_challenge",
		"http-request redirect scheme https code 308 if !{ ssl_fc } { req.fhdr(host) -m str -f /etc/rollcall/https/names }",
		"backend rollcall.unavailable", haproxyrules.Retry,
	})
	checkChanges(t, map[string]change{
		"the product's lines": {"", strings.Join(product, "\n"), ""},
		"the machine":         {"", "bind [::]:8080 v6only\n# http-request deny\ntimeout client 1s\ndefault_backend shop", ""},
		"statistics":          {"", "listen stats\nbind :8404\nstats enable\nhttp-request deny unless LOCALHOST", ""},
		"a marked line":       {"", "http-request deny if { path /x } # this machine only", ""},
		"an ACL's name":       {"acl a path /x\nhttp-request deny if !a", "http-request  deny if !{ path /x }", ""},
		"a list's order":      {office, strings.Replace(office, "10.0.0.1\n10.0.0.2", "# Office\n10.0.0.2\n10.0.0.1", 1), ""},
		"a list":              {office, office + "\n10.0.0.3", reports.DenialRules},
		"a password":          {"", auth, reports.PasswordRules},
		"a user":              {auth, auth + "\nuser bob password x", reports.PasswordRules},
		"except challenges":   {"", "http-request auth unless rc_acme", reports.PasswordRules},
		"a redirect's name":   {"redirect prefix / if { hdr(host) b.test }", "redirect prefix / if { hdr(host) a.test }", reports.RedirectRules},
		"a response header":   {"http-response set-header A max-age=1", "http-response set-header A max-age=2", reports.ResponseHeaderRules},
		"a request header":    {"", "http-request set-header X-Site shop", reports.RequestHeaderRules},
		"a backend":           {"", "use_backend api if { path_beg /api/ }", reports.BackendRules},
		"a TCP port":          {"", "frontend db\nbind 10.0.0.1:5432", reports.PortRules},
		"a TCP address":       {"frontend db\nbind :5432", "frontend db\nbind 10.0.0.1:5432,[::]:5432", ""},
		"accept-proxy":        {"", "bind :81 accept-proxy", reports.AddressRules},
		"expect-proxy":        {"", "tcp-request connection expect-proxy layer4 if { src 10.0.0.0/8 }", reports.AddressRules},
		"set-src":             {"", "http-request set-src req.hdr_ip(x-forwarded-for,-1)", reports.AddressRules},
		"a header's case":     {"http-request set-src req.hdr_ip(x-real-ip,-1)", "http-request set-src req.hdr_ip(X-Real-IP,-1)", ""},
		"cut lines":           {"", "if\nhttp-request\nbind\nacl\nacl a\nhttp-request deny if a {", reports.DenialRules},
		"secret of a user":    secret(auth),
		"secret in a test":    secret("http-request deny unless { req.hdr(x-key) -m str hunter2 } { url_param(k) hunter2 } { url /?k=hunter2 }"),
		"secret in a list":    secret("http-request deny unless { req.cook(key) -f LIST } | hunter2"),
		"secret for hosts":    secret(`http-request set-header Authorization "Bearer hunter2"`),
		"secret in a cookie":  secret("http-response add-header Set-Cookie k=hunter2\nredirect location / set-cookie k=hunter2"),
		"secret of a sample":  secret("http-request deny unless { req.hdr(x),hmac(sha1,hunter2) -m found } { path,hmac(sha1,hunter2) -m found }"),
	}, func(path, text string) *reports.Rules {
		return OfHAProxy(haproxyconf.Parse(&haproxyconf.File{Path: path, Text: "frontend web\nmode http\nbind :80\n" + text}))
	})
}

func TestNginx(t *testing.T) {
	const auth = "auth_basic Staff; auth_basic_user_file LIST; | anna:{PLAIN}hunter2"
	const product = `listen [::]:80; proxy_buffering off; proxy_set_header Host $host; proxy_set_header X-Forwarded-For $remote_addr;
		proxy_set_header Client-IP ""; if ($rollcall_route = "") { set $rollcall_route web; }
		location / { if ($rollcall_route = 503) { return 503; } if ($rollcall_route) { rewrite ^ $uri break;
		proxy_pass http://$rollcall_route; } }
		include LIST; | # lbsync writes this file.
		return 308 https://$host;`
	checkChanges(t, map[string]change{
		"the product's lines": {"", product, ""},
		"the lines for HTTPS": {"", "proxy_hide_header Upgrade; add_header Upgrade $http_upgrade always;", ""},
		"a marked block":      {"", "location /x { # this machine only\ndeny all; }", ""},
		"a password":          {"", auth, reports.PasswordRules},
		"a user":              {auth, auth + "\nbob:x", reports.PasswordRules},
		"a location":          {"location /a { deny all; }", "location /b { deny all; }", reports.DenialRules},
		"an order":            {"allow 10.0.0.1; deny all;", "deny all; allow 10.0.0.1;", reports.DenialRules},
		"a route's denial":    {"", "if ($rollcall_route = staging) { return 403; }", reports.DenialRules},
		"a redirect's name":   {"if ($host = b.test) { return 301 /; }", "if ($host = a.test) { return 301 /; }", reports.RedirectRules},
		"an included header":  {"", "include LIST; | add_header A b;", reports.ResponseHeaderRules},
		"real_ip":             {"set_real_ip_from 10.0.0.1;", "set_real_ip_from 10.0.0.2;", reports.AddressRules},
		"a header's case":     {"real_ip_header x-real-ip;", "real_ip_header X-Real-IP;", ""},
		"proxy_protocol":      {"", "listen 81 proxy_protocol;", reports.AddressRules},
		"a TCP port":          {"", "} } stream { server { listen 5432;", reports.PortRules},
		"a map": {
			"auth_basic $realm; } map $host $realm { b.test Staff;", "auth_basic $realm; } map $host $realm { a.test Staff;", reports.PasswordRules,
		},
		"secret of a user":   secret(auth),
		"secret in a test":   secret(`if ($http_x_key != "hunter2") { return 403; } if ($request_uri !~ k=hunter2) { return 403; }`),
		"secret in a map":    secret("if ($bad) { return 403; } } map $cookie_key $bad { hunter2 0;"),
		"secret for hosts":   secret(`proxy_set_header Authorization "Bearer hunter2";`),
		"secret in a cookie": secret("add_header Set-Cookie k=hunter2;"),
	}, func(path, text string) *reports.Rules {
		write(t, path, "http { server { listen 80;\n"+text+"\n} }")
		return OfNginx(nginxconf.ReadSome(path, func(string) bool { return true }))
	})
}

// Each recipe of the manual has the same kinds of rules in both programs, or the status would call a mixed pair different.
func TestRecipesHaveTheSameKinds(t *testing.T) {
	page, err := os.ReadFile("../../../docs/tasks.md")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "main")
	compared := 0
	for recipe := range strings.SplitSeq(string(page), "\n## ") {
		_, haproxy, hasLines := strings.Cut(recipe, "```haproxy\n")
		if !hasLines {
			continue
		}
		compared++
		_, nginx, _ := strings.Cut(recipe, "```nginx\n")
		haproxy, _, _ = strings.Cut(haproxy, "```")
		nginx, _, _ = strings.Cut(nginx, "```")
		write(t, path, "http { server { listen 80;\n"+nginx+"} }")
		ofNginx := OfNginx(nginxconf.ReadSome(path, func(string) bool { return true }))
		ofHAProxy := OfHAProxy(haproxyconf.Parse(&haproxyconf.File{Path: path, Text: "frontend web\nmode http\n" + haproxy}))
		want := slices.Sorted(maps.Keys(ofNginx.Kinds))
		if got := slices.Sorted(maps.Keys(ofHAProxy.Kinds)); !slices.Equal(got, want) {
			t.Errorf("%sis %v, but\n%sis %v", haproxy, got, nginx, want)
		}
	}
	if compared < 6 {
		t.Errorf("only %d recipes found", compared)
	}
}
