package e2e

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// A joined load balancer repeats a request only if its host has refused it.
func TestFreshRetries(t *testing.T) {
	runsLight(t)
	hosts := startHostGroup(t)
	port := hosts.serve(t)
	runsOnce := func(name string, fault http.HandlerFunc) {
		hosts.set(fault, works)
		if _, arrived := hosts.send(port, "GET", 2, ""); arrived != 2 {
			t.Errorf("%s: 2 GETs arrived %d times", name, arrived)
		}
		hosts.set(works, works)
	}
	runsOnce("503 at the application's time limit", func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(500 * time.Millisecond)
		answersWith(503)(w, r)
	})

	const n = 40
	hosts[:3].set(answersWith(503), works)
	if good, _ := hosts.send(port, "GET", n, goodPage); good < n-1 {
		t.Errorf("%d of %d refused GETs were lost, want only the first", n-good, n)
	}
	if _, arrived := hosts.send(port, "POST", n, ""); arrived != n {
		t.Errorf("%d refused POSTs arrived %d times", n, arrived)
	}
	runsOnce("crash", closes)
	runsOnce("502", answersWith(502))
	runsOnce("504", answersWith(504))
	hosts[:3].set(answersWith(503), works)
	if good, _ := hosts.send(port, "GET", n, goodPage); good != n {
		t.Errorf("%d refused GETs were lost after errors that were not retried", n-good)
	}
	hosts.checkOutage(t, port, 400*1.15+3*15)
}

// One host sends 103 Early Hints and then 503. No request hangs, and no more fail than without retries.
func TestEarlyHints(t *testing.T) {
	runsLight(t)
	const hints, refusal = "HTTP/1.1 103 Early Hints\r\n\r\n", "HTTP/1.1 503 No\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
	for name, packets := range map[string][]string{"together": {hints + refusal}, "apart": {hints, refusal}} {
		t.Run(name, func(t *testing.T) {
			hosts := startHostGroup(t)
			port := hosts.serve(t)
			hosts[:1].set(func(w http.ResponseWriter, _ *http.Request) {
				conn, _, err := http.NewResponseController(w).Hijack()
				if err != nil {
					t.Error(err)
					return
				}
				defer conn.Close()
				for _, packet := range packets {
					_, _ = conn.Write([]byte(packet)) // The visitor sees what is missing.
					time.Sleep(50 * time.Millisecond)
				}
			}, works)
			const rounds = 4
			got := map[string]int{}
			for range rounds * len(hosts) {
				got[sendRequest(port, "GET").Result]++
			}
			if refused := got["503 "]; refused > rounds || refused+got[goodPage] != rounds*len(hosts) {
				t.Errorf("visitors got %v", got)
			}
		})
	}
}

func TestVisitorsAddress(t *testing.T) {
	runsLight(t)
	hosts := startHostGroup(t)
	s := startSite(t, testsite.Options{})
	b := s.joinBalancer(t, withHAProxy)
	must(t, b.AddRule("http-request allow"))
	port := hosts.serveAt(t, s, b)
	seen := make(chan http.Header, 1)
	hosts.set(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/address" {
			seen <- r.Header
		}
	}, works)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+port+"/address", http.NoBody)
	must(t, err)
	for name := range strings.FieldsSeq(`X-Forwarded-For X_Forwarded_For Forwarded Forwarded-For X-Forwarded X-Original-Forwarded-For X-Real-IP
		Client-IP X-Client-IP True-Client-IP X-Cluster-Client-IP Fastly-Client-IP CF-Connecting-IP`) {
		req.Header[name] = []string{"claim", "claim"}
	}
	req.Header.Set("X-Client-Id", "kept")
	resp, err := newClient(7).Do(req)
	must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Rollcall-Sent") != "" {
		t.Fatalf("the visitor got %s with %v", resp.Status, resp.Header)
	}
	got := <-seen
	if strings.Contains(fmt.Sprint(got), "claim") || !slices.Equal(got["X-Forwarded-For"], []string{"127.0.1.7"}) || got.Get("X-Client-Id") == "" {
		t.Errorf("the host got %v", got)
	}
}

// An acceptQueue is that of a host, and can become short. While that is full, the kernel ignores new connections, as a dead machine does.
type acceptQueue struct {
	*net.TCPListener
	// Until busyUntil, in Unix nanoseconds, the host accepts one connection in each pause.
	busyUntil atomic.Int64
	pause     time.Duration
}

func (h *acceptQueue) Accept() (net.Conn, error) {
	conn, err := h.TCPListener.Accept()
	time.Sleep(min(h.pause, time.Until(time.Unix(0, h.busyUntil.Load()))))
	if time.Now().UnixNano() >= h.busyUntil.Load() {
		h.setQueue(1024)
	}
	return conn, err
}

