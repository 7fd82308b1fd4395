package haproxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/traffic"
	"rollcall/lbsync/lbtest"
)

// An interimSite is a real HAProxy before one host, with a meter that has a clock of its own.
type interimSite struct {
	t       *testing.T
	driver  *Driver
	addr    string
	release chan struct{} // lets one request go on after its first status
	meter   traffic.Meter
	now     time.Time
	open    []net.Conn
}

// serve answers with the statuses in the path. At "wait" it waits for the test, and after 101 for the client.
func (s *interimSite) serve(w http.ResponseWriter, r *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	for step := range strings.SplitSeq(r.URL.Path[1:], "/") {
		switch step {
		case "wait":
			select {
			case <-s.release:
			case <-s.t.Context().Done():
			}
		case "101":
			fmt.Fprint(conn, "HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n")
			_, _ = io.Copy(io.Discard, conn)
		case "100", "103":
			fmt.Fprintf(conn, "HTTP/1.1 %s X\r\n\r\n", step)
		default:
			fmt.Fprintf(conn, "HTTP/1.1 %s X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", step)
		}
	}
}

// begin sends requests, and returns when each has its first status.
func (s *interimSite) begin(n int, path string) {
	headers := "Connection: close"
	if path == "/101" {
		headers = "Connection: upgrade\r\nUpgrade: x"
	}
	for range n {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { conn.Close() })
		fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n%s\r\n\r\n", path, headers)
		if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil {
			s.t.Fatal(err)
		}
		s.open = append(s.open, conn)
	}
}

// read gives the meter a reading in which so many requests are open, for some seconds.
func (s *interimSite) read(open int64, seconds int) {
	var r traffic.Reading
	lbtest.Eventually(s.t, waitLimit, "HAProxy has counted", func() bool {
		var err error
		r, err = s.driver.ReadTraffic(s.t.Context())
		return err == nil && r.Backends["web"].Servers["a"].Open == open
	})
	r, _ = s.driver.ReadTraffic(s.t.Context()) // HAProxy counts for the backend after the server.
	for range seconds / 2 {
		s.now = s.now.Add(2 * time.Second)
		s.meter.Add(s.now, r)
	}
}

// An interim response is no answer, and 101 is one. HAProxy counts both as 1xx.
func TestTrafficWithInterimResponses(t *testing.T) {
	t.Parallel()
	visit := func(s *interimSite, path string) { s.begin(10, path); s.read(0, 2) }
	upgradeOnce := func(s *interimSite) { s.begin(1, "/101"); s.open[len(s.open)-1].Close(); s.read(0, 70) }
	failSlowly := func(s *interimSite) {
		for range 6 {
			s.begin(1, "/103/wait/500")
			s.read(1, 2)
			s.release <- struct{}{}
			s.read(0, 2)
		}
	}
	type outcome struct {
		verdict             traffic.Verdict
		hostFailed, waiting int64
	}
	hang := func(s *interimSite) {
		visit(s, "/103/200")
		s.begin(4, "/103/wait")
		s.read(4, 18)
	}
	for name, tt := range map[string]struct {
		play func(*interimSite)
		want outcome
	}{
		"103, 500":               {func(s *interimSite) { visit(s, "/103/500") }, outcome{traffic.Failing, 10, 0}},
		"100, 103, 103, 500":     {func(s *interimSite) { visit(s, "/100/103/103/500") }, outcome{traffic.Failing, 10, 0}},
		"103, no response":       {func(s *interimSite) { visit(s, "/103") }, outcome{traffic.Failing, 10, 0}},
		"no response beside 101": {func(s *interimSite) { upgradeOnce(s); visit(s, "/103") }, outcome{traffic.Failing, 10, 0}},
		"103, 200":               {func(s *interimSite) { visit(s, "/103/200") }, outcome{traffic.Answering, 0, 0}},
		"103, later 500":         {failSlowly, outcome{traffic.Failing, 6, 0}},
		"the same beside 101":    {func(s *interimSite) { upgradeOnce(s); failSlowly(s) }, outcome{traffic.Failing, 6, 0}},
		"103, hang":              {hang, outcome{traffic.Hanging, 0, 4}},
		"WebSockets":             {func(s *interimSite) { s.begin(9, "/101"); s.read(9, 30) }, outcome{traffic.Answering, 0, 0}},
		"WebSockets, one 100":    {func(s *interimSite) { s.begin(1, "/100/200"); s.read(0, 2); s.begin(9, "/101"); s.read(9, 30) }, outcome{traffic.Answering, 0, 0}},
		"WebSockets and 103":     {func(s *interimSite) { upgradeOnce(s); visit(s, "/103/200"); s.begin(9, "/101"); s.read(9, 30) }, outcome{traffic.Answering, 0, 0}},
		"WebSockets and a 500":   {func(s *interimSite) { s.begin(9, "/101"); s.begin(6, "/500"); s.read(9, 2) }, outcome{traffic.Degraded, 6, 0}},
		"the first WebSocket ends": {func(s *interimSite) {
			visit(s, "/103/200")
			s.begin(9, "/101")
			s.read(9, 2)
			s.open[len(s.open)-1].Close()
			s.read(8, 30)
		}, outcome{traffic.Answering, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &interimSite{t: t, release: make(chan struct{}), now: time.Now()}
			host := lbtest.Serve(t, "127.0.0.2:0", s.serve)
			d, url := startRetrying(t, " server a "+host+"\n")
			s.driver, s.addr = d, strings.TrimPrefix(url, "http://")
			s.read(0, 2)
			tt.play(s)
			service := s.meter.Services(s.now)["web"]
			got := outcome{service.Verdict, service.Hosts[netip.MustParseAddrPort(host)].Failed, s.meter.Stats(s.now)["web"].Waiting}
			if got != tt.want {
				t.Errorf("%+v, want %+v", got, tt.want)
			}
		})
	}
}
