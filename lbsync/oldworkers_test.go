package lbsync_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
)

func eachBalancer(t *testing.T, test func(t *testing.T, s *drainSite, reload func())) {
	t.Helper()
	t.Run("nginx", func(t *testing.T) {
		t.Parallel()
		test(t, newDrainSite(t, "nginx"), func() {})
	})
	t.Run("haproxy", func(t *testing.T) {
		t.Parallel()
		s := newDrainSite(t, "haproxy")
		test(t, s, func() { s.reloadHAProxy(t) })
	})
}

// WebSockets of an old worker hold up their own host, and no other: neither of another service nor of the same.
func TestWebSocketsHoldOnlyTheirHost(t *testing.T) {
	t.Parallel()
	eachBalancer(t, func(t *testing.T, s *drainSite, reload func()) {
		t.Helper()
		chat, web := s.webSocket(t, "/chat/ws"), s.webSocket(t, "/ws")
		reload()
		s.drain("web/spare", drain.Mark{})
		lbtest.Eventually(t, waitLimit, "the idle host is gone", func() bool {
			web.ping(t) // nginx may have sent it on a connection that it had kept.
			_, gone := s.state(s.spare)
			return gone
		})
		s.drain("web/web", drain.Mark{})
		s.mustHold(t, s.web)
		_ = web.Close() // The test sees if it stays open.
		s.awaitGone(t, s.web)
		chat.ping(t)
		if n := s.spare.requests.Load(); n != 0 {
			t.Errorf("%d requests at the idle host", n)
		}
	})
}

// A request that an old worker is still reading can go anywhere, whatever else the worker has.
func TestRequestBeingReadHoldsADrain(t *testing.T) {
	t.Parallel()
	eachBalancer(t, func(t *testing.T, s *drainSite, reload func()) {
		t.Helper()
		c := s.connect(t, "POST / HTTP/1.1\r\nHost: x\r\n")
		ws := s.webSocket(t, "/chat/ws") // By now the previous one is accepted.
		reload()
		s.drain("web/web", drain.Mark{})
		s.mustHold(t, s.web, func() { ws.ping(t) })
		c.send(t, "Content-Length: 0\r\n\r\n")
		awaitCount(t, "the drained host gets the request", &s.web.requests, 1)
		_ = c.Close() // The test sees if it stays open.
		s.awaitGone(t, s.web)
	})
}

// A request without a response may be retried at any host of its upstream, and at no other.
func TestNginxRetryHoldsItsUpstream(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "nginx")
	s.connect(t, getOf("/hang"))
	awaitCount(t, "the request is under way", &s.web.open, 1)
	s.drain("chat/chat", drain.Mark{})
	s.awaitGone(t, s.chat)
	s.registry.Delete("/web", "spare")
	s.mustHold(t, s.spare)
	close(s.web.drop)
	awaitCount(t, "the removed host gets the request", &s.spare.open, 1)
	s.mustHold(t, s.spare)
	close(s.spare.drop)
	s.awaitGone(t, s.spare)
}

// With error_page, a request can move to another service.
func TestNginxRedirectHoldsADrain(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "nginx", "CHAT", "error_page 502 /sorry;")
	s.connect(t, getOf("/chat/hang"))
	awaitCount(t, "the request is under way", &s.chat.open, 1)
	s.drain("web/web", drain.Mark{})
	s.mustHold(t, s.web)
	close(s.chat.drop)
	s.awaitGone(t, s.web)
	if n := s.web.requests.Load(); n != 1 {
		t.Errorf("%d requests before it was gone", n)
	}
}

// One HTTP/2 connection with a response from another service looks like a WebSocket, and has a second request that is being read.
func TestNginxHTTP2HoldsADrain(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "nginx", "LISTEN", "http2")
	start := s.http2(t)
	body, upload := io.Pipe()
	start(http.MethodPost, "/", body)
	if _, err := io.WriteString(upload, "begun"); err != nil {
		t.Fatal(err)
	}
	start(http.MethodGet, "/chat/stream", http.NoBody)
	awaitCount(t, "the response is under way", &s.chat.open, 1)
	s.drain("web/web", drain.Mark{})
	s.mustHold(t, s.web)
	_ = upload.Close() // It cannot fail.
	awaitCount(t, "the drained host gets the request", &s.web.requests, 1)
	close(s.chat.drop)
	s.awaitGone(t, s.web)
}