func (h *acceptQueue) setQueue(length int) {
	if raw, err := h.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Listen(int(fd), length) }) // Both fail only once the listener is closed.
	}
}

// beBusy fills the queue.
func (h *acceptQueue) beBusy(d time.Duration) {
	h.busyUntil.Store(time.Now().Add(d).UnixNano())
	h.setQueue(1)
	for range 4 {
		if conn, err := net.DialTimeout("tcp", h.Addr().String(), 50*time.Millisecond); err == nil {
			conn.Close()
		}
	}
}

func newAcceptQueue(t *testing.T, pause time.Duration) *acceptQueue {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	h := &acceptQueue{TCPListener: l, pause: pause}
	server := &http.Server{Handler: http.HandlerFunc(works), ReadHeaderTimeout: time.Minute}
	server.SetKeepAlivesEnabled(false)
	go func() { _ = server.Serve(h) }() // It ends with the test.
	t.Cleanup(func() { _ = server.Close() })
	return h
}

// A queueCase has some of the hosts busy for a time.
type queueCase struct {
	hosts, busy   int
	length, pause time.Duration
	check         string // the agent's path; empty for a TCP check
}

// The short connect timeout leaves a silent host quickly, and loses nothing at full accept queues. A static HAProxy with Debian's timeout
// shows that they were full.
func TestFullAcceptQueues(t *testing.T) {
	runsHeavy(t)
	var cases sync.WaitGroup
	for name, c := range map[string]queueCase{
		"one of three is silent": {3, 1, 12 * time.Second, time.Hour, "/healthz"},
		"the only host stands":   {1, 1, 14 * time.Second, time.Hour, "/healthz"},
		"all stand":              {3, 3, 14 * time.Second, time.Hour, "/healthz"},
		"all stand briefly":      {2, 2, 7500 * time.Millisecond, time.Hour, ""},
		"the only host crawls":   {1, 1, 14 * time.Second, 200 * time.Millisecond, ""},
		"all crawl":              {3, 3, 14 * time.Second, 600 * time.Millisecond, "/healthz"},
	} {
		cases.Go(func() { t.Run(name, c.run) })
	}
	cases.Wait()
}

// start returns the ports of both sides, each with its own hosts, and those hosts that are to be busy.
func (c queueCase) start(t *testing.T) (rollcall, static string, busy []*acceptQueue) {
	t.Helper()
	s := startSite(t, testsite.Options{})
	var servers []string
	for i := range c.hosts {
		host := newAcceptQueue(t, c.pause)
		twin := newAcceptQueue(t, c.pause)
		machine, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: fmt.Sprint("h", i), Address: host.Addr().String(), Check: c.check})
		must(t, err)
		must(t, machine.Agent.Start())
		servers = append(servers, twin.Addr().String())
		if i < c.busy {
			busy = append(busy, host, twin)
		}
	}
	static = startStaticSide(t, "http", defaultService, staticBackend(defaultService, "", servers))
	rollcall = s.addBalancer(t, withHAProxy).Port
	for i := range c.hosts {
		s.mustRun(t, "applied", fmt.Sprint(s.Prefix(defaultService), "/h", i), "--healthy")
	}
	return rollcall, static, busy
}

func (c queueCase) run(t *testing.T) {
	rollcall, static, busy := c.start(t)
	var filling sync.WaitGroup
	for _, h := range busy {
		filling.Go(func() { h.beBusy(c.length) })
	}
	filling.Wait()
	send := func(port string, _ int) testsite.Visit {
		v := testsite.Visitor{IP: "127.0.1.1", Method: http.MethodPost, Timeout: 30 * time.Second}.Visit(t.Context(), port)
		switch {
		case v.Status != http.StatusOK:
		case v.Took > 4*time.Second:
			v.Result = "slow"
		default:
			v.Result = "quick"
		}
		return v
	}
	got := testsite.Visitors{Gap: pageGap, Send: send}.For(c.length+3*time.Second, rollcall, static)
	t.Logf("Rollcall: %v; static: %v", got[rollcall], got[static])
	if len(got[static].Wrong(0, "quick")) == 0 {
		t.Fatal("no queue was full")
	}
	if lost := got[rollcall].Wrong(0, "quick", "slow"); len(lost) > 0 {
		t.Errorf("Rollcall lost %v", lost)
	}
	if late := got[rollcall].Wrong(0, "quick"); c.busy < c.hosts && len(late) > 0 {
		t.Errorf("requests waited for the silent host: %v", late)
	}
}
