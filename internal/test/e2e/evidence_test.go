package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// A drain has moved all sticky clients to the other host, so nobody tries the new version. It counts only once a new client has.
func TestStickyDeployNeedsEvidence(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	first := s.addHost(t, defaultService, "")
	second := s.addHost(t, defaultService, "")
	port := s.addBalancer(t, withHAProxy).Port
	s.awaitPages(t, s.hosts...)
	s.mustRun(t, "service", "set", defaultService, "--sticky=cookie", "--balance=leastconn", "--wait=1m")
	s.mustRun(t, "drain", first.Key, "--down", "--wait=1m")
	client := newStickyClient(t, port)
	s.visitDuring(func(string, int) testsite.Visit { return client.ask() }, func() {
		s.mustRun(t, "undrain", first.Key, "--wait=1m")
		code, out := outcome(s.Command(t.Context(), "drain", second.Key, "--min-healthy=1", "--down", "--wait=10s"))
		if code != 5 || !strings.Contains(out, "too few good answers from "+first.label()) {
			t.Fatalf("the drain of the only tried host exits with %d:\n%s", code, out)
		}
		s.awaitPages(t, s.hosts...)
		s.mustRun(t, "drain", second.Key, "--min-healthy=1", "--down", "--wait=1m")
	})
}

// The releases' lbsync.yaml has no strict_probation. Their scripts deploy without a new client.
func TestStickyDeployOfEarlierSetUp(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	first := s.addHost(t, defaultService, "")
	second := s.addHost(t, defaultService, "")
	lb := s.joinBalancer(t, withHAProxy)
	must(t, lb.Edit(testsite.LbsyncFile, "strict_probation: true", ""), lb.Start(t.Context()))
	s.awaitPages(t, s.hosts...)
	s.mustRun(t, "service", "set", defaultService, "--sticky=cookie", "--wait=1m")
	s.mustRun(t, "drain", first.Key, "--down", "--wait=1m")
	client := newStickyClient(t, lb.Port)
	s.visitDuring(func(string, int) testsite.Visit { return client.ask() }, func() {
		s.mustRun(t, "undrain", first.Key, "--wait=1m")
		s.mustRun(t, "drain", second.Key, "--min-healthy=1", "--down", "--wait=20s")
	})
}

// Downloads occupy all workers for longer than a hang takes. Their host is busy, so the visitors wait for it.
func TestDownloadsAreNoHang(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	live := s.addHost(t, defaultService, "")
	reserve := s.addHost(t, nextService, "")
	port := s.addBalancer(t, withHAProxy).Port
	s.mustRun(t, "applied", live.Key, "--healthy")
	s.mustRun(t, "applied", reserve.Key, "--healthy")
	s.mustRun(t, "route", "set", routedName, defaultService+"=100", nextService+"=0", "--wait=1m")
	var downloads sync.WaitGroup
	for range workersPerHost {
		resp, err := http.Get("http://127.0.0.1:" + port + "/?download=28s")
		must(t, err)
		downloads.Go(func() {
			defer resp.Body.Close()
			if _, err := io.Copy(io.Discard, resp.Body); err != nil {
				t.Errorf("a download ends with %v", err)
			}
		})
	}
	var visitors sync.WaitGroup
	defer visitors.Wait()
	defer downloads.Wait()
	for visitor := range 26 {
		visitors.Go(func() {
			if page := waitAsVisitor(port, visitor).Result; page != live.Name {
				t.Errorf("after %d s, a visitor gets %q", visitor, page)
			}
		})
		time.Sleep(time.Second)
	}
}

// After a blue-green switch, the default service stops, and the other one works on long requests. No visitor fails, so nobody is paged.
func TestNoOutageWithoutFailedRequests(t *testing.T) {
	runsLight(t)
	const exitOutage, pageTime = 8, 22 * time.Second
	s := startSite(t, twoServices)
	idle := s.addHost(t, defaultService, "")
	live := s.addHost(t, nextService, "")
	port := s.addBalancer(t, withHAProxy).Port
	s.mustRun(t, "applied", live.Key, "--healthy")
	s.mustRun(t, "service", "set", nextService, "--response-timeout=2m", "--wait=1m")
	s.mustRun(t, "route", "set", routedName, defaultService+"=0", nextService+"=100", "--wait=1m")
	idle.set(t, testsite.Dead)
	live.SetPageTime(pageTime)
	var visitors sync.WaitGroup
	defer visitors.Wait()
	for visitor := range 3 {
		visitors.Go(func() {
			if page := waitAsVisitor(port, visitor).Result; page != live.Name {
				t.Errorf("a visitor gets %q", page)
			}
		})
	}
	for began := time.Now(); time.Since(began) < pageTime; time.Sleep(time.Second) {
		if code, out := outcome(s.Command(t.Context(), "status")); code == exitOutage {
			t.Fatalf("after %v:\n%s", time.Since(began), out)
		}
	}
}

// An old worker that lacks a route's service redirects its clients to the new one. A gRPC client would take that for a permanent error.
func TestOldWorkerRedirectsNoGRPC(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	s.addHost(t, defaultService, "")
	lb := s.addBalancer(t, withHAProxy)
	s.awaitPages(t, s.hosts...)
	s.mustRun(t, "route", "set", routedName, nextService, "--force")
	pollSlowly(t, time.Minute, "the route has no host", func() bool { return strings.Contains(askAsVisitor(lb.Port, 0).Result, "503") })
	ask := func(conn net.Conn, contentType string) int {
		fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Type: %s\r\nContent-Length: 0\r\n\r\n", routedName, contentType)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must(t, err)
		defer resp.Body.Close()
		return resp.StatusCode
	}
	wants := map[string]int{"text/plain": http.StatusTemporaryRedirect, "application/grpc+proto": http.StatusServiceUnavailable}
	conns := map[string]net.Conn{}
	for contentType := range wants {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+lb.Port)
		must(t, err)
		defer conn.Close()
		conns[contentType] = conn
	}
	s.mustRun(t, "service", "set", defaultService, "--response-timeout=2m", "--wait=1m")
	for contentType, want := range wants {
		if got := ask(conns[contentType], contentType); got != want {
			t.Errorf("%s: status %d, want %d", contentType, got, want)
		}
	}
}