// Where a connection may carry several requests, a WebSocket is known by its traffic.
func TestNginxWebSocketBesideOtherRequests(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "nginx", "CHAT", "ssi on;")
	ws := s.webSocket(t, "/chat/ws")
	s.drain("web/web", drain.Mark{})
	s.mustHold(t, s.web)
	lbtest.Eventually(t, waitLimit, "the host is gone", func() bool {
		ws.ping(t)
		_, gone := s.state(s.web)
		return gone
	})
}

// An old HAProxy worker takes another request on a connection that is kept.
func TestHAProxyKeepAliveHoldsADrain(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "haproxy")
	s.webSocket(t, "/chat/ws")
	c := s.connect(t, getOf("/chat"))
	c.await(t, "HTTP/1.1 200")
	s.reloadHAProxy(t)
	s.drain("web/web", drain.Mark{})
	s.mustHold(t, s.web)
	c.send(t, getOf("/"))
	s.awaitGone(t, s.web)
	if n := s.web.requests.Load(); n != 1 {
		t.Errorf("%d requests before it was gone", n)
	}
}

// Streams hold only their own host, also by HTTP/2, whose client takes its next request to the serving worker.
func TestHAProxyStreamsHoldOnlyTheirHost(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "haproxy")
	start := s.http2(t)
	start(http.MethodGet, "/chat/stream", http.NoBody)
	s.connect(t, getOf("/chat/stream"))
	awaitCount(t, "the responses are under way", &s.chat.open, 2)
	s.reloadHAProxy(t)
	s.drain("web/web", drain.Mark{})
	s.awaitGone(t, s.web)
	s.drain("chat/chat", drain.Mark{})
	s.mustHold(t, s.chat)
	start(http.MethodGet, "/", http.NoBody)
	close(s.chat.drop)
	awaitCount(t, "the backup gets the next request", &s.spare.requests, 1)
	if n := s.web.requests.Load(); n != 0 {
		t.Errorf("%d requests at a host that is gone", n)
	}
}

// A request that follows a long one in an old worker holds up a later drain, although lbsync has not polled in between.
func TestLateRequestHoldsItsHost(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "haproxy")
	c := s.connect(t, getOf("/chat/download"))
	c.await(t, "HTTP/1.1 200")
	s.reloadHAProxy(t)
	s.drain("web/spare", drain.Mark{})
	s.awaitGone(t, s.spare)
	close(s.chat.drop)
	c.await(t, "0\r\n")
	c.send(t, getOf("/hang"))
	awaitCount(t, "the request is under way", &s.web.open, 1)
	s.drain("web/web", drain.Mark{})
	s.mustHold(t, s.web)
}

// A new lbsync does not know what old workers have loaded, nor the hosts that left before it.
func TestNginxOldWorkersAfterARestart(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "nginx")
	chat, web := s.webSocket(t, "/chat/ws"), s.webSocket(t, "/ws")
	c := s.connect(t, "GET / HTTP/1.1\r\nHost: x\r\n")
	s.webSocket(t, "/chat/ws") // By now the previous one is accepted.
	s.registry.Delete("/web", "web")
	s.mustHold(t, s.web)
	s.stop()
	s.startSyncer(t)
	pings := func() { chat.ping(t); web.ping(t) }
	s.mustHold(t, s.web, pings)
	if s.status().IncompleteReason == "" {
		t.Error("a request may go to a host that nobody knows, and the status does not say so")
	}
	c.send(t, "\r\n")
	awaitCount(t, "the removed host gets the request", &s.web.requests, 2)
	_ = c.Close() // The test sees if it stays open.
	lbtest.Eventually(t, waitLimit, "only WebSockets are left", func() bool { pings(); return s.status().IncompleteReason == "" })
	s.mustHold(t, s.web)
	_ = web.Close() // As above.
	s.awaitGone(t, s.web)
	chat.ping(t)
}

