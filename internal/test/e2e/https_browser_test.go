//go:build linux

package e2e

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"golang.org/x/net/websocket"

	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/test/latency"
	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

const (
	browsedName = "shop.example.com"
	// The relay carries 512 KiB in a round trip, so the upload takes 16 of them. They are long, so that a busy machine adds little.
	browserRoundTrip = 200 * time.Millisecond
	browserUpload    = 8 << 20
)

// browsedPage has a function for each thing that a visitor does.
const browsedPage = `<!doctype html><link rel="icon" href="data:,">
<form method="post"><input type="hidden" name="x"></form>
<script>
const text = (path, options) => fetch(path, options).then(response => response.text());
const upload = size => text("/upload", {method: "POST", body: new Blob([new Uint8Array(size)])});
const protocol = () => performance.getEntriesByType("navigation")[0].nextHopProtocol;
const offer = () => fetch("/apache").then(response => response.status + " " + response.headers.get("Upgrade"));
const firstMessage = source => new Promise(resolve => {
	source.onmessage = message => { resolve(message.data); source.close(); };
	source.onerror = () => resolve("failed");
});
const events = () => firstMessage(new EventSource("/events"));
const chat = () => {
	const socket = new WebSocket(location.origin.replace("http", "ws") + "/socket");
	socket.onopen = () => socket.send("hello");
	return firstMessage(socket);
};
const cookies = (count, size) => {
	const setAll = age => { for (let i = 0; i < count; i++) document.cookie = "c" + i + "=" + "x".repeat(size) + "; max-age=" + age; };
	setAll(600);
	return text("/cookies").finally(() => setAll(0));
};
// Another port needs a new connection. An idle one may lead to the worker from before a reload, which does not redirect.
const submit = size => {
	document.forms[0].action = location.origin + ":8080/upload";
	document.forms[0].x.value = "x".repeat(size - "x=".length);
	document.forms[0].submit();
};
</script>`

// startBrowsedHost starts the host "one", which serves [browsedPage]. It counts the uploads to /stall, and reads none of them.
func startBrowsedHost(t *testing.T, stalled *atomic.Int64) *host {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, browsedPage) })
	mux.HandleFunc("POST /upload", func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body) // The size shows a failure.
		fmt.Fprint(w, size)
	})
	mux.HandleFunc("/stall", func(http.ResponseWriter, *http.Request) {
		stalled.Add(1)
		<-t.Context().Done()
	})
	mux.HandleFunc("/apache", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Upgrade", "h2,h2c")
		w.Header().Set("Connection", "Upgrade, Keep-Alive")
		w.Header().Set("Keep-Alive", "timeout=5, max=100")
	})
	mux.HandleFunc("/cookies", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, len(r.Cookies()), " in ", len(r.Header["Cookie"]))
	})
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("X-Accel-Buffering", "no")
		_, _ = io.WriteString(w, "data: news\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	mux.Handle("/socket", websocket.Server{Handler: func(ws *websocket.Conn) { _, _ = io.Copy(ws, ws) }})
	h := startHost(t, testsite.AppOptions{Name: "one"})
	h.Handle(mux.ServeHTTP, nil)
	return h
}

// browsedLocation has the usual lines for WebSockets and for large uploads, which nginx must not buffer.
const browsedLocation = `location / {
            client_max_body_size 0;
            proxy_request_buffering off;
            proxy_http_version 1.1;
            proxy_set_header Upgrade $http_upgrade;
            proxy_set_header Connection $http_connection;
            proxy_hide_header X-Powered-By;`

// A browsedSite has one load balancer, which serves plain HTTP at first.
type browsedSite struct {
	*securedSite
	balancer *testsite.Balancer
	isNginx  bool
	pair     httpstest.Pair
	stalled  atomic.Int64
}

func startBrowsedSite(t *testing.T, program string) *browsedSite {
	t.Helper()
	testenv.Root(t)
	lbtest.Program(t, program)
	ca := startPebbleCA(t, "127.0.0.1", time.Hour)
	s := &browsedSite{securedSite: &securedSite{site: startSite(t, testsite.Options{Env: ca.env}), ca: ca}, isNginx: program == "nginx"}
	s.pair = issueForMonth(s.ownCA(), browsedName)
	s.list(t, startBrowsedHost(t, &s.stalled))
	b := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb", Nginx: s.isNginx, Bind: ca.balancerBind(1)})
	if s.isNginx {
		must(t, os.Chmod(filepath.Dir(b.Path("")), 0o755)) // nginx's workers pass through it.
		must(t, b.Edit(b.Frontend, "location / {", browsedLocation))
	}
	must(t, b.Start(t.Context()))
	s.balancer = b
	s.run(t, "applied /services/web/one")
	s.run(t, "route set "+browsedName+" web --wait 1m")
	return s
}

