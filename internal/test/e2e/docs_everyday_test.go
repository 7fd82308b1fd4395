//go:build linux

package e2e

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

const (
	shopURL = "https://shop.example.com/cart"
	// uploadLimit is the size that the page's rules allow.
	uploadLimit = 10 << 20
)

// openEverydayTasks returns the blocks of tasks.md for the load balancer's rules, or else those for the deploy.
func openEverydayTasks(t *testing.T, forRules bool) *document {
	t.Helper()
	d := openDocument(t, "docs/tasks.md")
	deploy := slices.IndexFunc(d.blocks, func(b docBlock) bool { return b.lang == "yaml" })
	if forRules {
		d.blocks = d.blocks[:deploy]
	} else {
		d.blocks = d.blocks[deploy:]
	}
	return d
}

// An everydaySite has HTTPS, one load balancer behind a CDN, and a host each for web and staging.
type everydaySite struct {
	*site
	tlsVisitor
	tasks        *document
	lb           *testsite.Balancer
	isNginx      bool
	web, staging *host
	// uploads counts the bodies that have reached web whole.
	uploads atomic.Int64
}

// The rules of tasks.md accumulate, so each also works beside the earlier ones.
func TestEverydayTasks(t *testing.T) {
	t.Parallel()
	for _, options := range []testsite.BalancerOptions{withHAProxy, withFreshNginx} {
		t.Run(options.Name, func(t *testing.T) {
			runsLight(t)
			e := startEverydaySite(t, options)
			steps := []func(*testing.T){
				e.redirectsWWW, e.showsMaintenance, e.logsHost, e.blocksAddress, e.sendsHSTS, e.protectsStaging, e.limitsUploads,
			}
			for _, step := range steps {
				step(t)
			}
			e.run(t, "https renew www.example.com --wait 1m")
			e.run(t, "https renew staging.example.com --wait 1m")
			e.run(t, "drain web/vm4 --wait 30s")
			e.wantAnswer(t, shopURL, nil, http.StatusServiceUnavailable)
			e.run(t, "undrain web/vm4 --wait 30s")
			e.wantAnswer(t, shopURL, nil, http.StatusOK)
			e.awaitExit(t, 0, "ok", "status")
		})
	}
}

func startEverydaySite(t *testing.T, o testsite.BalancerOptions) *everydaySite {
	t.Helper()
	testenv.Root(t)
	ca := startPebbleCA(t, "127.0.0.1", time.Hour)
	e := &everydaySite{
		site:       startSite(t, testsite.Options{Env: ca.env, Services: []string{"web", "staging"}}),
		tlsVisitor: tlsVisitor{ca.balancerBind(1), ca.roots},
		tasks:      openEverydayTasks(t, true),
		isNginx:    o.Nginx,
	}
	e.web = e.addNamed(t, "vm4", "web", "")
	e.staging = e.addNamed(t, "vm5", "staging", "")
	e.web.Handle(func(_ http.ResponseWriter, r *http.Request) {
		size, err := io.Copy(io.Discard, r.Body)
		if size > 0 && err == nil {
			e.uploads.Add(1)
		}
	}, nil)
	o.Bind = e.bind
	o.JoinFlags = []string{"--real-ip", "X-Forwarded-For=127.0.0.1"}
	o.HasAccessLog = true
	e.lb = e.addBalancer(t, o)
	e.run(t, "applied --healthy "+e.web.Key)
	e.run(t, "https enable ops@example.com --ca "+ca.url)
	e.run(t, "route set shop.example.com web --wait 1m")
	return e
}

// own returns the block for this load balancer.
func (e *everydaySite) own(haproxy, nginx docBlock) string {
	text := haproxy.text
	if e.isNginx {
		text = nginx.text
	}
	return strings.ReplaceAll(text, "/etc/", e.lb.Path("etc")+"/")
}

// takeRule returns this load balancer's one of the next two blocks.
func (e *everydaySite) takeRule(haproxy, nginx string) string {
	return e.own(e.tasks.take("haproxy", "    "+haproxy), e.tasks.take("nginx", "    "+nginx))
}

// addRule adds lines, and reloads.
func (e *everydaySite) addRule(t *testing.T, lines string) {
	t.Helper()
	must(t, e.lb.AddRule(lines))
	e.reload(t)
}

