package page_test

import (
	"bytes"
	"compress/gzip"
	"context"
	_ "embed"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"rollcall/internal/base/text"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// These tests look at the page of a real node with Chromium, as a person does.

// remoteName is a name of this machine that the browser takes for one of another.
const remoteName = "registry.test"

// toFirstHost are the keys that open the first host of a page without problems.
const toFirstHost = kb.Tab + kb.Tab + kb.Tab + kb.Tab + kb.Enter

// chromium is started by the first test that needs it. Each test has tabs of its own in it.
var chromium = sync.OnceValues(func() (context.Context, error) {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.WindowSize(1280, 900),
		chromedp.Flag("disable-gpu", true), chromedp.Flag("disable-software-rasterizer", true), // An emulated GPU only costs CPU time.
		chromedp.Flag("host-resolver-rules", "MAP "+remoteName+" 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
		chromedp.Flag("js-flags", "--expose-gc"), chromedp.Flag("enable-precise-memory-info", true))
	if shell, err := exec.LookPath("chromium-headless-shell"); err == nil { // The same engine, without the cost of a browser's windows.
		options = append(options, chromedp.ExecPath(shell))
	}
	all, stop := chromedp.NewExecAllocator(context.Background(), options...)
	stopChromium = stop
	browser, _ := chromedp.NewContext(all) // It ends with the allocator.
	return browser, chromedp.Do(browser)
})

var stopChromium = func() {}

func TestMain(m *testing.M) {
	code := m.Run()
	stopChromium()
	os.Exit(code)
}

// A tab shows a page.
type tab struct {
	t   *testing.T
	ctx context.Context //nolint:containedctx // It is the tab.
}

// open opens a page. It is a fault if the browser has anything to complain about until the end of the test.
func open(t *testing.T, url string) *tab {
	t.Helper()
	testenv.Long(t)
	browser, err := chromium()
	if err != nil {
		t.Fatalf("%v (Debian's package chromium-headless-shell has the browser)", err)
	}
	ctx, closeTab := chromedp.NewContext(browser)
	messages := chromedp.Console(ctx)
	complaints := make(chan string)
	go func() {
		defer close(complaints)
		for m, err := range messages {
			if err != nil || t.Context().Err() != nil { // At the end of the test its node stops.
				return
			}
			if m.Type != chromedp.ConsoleLog && m.Type != chromedp.ConsoleInfo && !strings.HasSuffix(m.URL, "/favicon.ico") {
				complaints <- m.String() + " " + m.URL
			}
		}
	}()
	t.Cleanup(func() {
		closeTab()
		for complaint := range complaints {
			t.Errorf("the browser complains: %s", complaint)
		}
	})
	b := &tab{t, ctx}
	b.do(chromedp.Navigate(url))
	return b
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// eval returns the value of an expression in the page, also if that is a promise.
func eval[T any](b *tab, expression string) T {
	b.t.Helper()
	value, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%v in %.100s", err, expression)
	}
	return value
}

// wholeText fails while the browser parses the page: keys that are pressed then miss the fields that follow the text.
const wholeText = `if (document.readyState == "loading") throw "the page is still loading"; document.body.innerText`

// sees waits until the page has a text, or none that begins with "no ".
func (b *tab) sees(parts ...string) {
	b.t.Helper()
	begin := time.Now()
	for {
		text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](wholeText))
		if err != nil {
			text = err.Error() // The browser is between two pages.
		}
		text = strings.Join(strings.Fields(text), " ")
		missing := missingIn(text, parts)
		if took := time.Since(begin); err == nil && len(missing) == 0 {
			return
		} else if took > patience {
			b.t.Fatalf("after %v: %q does not hold for:\n%s", took, missing, text)
		}
		time.Sleep(50 * time.Millisecond) // Between two looks at the browser.
	}
}

