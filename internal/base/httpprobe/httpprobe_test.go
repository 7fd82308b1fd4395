package httpprobe

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A page writes a body, and returns an error if the client has left.
type page func(conn net.Conn) error

func streamed(conn net.Conn) error {
	time.Sleep(100 * time.Millisecond)
	_, err := conn.Write(make([]byte, 90000))
	return err
}

func stalled(conn net.Conn) error {
	_, err := conn.Read(make([]byte, 1))
	return err
}

func endless(conn net.Conn) (err error) {
	for err == nil {
		_, err = conn.Write(make([]byte, 4096))
	}
	return err
}

// A server has one worker.
type server struct {
	client        Client
	worker        chan struct{}
	head          string
	page          page
	aborted, busy atomic.Int64
}

func newServer(head string, p page) *server {
	s := &server{worker: make(chan struct{}, 1), head: head, page: p}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go s.serve(far, s.page)
		return near, nil
	}}
	s.client.Send = transport.RoundTrip
	return s
}

func (s *server) serve(conn net.Conn, p page) {
	defer conn.Close()
	s.worker <- struct{}{}
	defer func() { <-s.worker }()
	began := time.Now()
	_, _ = http.ReadRequest(bufio.NewReader(conn))
	_, _ = io.WriteString(conn, "HTTP/1.1 "+s.head+"\r\n\r\n")
	if p(conn) != nil {
		s.aborted.Add(1)
	}
	s.busy.Add(int64(time.Since(began)))
}

// probe wants an immediate response to each request.
func (s *server) probe(t *testing.T, times int, interval time.Duration) {
	t.Helper()
	for range times {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://app.test/", http.NoBody)
		_, err := s.client.Do(req)
		cancel()
		if err != nil || time.Since(began) > 0 {
			t.Fatalf("%v after %v", err, time.Since(began))
		}
		time.Sleep(interval)
	}
	time.Sleep(time.Second)
}

// No body delays or fails a probe, and one that never ends hardly occupies the worker.
func TestBodies(t *testing.T) {
	for name, tt := range map[string]struct {
		head     string
		page     page
		interval time.Duration
		aborted  int64
		busy     time.Duration
	}{
		"streamed":                 {"200 OK", streamed, time.Second, 0, 4 * time.Second},
		"error page":               {"500 Error", streamed, time.Second, 0, 4 * time.Second},
		"truncated":                {"200 OK\r\nContent-Length: 5", net.Conn.Close, time.Second, 0, 0},
		"endless":                  {"200 OK", endless, time.Second, 40, 0},
		"stalled":                  {"200 OK", stalled, time.Second, 40, 5 * maxBodyTime},
		"stalled, frequent probes": {"200 OK", stalled, 50 * time.Millisecond, 40, 2 * maxBodyTime},
		"another protocol":         {"101 Switching\r\nConnection: upgrade\r\nUpgrade: websocket", stalled, time.Second, 40, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(tt.head, tt.page)
				s.probe(t, 40, tt.interval)
				if busy := time.Duration(s.busy.Load()); s.aborted.Load() != tt.aborted || busy > tt.busy {
					t.Errorf("%d aborted, busy for %v; want %d and at most %v", s.aborted.Load(), busy, tt.aborted, tt.busy)
				}
			})
		})
	}
}

// A page that was slow for a while, as in a JVM that warms up, is read again.
func TestReadingResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer("200 OK", stalled)
		s.probe(t, 10, time.Second)
		s.page = streamed
		s.probe(t, 100, time.Second)
		if got := s.aborted.Load(); got >= retryEvery {
			t.Errorf("%d requests were aborted", got)
		}
	})
}