// reload returns when new connections get the edited file.
func (e *everydaySite) reload(t *testing.T) {
	t.Helper()
	if !e.isNginx {
		reloadBehindLbsync(t, e.lb)
		return
	}
	workers := func() []string {
		return strings.Fields(readFile(t, fmt.Sprintf("/proc/%d/task/%[1]d/children", e.lb.Proxy.PID())))
	}
	old := workers()
	e.lb.Proxy.Reload()
	lbtest.Eventually(t, time.Minute, "nginx has only new workers", func() bool {
		return !slices.ContainsFunc(workers(), func(pid string) bool { return slices.Contains(old, pid) })
	})
}

// shell runs commands that must succeed, and returns their output.
func (e *everydaySite) shell(t *testing.T, commands string) string {
	t.Helper()
	script := onNode(e.site) + `systemctl() { echo "systemctl $*"; }` + "\n" + commands
	code, out := outcome(exec.CommandContext(t.Context(), "sh", "-ec", script))
	if code != 0 {
		t.Fatalf("%s\nexits with %d:\n%s", commands, code, out)
	}
	if strings.Contains(out, "systemctl reload "+e.lb.Name+"\n") {
		e.reload(t)
	}
	return out
}

// An everydayAnswer is a response with its body.
type everydayAnswer struct {
	status int
	header http.Header
	body   string
}

// roundTrip follows no redirect.
func roundTrip(t *testing.T, transport http.RoundTripper, req *http.Request) everydayAnswer {
	t.Helper()
	resp, err := transport.RoundTrip(req)
	must(t, err)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // A refusal may end the connection.
	return everydayAnswer{resp.StatusCode, resp.Header, string(body)}
}

// wantAnswer sends a GET. It must reach a host exactly if the status is 200.
func (e *everydaySite) wantAnswer(t *testing.T, url string, header http.Header, want int) everydayAnswer {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	must(t, err)
	if header != nil {
		req.Header = header
		req.Host = header.Get("Host")
	}
	visits := func() int64 { return e.web.Visits.Load() + e.staging.Visits.Load() }
	before := visits()
	got := roundTrip(t, e.client().Transport, req)
	reached := visits() > before
	if got.status != want || reached != (want == http.StatusOK) {
		t.Errorf("%s with %v gets %d, want %d; a host has got it: %t", url, header, got.status, want, reached)
	}
	return got
}

func (e *everydaySite) redirectsWWW(t *testing.T) {
	t.Helper()
	e.shell(t, e.tasks.sh("registry route set example.com").text)
	e.addRule(t, e.takeRule("http-request redirect", "if ($host = www"))
	for _, name := range []string{"www.example.com", "WWW.example.com.:443"} {
		got := e.wantAnswer(t, "https://www.example.com/a%20b?c=d", http.Header{"Host": {name}}, http.StatusMovedPermanently)
		if target := got.header.Get("Location"); target != "https://example.com/a%20b?c=d" {
			t.Errorf("%s leads to %s", name, target)
		}
	}
	e.wantAnswer(t, "https://example.com/", nil, http.StatusOK)
	e.awaitExit(t, 0, "ok", "status")
}