// What happens to a host shows without a reload. Meanwhile the focus and the place stay.
func TestLive(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	register := func(name string, ttl time.Duration) {
		if _, err := c.Set(t.Context(), "/frontends/"+name, "10.0.1.1:8080", client.SetOptions{TTL: ttl}); err != nil {
			t.Fatal(err)
		}
	}
	register("fe1", 0)
	register("fe2", 0)
	b := open(t, n.URL())
	b.sees("live", "fe2 10.0.1.1:8080 up")
	eval[any](b, `document.querySelector(".tile a").focus();
		document.body.style.minHeight = "3000px"; document.body.style.overflowAnchor = "none"; scrollTo(0, 40)`)

	register("fe0", 0)
	b.sees("fe0 10.0.1.1:8080 up")
	nodetest.Set(t, c, drain.Key("/frontends/fe1"), drain.Mark{By: "anna"}.Value())
	b.sees("fe1 10.0.1.1:8080 drain by anna")
	nodetest.Set(t, c, "/_lbsync/frontends/lb1", report(t, "lb1", "/frontends", "fe2 10.0.1.1:8080 up 0 v", "fe3 10.0.1.1:8080 up 0 v"))
	register("fe3", time.Hour)
	b.sees("fe3 10.0.1.1:8080 up")
	register("fe3", time.Second)
	b.sees("fe3 10.0.1.1:8080 held") // It dies after a second.
	nodetest.Set(t, c, "/_lbsync/frontends/lb2", report(t, "lb2", "/frontends", "fe3 10.0.1.1:8080 up 0 v"))
	b.sees("lb2 does not serve /frontends/fe2: ")
	nodetest.Remove(t, c, "/frontends/fe0")
	b.sees("no fe0")
	nodetest.Set(t, c, "/api/a1", `{"addr":"10.0.1.4:80","zone":"b"}`) // It changes the order of the rows.
	b.sees("a1 10.0.1.4:80 zone b")

	if got := eval[string](b, `document.activeElement.textContent + " " + scrollY`); got != "fe1 40" {
		t.Errorf("focus and place are %s, want those of before", got)
	}
}

// A person drains a host with a reason, and ends that, by keyboard. The browser does not trust the origin of the page, as with a node on
// another machine and without TLS: then only the header Origin tells the node that the form is its own.
func TestDrainByKeyboard(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{Name: "n1", Advertise: []string{"http://" + remoteName}})
	c := nodetest.NewClient(t, n.URL())
	nodetest.Set(t, c, "/frontends/fe1", `{"addr":"10.0.1.1:8080","instance_id":"i-1"}`)
	_, port, _ := strings.Cut(strings.TrimPrefix(n.URL(), "http://"), ":")
	b := open(t, "http://"+remoteName+":"+port)
	b.do(chromedp.KeyEvent(toFirstHost))
	b.sees("/frontends/fe1 State up")
	b.do(chromedp.KeyEvent(kb.Tab + kb.Tab + "new disk" + kb.Enter))
	b.sees("State drain by somebody at 127.0.0.1 (new disk)")
	b.do(chromedp.KeyEvent(kb.Tab + kb.Tab + kb.Enter))
	b.sees("State up", "undrained (127.0.0.1)")

	all := open(t, n.URL())
	nodetest.Set(t, c, drain.Key("i-1"), drain.Mark{By: "anna"}.Value()) // the whole machine
	all.sees("drain by anna")
	b.do(chromedp.Reload())
	b.sees("State drain by anna")
	b.do(chromedp.KeyEvent(kb.Tab + kb.Tab + kb.Enter))
	b.sees("State up")

	nodetest.Remove(t, c, "/frontends/fe1")
	all.sees("no 10.0.1.1")
	b.do(chromedp.Reload())
	b.sees("State gone", "removed (127.0.0.1)", "drained by anna (127.0.0.1)")
}

