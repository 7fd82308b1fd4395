package main

import (
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// runDemo starts a demo on free ports, with its files in a directory of its own, and returns what it prints at first.
func runDemo(t *testing.T, args ...string) (p process, text, balance string) {
	t.Helper()
	t.Setenv("TMPDIR", t.TempDir())
	balance = nodetest.FreeAddress(t)
	p = start(t, testEnv(append([]string{"demo", "--listen", "127.0.0.1:0", "--balance", balance}, args...)))
	var lines strings.Builder
	deadline := time.After(patience)
	for !strings.Contains(lines.String(), "Ctrl-C stops everything.") {
		select {
		case line, more := <-p.lines:
			if !more {
				t.Fatalf("the demo has ended:\n%s", lines.String())
			}
			lines.WriteString(line + "\n")
		case <-deadline:
			t.Fatalf("the demo is not up:\n%s", lines.String())
		}
	}
	p.want(t, "")
	return p, lines.String(), balance
}

// ends stops the demo and checks that it leaves nothing. The first URL is that of its node.
func ends(t *testing.T, p process, urls ...string) {
	t.Helper()
	if !listensHere(t, urls[0]) {
		t.Errorf("the demo does not listen at %s", urls[0])
	}
	p.stop()
	p.wantCode(t, 0)
	left, err := os.ReadDir(os.Getenv("TMPDIR"))
	if err != nil || len(left) > 0 {
		t.Errorf("left over: %v, %v", left, err)
	}
	for _, url := range urls {
		if listensHere(t, url) {
			t.Errorf("the demo still listens at %s", url)
		}
	}
}

// listensHere reports whether this process, which runs the demo, listens at a URL. Any other may get a port that the demo has released.
func listensHere(t *testing.T, url string) bool {
	t.Helper()
	files, err := os.ReadDir("/dev/fd")
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(file os.DirEntry) bool {
		fd, _ := strconv.Atoi(file.Name())
		name, _ := syscall.Getsockname(fd)
		addr, isIP := name.(*syscall.SockaddrInet4)
		listens, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_ACCEPTCONN)
		return isIP && listens != 0 && strings.HasSuffix(url, ":"+strconv.Itoa(addr.Port))
	})
}

// found is the first submatch of a pattern in the demo's text.
func found(t *testing.T, text, pattern string) string {
	t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no %s in:\n%s", pattern, text)
	}
	return m[1]
}

// fetch makes a request on a connection of its own. An error is given as text.
func fetch(t *testing.T, method, url string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

var greeting = regexp.MustCompile(`^Hello from (fe\d) at 127\.0\.0\.1:\d+\n$`)

// served asks the balancer a dozen times and tells who has answered, in the order of their names.
func served(t *testing.T, balance string) string {
	t.Helper()
	names := map[string]bool{}
	for range 12 {
		body := fetch(t, http.MethodGet, "http://"+balance)
		m := greeting.FindStringSubmatch(body)
		if m == nil {
			return body
		}
		names[m[1]] = true
	}
	var out []string
	for _, name := range []string{"fe1", "fe2", "fe3"} {
		if names[name] {
			out = append(out, name)
		}
	}
	return strings.Join(out, " ")
}

// followRouteHints runs each printed route command, and the curl command after it.
func followRouteHints(t *testing.T, text string) {
	t.Helper()
	lbtest.Program(t, "curl")
	hints := regexp.MustCompile(` (route set .*)\n(.*curl.*)`).FindAllStringSubmatch(text, -1)
	if len(hints) != 2 {
		t.Fatalf("no route and shift in:\n%s", text)
	}
	for i, hint := range hints {
		if got := runCommand(t.Context(), testEnv(strings.Fields(hint[1]))); got.code != 0 {
			t.Fatalf("%s: %+v", hint[1], got)
		}
		out, err := exec.CommandContext(t.Context(), "sh", "-c", hint[2]).Output()
		if isSplit := i == 1; err != nil || !strings.Contains(string(out), "Hello from canary1") || strings.Contains(string(out), "Hello from fe") != isSplit {
			t.Errorf("%s: %v: %s", hint[2], err, out)
		}
	}
}

// TestDemo does what the demo invites to: the balancer goes round the frontends; one that dies and one that leaves get
// no more requests; a stop leaves nothing behind.
func TestDemo(t *testing.T) {
	lbtest.Program(t, "haproxy")
	p, text, balance := runDemo(t)
	node := found(t, text, `registry node +(http://\S+)`)
	crash, leave := found(t, text, `(http://\S+)/crash`), found(t, text, `(http://\S+)/leave`)
	opening := fetch(t, http.MethodGet, node+"/ui")
	if !regexp.MustCompile(`(?s)Requests</dt> <dd>[\d.]+/s.*shop\.test.*90%.*<path class="requests".*10%`).MatchString(opening) {
		t.Errorf("the page opens without visitors or without a canary:\n%s", opening)
	}
	ask := func() string { return served(t, balance) }
	nodetest.Eventually(t, "fe1 fe2 fe3", ask)
	followRouteHints(t, text)
	for _, verb := range []string{"drain", "undrain"} {
		hint := strings.Replace(found(t, text, ` (`+verb+` \$host [^;\n]*)`), "$host", "fe3", 1)
		if got := runCommand(t.Context(), testEnv(strings.Fields(hint))); got.code != 0 {
			t.Errorf("%s: %+v", hint, got)
		}
	}
	for _, change := range []string{"shop.test to canary=50 frontends=50", "fe3 drained", "fe3 undrained"} {
		isShown := func() bool { return strings.Contains(fetch(t, http.MethodGet, node+"/ui"), change) }
		lbtest.Eventually(t, patience, "the page has "+change, isShown)
	}
	if got := runCommand(t.Context(), testEnv(strings.Fields(found(t, text, ` (lbsync status .*)`)))); got.code != 0 || !strings.Contains(got.stdout, "/frontends") {
		t.Errorf("lbsync status: %+v", got)
	}

	if got := fetch(t, http.MethodPost, leave+"/leave"); !strings.Contains(got, "fe2 is draining") {
		t.Errorf("leave: %s", got)
	}
	nodetest.Eventually(t, "fe1 fe3", ask)
	if got := fetch(t, http.MethodPost, crash+"/crash"); !strings.Contains(got, "fe1 has crashed") {
		t.Errorf("crash: %s", got)
	}
	nodetest.Eventually(t, "fe3", ask)

	c := nodetest.NewClient(t, node)
	gone := func() string {
		if _, err := c.Get(t.Context(), "/frontends/fe1", client.GetOptions{}); client.IsNotFound(err) {
			return "gone"
		}
		return "there"
	}
	nodetest.Eventually(t, "gone", gone)
	put(t, node, "/frontends/a%0ab value=%1b%5b2J")
	for _, event := range []string{`","state":"drain"}`, "[compareAndDelete] /frontends/fe2", "[expire] /frontends/fe1", `[set] /frontends/a\nb \x1b[2J`} {
		if line := <-p.lines; !strings.HasSuffix(line, event) {
			t.Errorf("line %q, want %q", line, event)
		}
	}
	ends(t, p, node, crash, leave, found(t, text, `--status (\S+)`))
	if conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", balance); err == nil {
		_ = conn.Close()
		t.Errorf("HAProxy still listens at %s", balance)
	}
}