// A cut ends the connections of one host in all workers, after its time by lbsync's clock, and no others.
func TestCutAfter(t *testing.T) {
	t.Parallel()
	eachBalancer(t, func(t *testing.T, s *drainSite, reload func()) {
		t.Helper()
		chat := s.webSocket(t, "/chat/ws")
		s.webSocket(t, "/ws")
		reload()
		s.webSocket(t, "/ws")
		s.drain("chat/chat", drain.Mark{}) // Drained, too, and not to be cut.
		began := time.Now()
		s.drain("web/web", drain.Mark{CutAfter: 1, Down: true, At: began.Add(-time.Hour)})
		awaitCount(t, "the connections end", &s.web.open, 0)
		if took := time.Since(began); took < time.Second {
			t.Errorf("cut after %v", took)
		}
		s.awaitGone(t, s.web)
		chat.ping(t)
	})
}

// While a reload is pending, as one always is in churn, earlier drains still end, and their connections are cut.
func TestPendingReloadHoldsUpNoDrain(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "nginx")
	s.stop()
	s.pace.PerMinute = 3 // One at the start, and one for each drain.
	s.startSyncer(t)
	lbtest.Eventually(t, waitLimit, "lbsync has reloaded", func() bool { return s.status().InSync && s.workers() == 1 })
	web := s.webSocket(t, "/ws")
	s.webSocket(t, "/chat/ws")
	s.drain("web/web", drain.Mark{})
	s.mustHold(t, s.web)
	s.drain("chat/chat", drain.Mark{})
	s.mustHold(t, s.chat)
	s.registry.Set("/web", "new", "127.0.0.6:80")
	s.mustHold(t, s.web, func() { web.ping(t) })
	_ = web.Close() // The test sees if it stays open.
	s.awaitGone(t, s.web)
	s.drain("chat/chat", drain.Mark{CutAfter: 1})
	s.awaitGone(t, s.chat)
}

// With keepalive_min_timeout, an old worker keeps an idle client, whose next request goes to a removed host. An nginx without the directive
// closes the connection. Either way, a host that is called gone gets no request.
func TestIdleClientOfOldNginxWorker(t *testing.T) {
	t.Parallel()
	program, err := os.ReadFile(lbtest.Program(t, "nginx"))
	if err != nil {
		t.Fatal(err)
	}
	keeps, directive := bytes.Contains(program, []byte("keepalive_min_timeout")), ""
	if keeps {
		directive = "; keepalive_min_timeout 1m"
	}
	s := newDrainSite(t, "nginx", "LISTEN", directive)
	c := s.connect(t, getOf("/"))
	c.await(t, "HTTP/1.1 200")
	s.registry.Delete("/web", "web")
	if keeps {
		weight := 0
		s.mustHold(t, s.web, func() {
			weight = weight%100 + 1
			s.registry.Set("/chat", "chat", fmt.Sprintf(`{"addr":%q,"weight":%d}`, s.chat.addr, weight))
		})
		c.send(t, getOf("/"))
		awaitCount(t, "the removed host gets the request", &s.web.requests, 2)
		_ = c.Close() // The test sees if it stays open.
	}
	s.awaitGone(t, s.web)
	before := s.web.requests.Load()
	_, _ = io.WriteString(c, getOf("/")) // The connection should be closed.
	_, _ = io.Copy(io.Discard, c)
	if n := s.web.requests.Load() - before; n != 0 {
		t.Errorf("%d requests at a host that is gone", n)
	}
}

// A stopped worker holds up only the hosts that it has a tunnel to, or can reach.
func TestStoppedOldWorker(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "haproxy")
	socket := s.webSocket(t, "/chat/ws")
	all := procs.List()
	worker := all[slices.IndexFunc(all, func(p procs.Process) bool { return p.Parent == s.daemon.PID })].PID
	s.reloadHAProxy(t)
	s.drain("web/spare", drain.Mark{})
	s.awaitGone(t, s.spare)
	if err := syscall.Kill(worker, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	resume := sync.OnceFunc(func() { _ = syscall.Kill(worker, syscall.SIGCONT) }) // Otherwise the ping fails.
	defer resume()
	lbtest.Eventually(t, waitLimit, "the worker is stopped", func() bool { return procs.IsSuspended(worker, "haproxy") })
	s.drain("chat/chat", drain.Mark{})
	s.mustHold(t, s.chat)
	s.drain("web/web", drain.Mark{})
	s.awaitGone(t, s.web)
	resume()
	socket.ping(t)
	_ = socket.Close() // Otherwise the host stays.
	s.awaitGone(t, s.chat)
}