func (e *everydaySite) showsMaintenance(t *testing.T) {
	t.Helper()
	haproxy := e.tasks.take("haproxy", "    acl maintenance")
	haproxySwitch := e.tasks.sh("echo shop.example.com")
	rule := e.own(haproxy, e.tasks.take("nginx", "    if (-f"))
	on, off, _ := strings.Cut(e.own(haproxySwitch, e.tasks.sh("touch")), "\n")
	must(t, e.lb.Write("etc/haproxy/maintenance.txt", ""))
	e.addRule(t, rule)
	e.wantAnswer(t, shopURL, nil, http.StatusOK)

	e.shell(t, on)
	for _, name := range []string{"shop.example.com", "Shop.example.com.:443"} {
		got := e.wantAnswer(t, shopURL+".png", http.Header{"Host": {name}}, http.StatusServiceUnavailable)
		if got.body != "<h1>Back soon</h1>" || got.header.Get("Content-Type") != "text/html" {
			t.Errorf("the page is %+v", got)
		}
	}
	if got := e.upload(t, 2, bytes.NewReader([]byte("a=b"))); got != http.StatusServiceUnavailable {
		t.Errorf("a POST gets %d", got)
	}
	e.wantAnswer(t, "https://example.com/", nil, http.StatusOK)
	e.run(t, "https renew shop.example.com --wait 1m")
	e.run(t, "drain web/vm4 --wait 30s")
	e.run(t, "undrain web/vm4 --wait 30s")
	e.wantAnswer(t, shopURL, nil, http.StatusServiceUnavailable)
	e.awaitExit(t, 0, "ok", "status")
	e.web.set(t, testsite.Dead)
	e.awaitExit(t, 8, "outage", "status")
	if got := e.wantAnswer(t, shopURL, nil, http.StatusServiceUnavailable); !strings.Contains(got.body, "Back soon") {
		t.Errorf("without hosts, the page is %q", got.body)
	}
	e.web.set(t, testsite.Healthy)
	e.run(t, "applied web/vm4 --healthy")

	e.shell(t, off)
	e.wantAnswer(t, shopURL, nil, http.StatusOK)
}

// varyingInLog matches the times and counts of a line, once it is quoted as a regular expression.
var varyingInLog = regexp.MustCompile(`Jan|\b[0-9]+\b`)

func (e *everydaySite) logsHost(t *testing.T) {
	t.Helper()
	sample := e.own(e.tasks.take("text", "203.0.113.9:"), e.tasks.take("text", "203.0.113.9 -"))
	e.wantAnswer(t, shopURL, http.Header{"X-Forwarded-For": {"203.0.113.9"}, "User-Agent": {"curl/7.88.1"}}, http.StatusOK)
	_, port, _ := strings.Cut(e.web.Addr(), ":")
	here := strings.NewReplacer("10.0.0.4", "127.0.0.1", "8080", port)
	form := regexp.MustCompile("(?m)^" + varyingInLog.ReplaceAllLiteralString(regexp.QuoteMeta(here.Replace(sample)), `\w+`))
	commands := here.Replace(e.tasks.sh("registry why").text)
	logged := regexp.MustCompile(`(?m)^203\.0\.113\.9.*\n`)
	var line string
	lbtest.Eventually(t, time.Minute, "the log has the visitor", func() bool {
		line = logged.FindString(readFile(t, e.lb.AccessLog))
		return line != ""
	})
	isNamed := false
	for command := range strings.Lines(commands) {
		isNamed = isNamed || slices.Contains(strings.Fields(line), strings.Fields(command)[2])
		if got := e.shell(t, command); !strings.Contains(got, "registered as "+e.web.Addr()) {
			t.Errorf("%s prints:\n%s", command, got)
		}
	}
	if !regexp.MustCompile(`(?m)<NOSRV> .* 301 | 301 .* www.example.com -$`).MatchString(readFile(t, e.lb.AccessLog)) {
		t.Error("the log has no redirect without a host")
	}
	if !isNamed || !form.MatchString(line) {
		t.Errorf("the log has:\n%sthe page has:\n%s", line, sample)
	}
}

func (e *everydaySite) blocksAddress(t *testing.T) {
	t.Helper()
	e.addRule(t, e.takeRule("http-request deny if { src", "deny"))
	for address, want := range map[string]int{
		"192.0.2.7": http.StatusForbidden, "198.51.100.200": http.StatusForbidden, "192.0.2.8": http.StatusOK,
	} {
		e.wantAnswer(t, shopURL, http.Header{"X-Forwarded-For": {address}}, want)
	}
}

func (e *everydaySite) sendsHSTS(t *testing.T) {
	t.Helper()
	e.addRule(t, e.takeRule("http-after-response", "add_header"))
	for _, got := range []everydayAnswer{
		e.wantAnswer(t, shopURL, nil, http.StatusOK),
		e.wantAnswer(t, "https://www.example.com/", nil, http.StatusMovedPermanently),
		e.wantAnswer(t, shopURL, http.Header{"X-Forwarded-For": {"192.0.2.7"}}, http.StatusForbidden),
	} {
		if !slices.Equal(got.header.Values("Strict-Transport-Security"), []string{"max-age=31536000"}) {
			t.Errorf("a response with %d has %v", got.status, got.header)
		}
	}
}