// TestDemoWithoutHAProxy shows what would be written, says that nothing balances, and writes nothing.
func TestDemoWithoutHAProxy(t *testing.T) {
	p, text, balance := runDemo(t, "--haproxy", "no-such-haproxy")
	for _, want := range []string{
		"load balancer   none: HAProxy is not installed", "No load balancer is running", "apt-get install haproxy",
		"    bind " + balance, "    server ",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	if strings.Contains(text, "curl -s http://"+balance) {
		t.Errorf("it invites to a balancer that is not there:\n%s", text)
	}
	files, err := os.ReadDir(os.Getenv("TMPDIR"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files %v, %v; want the demo's directory", files, err)
	}
	if _, err := os.Stat(os.Getenv("TMPDIR") + "/" + files[0].Name() + "/haproxy.cfg"); !os.IsNotExist(err) {
		t.Errorf("an unchecked configuration is written: %v", err)
	}
	ends(t, p, found(t, text, `registry node +(http://\S+)`), found(t, text, `(http://\S+)/crash`))
}

// TestDemoPortTaken: the error names the address and the flag to change.
func TestDemoPortTaken(t *testing.T) {
	lbtest.Program(t, "haproxy")
	t.Setenv("TMPDIR", t.TempDir())
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().String()
	for flag, args := range map[string][]string{
		"--listen":  {"demo", "--listen", taken, "--balance", nodetest.FreeAddress(t)},
		"--balance": {"demo", "--listen", "127.0.0.1:0", "--balance", taken},
	} {
		got := runCommand(t.Context(), testEnv(args))
		if got.code != exitFailure || !strings.Contains(got.stderr, taken+": bind: address already in use") || !strings.Contains(got.stderr, flag) {
			t.Errorf("%s: %+v", flag, got)
		}
	}
	if left, err := os.ReadDir(os.Getenv("TMPDIR")); err != nil || len(left) > 0 {
		t.Errorf("left over: %v, %v", left, err)
	}
}

// TestDemoEndsWithItsBalancer: when HAProxy goes, the demo does not pretend.
func TestDemoEndsWithItsBalancer(t *testing.T) {
	lbtest.Program(t, "haproxy")
	p, _, _ := runDemo(t)
	dirs, err := os.ReadDir(os.Getenv("TMPDIR"))
	if err != nil || len(dirs) != 1 {
		t.Fatalf("files %v, %v; want the demo's directory", dirs, err)
	}
	killPID(t, os.Getenv("TMPDIR")+"/"+dirs[0].Name()+"/haproxy.pid")
	p.wantCode(t, exitFailure)
}

// killPID ends the process whose number is in a file. HAProxy writes the file anew at each reload, and the demo begins with one.
func killPID(t *testing.T, file string) {
	t.Helper()
	var text []byte
	lbtest.Eventually(t, patience, file+" is there", func() bool {
		var err error
		text, err = os.ReadFile(file)
		return err == nil && len(text) > 0
	})
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	process, err := os.FindProcess(pid)
	if err == nil {
		err = process.Kill()
	}
	if err != nil {
		t.Fatal(err)
	}
}