// Whatever strangers write is text: in keys, values and names, in the page and in its events.
func TestHostile(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	const script = `<img src=x onerror=alert(1)>`
	nodetest.Set(t, c, "/frontends/fe1", "10.0.1.1:8080")
	nodetest.Set(t, c, "/frontends/"+script+"a", "10.0.1.1:8080")
	b := open(t, n.URL())
	b.sees("live", script+"a 10.0.1.1:8080 rejected")
	nodetest.Set(t, c, drain.Key("/frontends/fe1"), drain.Mark{By: "</small></td><script>alert(1)</script>\r\n\r\ndata: x"}.Value())
	nodetest.Set(t, c, "/_lbsync/frontends/lb1", report(t, `"><script>alert(1)</script>`, "/frontends", "fe1 10.0.1.1:8080 up 0 v"))
	b.sees(`by </small></td><script>alert(1)</script>\r\n\r\ndata: x`, `"><script>alert(1)</script>`)
	if got := eval[int](b, `document.querySelectorAll("main img, main script").length`); got > 0 {
		t.Errorf("%d elements are made of texts", got)
	}
}

// A command is copied whole, also without TLS. Details stay open while the problem's figures change.
func TestProblemInBrowser(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{Name: "n1", Advertise: []string{"http://" + remoteName}})
	c := nodetest.NewClient(t, n.URL())
	const key = `/web/a" or "registry rm 'x`
	nodetest.Set(t, c, key, "10.0.1.1:80")
	nodetest.Set(t, c, "/api/a1", `{"addr":"10.0.1.2:80","state":"down","check":"HTTP 500"}`)
	nodetest.Set(t, c, "/_lbsync/api/lb1", report(t, "lb1", "/api"))
	b := open(t, strings.Replace(n.URL(), "127.0.0.1", remoteName, 1))
	b.sees("live", "2 problems", "no registry drain")
	b.press("Details", "registry drain /api/a1")
	nodetest.Set(t, c, "/api/a1", `{"addr":"10.0.1.2:80","state":"down","check":"HTTP 503"}`)
	b.sees("HTTP 503", "registry drain /api/a1")

	eval[any](b, `[...document.querySelectorAll(".copy")].at(-1).focus()`)
	b.do(chromedp.KeyEvent(kb.Enter))
	b.sees("Copied")
	eval[any](b, `document.querySelector("input[type=search]").focus()`)
	paste := input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Commands: []string{"paste"}}
	if _, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, paste); err != nil {
		t.Fatal(err)
	}
	if got, want := eval[string](b, "document.activeElement.value"), "registry rm "+text.ShellWord(key); got != want {
		t.Errorf("copied %s, want %s", got, want)
	}
}

// axe is dist/axe.min.js of the npm package axe-core 4.14.2.
//
//go:embed testdata/axe.min.js.gz
var axe []byte

// Axe finds nothing that keeps people from using the page, light or dark, on a desk or in a hand.
func TestAccessible(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	showFleet(t, nodetest.NewClient(t, n.URL()))
	showRoutes(t, nodetest.NewClient(t, n.URL()))
	for _, service := range numbered("s", 12) { // With them, problems and services fold.
		nodetest.Set(t, nodetest.NewClient(t, n.URL()), "/"+service+"/bad name", "10.0.3.1:80")
	}
	b := open(t, n.URL())
	wide, narrow := "light", "dark"
	for _, path := range []string{"/", "/ui/host?key=/mail/mx1", "/ui/edit?key=/mail/mx1", "/ui/change?do=drain-machine&key=/mail/mx1"} {
		b.do(chromedp.Navigate(n.URL() + path))
		b.isAccessible(wide, narrow)
		wide, narrow = narrow, wide
	}
}