func (e *everydaySite) protectsStaging(t *testing.T) {
	t.Helper()
	haproxy := e.tasks.take("haproxy", "    http-request auth")
	users := e.tasks.take("haproxy", "userlist")
	rule := e.own(haproxy, e.tasks.take("nginx", "    auth_basic"))
	end := e.own(users, e.tasks.take("nginx", "map"))
	hash := strings.TrimSpace(e.shell(t, lbtest.Program(t, "openssl")+" passwd -6 example"))
	must(t, e.lb.Write("etc/nginx/staff.htpasswd", "anna:"+hash+"\n"))
	must(t, e.lb.Write(e.lb.Frontend, readFile(t, e.lb.Frontend)+strings.Replace(end, "$6$...", hash, 1)))
	e.addRule(t, rule)
	e.shell(t, e.tasks.sh("registry route set staging.example.com").text)

	const url = "https://staging.example.com/"
	login := func(password string) http.Header {
		return http.Header{"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte("anna:"+password))}}
	}
	e.wantAnswer(t, "http://staging.example.com/", nil, http.StatusPermanentRedirect)
	e.wantAnswer(t, url, nil, http.StatusUnauthorized)
	e.wantAnswer(t, url, http.Header{"Host": {"Staging.example.com.:443"}}, http.StatusUnauthorized)
	e.wantAnswer(t, url+".well-known/acme-challenge/a/b", nil, http.StatusUnauthorized)
	e.wantAnswer(t, url, login("wrong"), http.StatusUnauthorized)
	if got := e.wantAnswer(t, url, login("example"), http.StatusOK); got.body != e.staging.Name {
		t.Errorf("staging is %q", got.body)
	}
	e.wantAnswer(t, shopURL, nil, http.StatusOK)
}

// upload returns the status of a POST by HTTP/1 or HTTP/2. The body must reach the host whole exactly if that is 200.
// Only a [bytes.Reader] has a declared size.
func (e *everydaySite) upload(t *testing.T, version int, body io.Reader) int {
	t.Helper()
	transport, _ := e.client().Transport.(*http.Transport)
	transport.TLSClientConfig = &tls.Config{RootCAs: e.roots}
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP1(version == 1)
	transport.Protocols.SetHTTP2(version == 2)
	transport.ExpectContinueTimeout = time.Minute
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, shopURL, body)
	must(t, err)
	if version == 1 { // As curl does. A write could otherwise fail before the refusal is read.
		req.Header.Set("Expect", "100-continue")
	}
	before := e.uploads.Load()
	status := roundTrip(t, transport, req).status
	if arrived := e.uploads.Load() > before; arrived != (status == http.StatusOK) {
		t.Errorf("an upload gets %d; the host has all of it: %t", status, arrived)
	}
	return status
}

func (e *everydaySite) limitsUploads(t *testing.T) {
	t.Helper()
	declared := func(size int) io.Reader { return bytes.NewReader(make([]byte, size)) }
	if got := e.upload(t, 2, declared(uploadLimit+1)); got != http.StatusOK {
		t.Errorf("without a limit, an upload gets %d", got)
	}
	rule := e.takeRule("http-request deny deny_status 413", "client_max_body_size")
	undeclared := http.StatusOK
	if e.isNginx {
		undeclared = http.StatusRequestEntityTooLarge
		must(t, e.lb.Edit(e.lb.Frontend, "client_max_body_size 0;", rule))
		e.reload(t)
	} else {
		e.addRule(t, rule)
	}
	for _, version := range []int{1, 2} {
		got := []int{
			e.upload(t, version, declared(uploadLimit)),
			e.upload(t, version, declared(uploadLimit+1)),
			e.upload(t, version, io.MultiReader(declared(uploadLimit))),
			e.upload(t, version, io.MultiReader(declared(uploadLimit+1))),
		}
		if want := []int{http.StatusOK, http.StatusRequestEntityTooLarge, http.StatusOK, undeclared}; !slices.Equal(got, want) {
			t.Errorf("uploads by HTTP/%d get %v, want %v", version, got, want)
		}
	}
}
