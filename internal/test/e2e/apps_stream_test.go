//go:build linux

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// Two event streams outlive two reloads for other services. Meanwhile the third host is drained and stopped.
// The old worker still knows that host, and its round robin has it next.
func (s *appSite) streamAcrossReloads(t *testing.T) {
	t.Helper()
	lb := s.balancers[0]
	streams := []*appStream{openAppStream(t, lb.Port), openAppStream(t, lb.Port)}
	idle := s.ours.hosts[slices.IndexFunc(s.ours.hosts, func(h *appHost) bool { return h.count(t, "/stream") == 0 })]

	worker := s.firstWorker(t)
	preview, _ := s.join(t, s.static.hosts[2], "preview")
	defer stopJoinedAgent(t, preview)
	worker = s.awaitReload(t, worker)
	stopVisitors := lightAppLoad.start(t, s.ours.ports)
	must(t, s.run(t, "registry service set preview --response-timeout 5m --wait 30s"))
	s.awaitReload(t, worker)

	defer func() { must(t, s.run(t, "registry undrain web/"+idle.name)) }()
	began := time.Now()
	must(t, s.run(t, "registry drain web/"+idle.name+" --wait 30s"))
	t.Logf("the drain took %.1f s", time.Since(began).Seconds())
	idle.stop(t)
	defer idle.start(t)
	time.Sleep(time.Second)

	for _, h := range s.ours.hosts {
		must(t, os.WriteFile(h.file("end-streams"), nil, 0o600))
	}
	for _, stream := range streams {
		stream.wantWhole(t)
		if !isOldNginx(t) { // Its old workers close each connection after the response.
			stream.wantNextPage(t)
		}
	}
	visits := stopVisitors()
	t.Log(visits)
	if visits.Lost() > 0 {
		t.Errorf("the reload and the drain have lost %d requests", visits.Lost())
	}
}

// awaitReload waits until the first load balancer has replaced a worker, and returns the new one.
func (s *appSite) awaitReload(t *testing.T, previous string) (worker string) {
	t.Helper()
	pollSlowly(t, time.Minute, "the load balancer reloads", func() bool {
		worker = s.firstWorker(t)
		return worker != "" && worker != previous
	})
	return worker
}

// firstWorker identifies the newest worker of the first load balancer.
func (s *appSite) firstWorker(t *testing.T) string {
	t.Helper()
	if !*appsViaNginx {
		return workerOf(s.balancers[0])
	}
	master := strings.TrimSpace(readFile(t, s.balancers[0].Path("run/nginx.pid")))
	children := strings.Fields(readFile(t, "/proc/"+master+"/task/"+master+"/children"))
	return children[len(children)-1]
}

// An appStream is an event stream on a keep-alive connection. An [http.Client] would hide the loss of that connection by a retry.
type appStream struct {
	conn   net.Conn
	reader *bufio.Reader
	events io.Reader
}

func openAppStream(t *testing.T, port string) *appStream {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+port)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(3*time.Minute)))
	s := &appStream{conn: conn, reader: bufio.NewReader(conn)}
	s.events = s.get(t, "/stream")
	return s
}

// get sends a request that must succeed, and returns the body.
func (s *appStream) get(t *testing.T, path string) io.Reader {
	t.Helper()
	_, err := fmt.Fprintf(s.conn, "GET %s HTTP/1.1\r\nHost: %s\r\nX-Forwarded-Proto: https\r\n\r\n", path, appDomain)
	must(t, err)
	resp, err := http.ReadResponse(s.reader, nil)
	if err != nil {
		t.Fatalf("GET %s on the stream's connection: %v", path, err)
	}
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s on the stream's connection: %s", path, resp.Status)
	}
	return resp.Body
}

// wantWhole reads the events, which are so few that the socket has buffered them.
func (s *appStream) wantWhole(t *testing.T) {
	t.Helper()
	body, err := io.ReadAll(s.events)
	count := strings.Count(string(body), "\n\n") - 1
	var want strings.Builder
	for number := range count {
		fmt.Fprintf(&want, "data: %d\n\n", number)
	}
	want.WriteString("data: end\n\n")
	if err != nil || count == 0 || string(body) != want.String() {
		t.Fatalf("the stream is not whole: %v, %q", err, body)
	}
	t.Logf("a stream had %d events", count)
}

func (s *appStream) wantNextPage(t *testing.T) {
	t.Helper()
	began := time.Now()
	_, err := io.ReadAll(s.get(t, appPage(0)))
	must(t, err)
	t.Logf("the next page on its connection took %v", time.Since(began).Round(time.Millisecond))
}