// isAccessible asks axe, with a color scheme for each width.
func (b *tab) isAccessible(wide, narrow string) {
	t := b.t
	t.Helper()
	unzipped, err := gzip.NewReader(bytes.NewReader(axe))
	if err != nil {
		t.Fatal(err)
	}
	source, err := io.ReadAll(unzipped)
	if err != nil {
		t.Fatal(err)
	}
	eval[any](b, string(source)+"; null")
	for width, scheme := range map[int64]string{1280: wide, 360: narrow} {
		b.do(chromedp.EmulateViewport(width, 800), colorScheme(scheme))
		for _, violation := range eval[[]string](b, `axe.run().then(r => r.violations.map(v => v.help + ": " + v.nodes.map(n => n.html).join(" ")))`) {
			t.Errorf("%s, %d wide: %s", scheme, width, violation)
		}
		if got := eval[int](b, "document.documentElement.scrollWidth"); got > int(width) {
			t.Errorf("%d wide, the page needs %d", width, got)
		}
	}
}

// colorScheme has the browser show pages light or dark, without a transition.
func colorScheme(value string) chromedp.Action[chromedp.Void] {
	return func(ctx context.Context, t *chromedp.Target) (chromedp.Void, error) {
		features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: value}, {Name: "prefers-reduced-motion", Value: "reduce"}}
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features})
		return chromedp.Void{}, err
	}
}

// showFleet registers hosts in several states, and what three load balancers report of them.
func showFleet(t *testing.T, c *client.Client) {
	t.Helper()
	var served []string
	for i := range 8 {
		key, addr := fmt.Sprintf("fe%d", i+1), fmt.Sprintf("10.0.%d.%d", 1+i%2, 11+i/2)
		if i != 4 && i != 6 {
			served = append(served, key+" "+addr+":8080 up 0 v")
		}
		if i == 6 {
			continue
		}
		value := fmt.Sprintf(`{"addr":"%s","port":8080,"zone":"%c"}`, addr, 'a'+i%2)
		if _, err := c.Set(t.Context(), "/frontends/"+key, value, client.SetOptions{TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	served = append(served, "fe7 10.0.1.14:8080 up 0 v")
	if _, err := drain.Set(t.Context(), c, "/frontends/fe5", drain.Mark{By: "anna@admin1", Reason: "new disk"}, 0); err != nil {
		t.Fatal(err)
	}
	mail := []string{"mx1 10.0.1.21:25 up 0 v", "mx2 10.0.2.21:25 up 0 v"}
	counted := func(hosts []string, each int64) traffic.Service {
		s := traffic.Service{Verdict: traffic.Answering, Seconds: 60, Hosts: map[netip.AddrPort]traffic.Host{}}
		for i, h := range hosts {
			counts := traffic.Counts{Requests: each + int64(i%3*20)}
			s.Counts, s.Hosts[lbtest.HostReport(t, h).Addr] = s.Plus(counts), traffic.Host{Counts: counts}
		}
		return s
	}
	for _, name := range []string{"lb1", "lb2", "lb3"} {
		nodetest.Set(t, c, "/_lbsync/frontends/"+name, report(t, name, "/frontends", served...))
		nodetest.Set(t, c, "/_lbsync/mail/"+name, strings.Replace(report(t, name, "/mail", mail...), `"service":"x"`, `"service":"mail"`, 1))
		summary := traffic.Summary{Name: name, Config: "/etc/haproxy.cfg", Services: map[string]traffic.Service{"x": counted(served, 900), "mail": counted(mail, 40)}}
		nodetest.Set(t, c, summary.Key("/_lbsync"), summary.Text())
	}
	nodetest.Set(t, c, "/mail/mx1", "10.0.1.21:25")
	nodetest.Set(t, c, "/mail/mx2", "10.0.2.21:25")
}

// picture returns the whole page in WebP.
func (b *tab) picture() []byte {
	b.t.Helper()
	beyond, quality := true, int64(80)
	r, err := chromedp.Call(b.ctx, page.CaptureScreenshot, page.CaptureScreenshotParams{
		Format: page.CaptureScreenshotFormatWebp, Quality: &quality, CaptureBeyondViewport: &beyond,
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return r.Data
}