// secure turns HTTPS on as an operator does, and returns when plain HTTP is redirected.
func (s *browsedSite) secure(t *testing.T) {
	t.Helper()
	s.upload(t, s.pair, "")
	if s.isNginx {
		var lines []string
		pollSlowly(t, time.Minute, "the lines are printed", func() bool {
			lines = printedLines(t, s.site)
			return len(lines) > 0
		})
		text, err := os.ReadFile(s.balancer.Frontend)
		must(t, err, s.balancer.Write(s.balancer.Frontend, testsite.FollowNginxAdvice(string(text), lines)))
		s.balancer.Proxy.Reload()
		pollSlowly(t, time.Minute, "lbsync has read the lines", func() bool { return len(printedLines(t, s.site)) == 0 })
	}
	s.upload(t, s.pair, "--wait 1m")
}

// printedLines returns the lines that "registry https ls" has for the load balancers.
func printedLines(t *testing.T, s *site) (lines []string) {
	t.Helper()
	out, err := s.Run(t.Context(), "https", "ls", "-o", "json")
	must(t, err)
	var list struct{ Balancers []struct{ Lines []string } }
	must(t, json.Unmarshal([]byte(out), &list))
	for _, one := range list.Balancers {
		lines = append(lines, one.Lines...)
	}
	return lines
}

// A browser is a tab of Chromium that is far from a load balancer, and can reach nothing else.
type browser struct {
	t   *testing.T
	tab context.Context //nolint:containedctx // It is the tab.
}

func startBrowser(t *testing.T, ca *pebbleCA, trusted *x509.Certificate) browser {
	t.Helper()
	plain, err := latency.Relay(t.Context(), ca.balancerBind(1), browserRoundTrip)
	must(t, err)
	secure, err := latency.Relay(t.Context(), ca.balancerIP(1)+":443", browserRoundTrip)
	must(t, err)
	rules := fmt.Sprintf("MAP %[1]s:443 %[2]s, MAP %[1]s %[3]s, MAP * ~NOTFOUND", browsedName, secure, plain)
	key := sha256.Sum256(trusted.RawSubjectPublicKeyInfo)
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(lbtest.Program(t, "chromium-headless-shell")),
		chromedp.NoSandbox, // The test runs as root.
		chromedp.Flag("disable-gpu", true),
		chromedp.Flag("disable-software-rasterizer", true),
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", rules),
		chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(key[:])),
	)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	all, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	tab, _ := chromedp.NewContext(all) // It ends with the allocator.
	return browser{t, tab}
}

func (b browser) open(url string) {
	b.t.Helper()
	must(b.t, chromedp.Do(b.tab, chromedp.Navigate(url)))
}

// want evaluates an expression in the page, which may be a promise.
func (b browser) want(expression, want string) {
	b.t.Helper()
	got, err := chromedp.Run(b.tab, chromedp.Evaluate[string](expression, chromedp.EvalAwaitPromise))
	if err != nil || got != want {
		b.t.Errorf("%s: got %.200q, %v; want %q", expression, got, err, want)
	}
}

// useSite does all that the page offers, and returns how long the upload has taken.
func (b browser) useSite(scheme, protocol string) time.Duration {
	b.t.Helper()
	b.open(scheme + "://" + browsedName)
	b.want("protocol()", protocol)
	began := time.Now()
	b.want(fmt.Sprintf("upload(%d)", browserUpload), strconv.Itoa(browserUpload))
	took := time.Since(began)
	b.want("chat()", "hello")
	b.want("events()", "news")
	b.want("cookies(150, 30)", "150 in 1")
	b.want("cookies(2, 3900)", "2 in 1")
	return took
}

// submitForm sends the form of the open page, and returns the address and the text of the next one.
func (b browser) submitForm(size int) (page string) {
	b.t.Helper()
	b.want(fmt.Sprintf(`submit(%d); ""`, size), "")
	pollSlowly(b.t, time.Minute, "the form is answered", func() bool {
		const loaded = `document.readyState == "complete" && location.pathname != "/" ? location.href + " " + document.body.innerText : ""`
		page, _ = chromedp.Run(b.tab, chromedp.Evaluate[string](loaded)) // It fails between two pages.
		return page != ""
	})
	return strings.TrimSpace(page)
}

// All that a distant browser does by plain HTTP also works by HTTPS, and an upload takes at most 1.5 times as long.
func TestHTTPSInBrowser(t *testing.T) {
	runsLight(t)
	for _, program := range []string{"haproxy", "nginx"} {
		t.Run(program, func(t *testing.T) {
			// Chromium ends its requests when the machine gets an address, and other tests add some.
			if !lbtest.PrivateNetwork(t) {
				return
			}
			s := startBrowsedSite(t, program)
			b := startBrowser(t, s.ca, s.pair.Cert)
			plain := b.useSite("http", "http/1.1")

			s.secure(t)
			const formSize = 1 << 20
			if got, want := b.submitForm(formSize), fmt.Sprint("https://", browsedName, "/upload ", formSize); got != want {
				t.Errorf("a form that meets the redirect: got %q, want %q", got, want)
			}
			secure := b.useSite("https", "h2")
			b.want("offer()", "200 null") // Chromium tolerates the header, but Safari and curl refuse the response.
			t.Logf("the upload takes %v by plain HTTP, and %v by HTTPS", plain.Round(time.Millisecond), secure.Round(time.Millisecond))
			if secure > plain*3/2 {
				t.Error("HTTPS slows the upload")
			}
		})
	}
}
