package haproxyroutes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func (t truth) String() string { return [...]string{no: "no", maybe: "maybe", yes: "yes"}[t] }

// evaluate returns whether a condition holds for a request such as "a.test/x", in which * stands for anything.
func evaluate(condition, url string) truth {
	host, path, _ := strings.Cut(strings.ReplaceAll(url, "*", anything), "/")
	r := &request{name: host, hosts: []string{host}, path: "/" + path}
	return parseCondition(strings.Fields(condition), nil).holds(r)
}

func TestConditions(t *testing.T) {
	t.Parallel()
	for condition, want := range map[string]truth{
		"":                      yes,
		"if TRUE":               yes,
		"if !TRUE":              no,
		"if ! TRUE":             no,
		"if !!TRUE":             yes,
		"if !FALSE TRUE":        yes,
		"if TRUE FALSE":         no,
		"if FALSE TRUE || TRUE": yes,
		"if TRUE OR FALSE":      yes,
		"unless TRUE FALSE":     yes,
		"unless FALSE or TRUE":  no,
		"if METH_POST":          maybe,
		"if !METH_POST":         maybe,
		"if METH_POST TRUE":     maybe,
		"if METH_POST FALSE":    no,
		"if METH_POST || TRUE":  yes,
		"if { }":                maybe,
	} {
		if got := evaluate(condition, "a.test/"); got != want {
			t.Errorf("%q: got %s, want %s", condition, got, want)
		}
	}
}

func TestACLs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"names": "# internal\n\n a.test\n", "empty": "# filled later\n", "invalid": "(\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// Each ACL has the requests for which it holds, does not hold, and may hold.
	for acl, requests := range map[string]map[truth]string{
		"hdr(Host) a.test 'b.test'": {yes: "a.test b.test c.test,a.test", no: "A.test a.test:80 *.org", maybe: "*.test"},
		"hdr(host) -i -- A.test":    {yes: "a.TEST", no: "b.test"},
		"req.fhdr(host) a.test":     {yes: "a.test", no: "c.test,a.test"},
		"hdr(host) -m found":        {yes: "a.test"},
		"hdr_end(host) .test":       {yes: "a.test *.test", no: "a.test."},
		"hdr_dom(host) a.test":      {yes: "a.test www.a.test:80", no: "aa.test a.tests"},
		"hdr_reg(host) -i ^A":       {yes: "a.test", no: "b.test", maybe: "*.test"},
		"hdr_reg(host) [.]test$":    {yes: "*.test", no: "a.org"},
		"hdr_reg(host) ^[.]test":    {maybe: "*.test"},
		"path /api":                 {yes: "/api", no: "/api/ /web/*", maybe: "/*"},
		"path -m beg /api":          {yes: "/apix /api/*", no: "/web/* /x/api", maybe: "/*"},
		"path_sub pi":               {yes: "/apix", no: "/web", maybe: "/web/*"},
		"path_dir /api/":            {yes: "/api /x/api/*", no: "/apix /api.x"},
		"path_reg ^/api":            {yes: "/api/*", no: "/web"},
		"path_reg ^/$":              {yes: "/", maybe: "/*"},
		"base_beg a.test/api":       {yes: "a.test/api", no: "a.test:80/api"},
		"url_beg /api":              {yes: "a.test/api", no: "a.test/web"},
		"ssl_fc":                    {no: "a.test"},

		// Converters
		"hdr(host),lower,rtrim(.) a.test":    {yes: "A.test..", no: "a.test:80"},
		"hdr(host),host_only a.test":         {yes: "a.test:80", no: "a.test."},
		"hdr(host),regsub(:[0-9]+$,) a.test": {yes: "a.test:80", no: "a.test:x", maybe: "*.org"},
		"path,field(2,/) api":                {yes: "/api/x", no: "/x/api", maybe: "/"},
		"path,word(2,/) api":                 {yes: "/x/api", no: "/api/x"},

		// Files
		"hdr(host) -f DIR/names":       {yes: "a.test", no: "b.test"},
		"hdr(host) -f DIR/empty":       {maybe: "a.test"},
		"hdr(host) -f DIR/missing":     {maybe: "a.test"},
		"hdr_reg(host) -f DIR/invalid": {maybe: "a.test"},

		// What is not understood proves nothing.
		"src 10.0.0.1":                 {maybe: "a.test"},
		`hdr(host) "$NAME"`:            {maybe: "a.test"},
		"hdr(host) -u 1 a.test":        {maybe: "a.test"},
		"hdr(host) -m len 6":           {maybe: "a.test"},
		"hdr(host),upper a.test":       {maybe: "a.test"},
		"hdr(host),regsub(a,b) b.test": {maybe: "a.test"},
		"hdr_reg(host) ^(?!b)":         {maybe: "a.test"},
		"hdr(x-forwarded-host) a.test": {maybe: "a.test"},
	} {
		for want, urls := range requests {
			for url := range strings.FieldsSeq(urls) {
				if got := evaluate("if { "+strings.Replace(acl, "DIR", dir, 1)+" }", url); got != want {
					t.Errorf("%q for %s: got %s, want %s", acl, url, got, want)
				}
			}
		}
	}
}

func TestRequestActions(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]struct{ denies, rewrites bool }{
		"deny":                   {denies: true},
		"tarpit":                 {denies: true},
		"auth realm a":           {denies: true},
		"return status 400":      {denies: true},
		"return status 500":      {},
		"return string ok":       {},
		"redirect scheme https":  {},
		"set-header HOST a.test": {rewrites: true},
		"set-header X-Host a":    {},
		"replace-path /a /b":     {rewrites: true},
	} {
		words := strings.Fields("http-request " + rule)
		if Denies(words) != want.denies || Rewrites(words) != want.rewrites {
			t.Errorf("%q: denies: %t, rewrites: %t", rule, Denies(words), Rewrites(words))
		}
	}
}
