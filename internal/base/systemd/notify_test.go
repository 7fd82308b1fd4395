package systemd

import (
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// countingConn counts the signs of life that are sent.
type countingConn struct {
	net.Conn
	mu    sync.Mutex
	beats int
}

func (c *countingConn) SetWriteDeadline(time.Time) error { return nil }

func (c *countingConn) Write(text []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.beats += strings.Count(string(text), "WATCHDOG=1")
	return len(text), nil
}

func (c *countingConn) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.beats
}

// heldConn holds each message until it may go.
type heldConn struct {
	countingConn
	entered, release chan struct{}
}

func (c *heldConn) Write(text []byte) (int, error) {
	c.entered <- struct{}{}
	<-c.release
	return len(text), nil
}

// A second call of Stopping waits until the message of the first has been sent, and sends none.
func TestStoppingIsToldOnce(t *testing.T) {
	t.Parallel()
	conn := &heldConn{entered: make(chan struct{}, 2), release: make(chan struct{})}
	n := newTo(conn, 0, slog.New(slog.DiscardHandler))
	go n.Stopping()
	<-conn.entered
	ended := make(chan struct{})
	go func() { n.Stopping(); close(ended) }()
	select {
	case <-ended:
		t.Error("the second call returns before the message is sent")
	case <-time.After(50 * time.Millisecond):
	}
	close(conn.release)
	<-ended
	if len(conn.entered) != 0 {
		t.Error("the message is sent twice")
	}
}

// A service that is stuck gives no sign of life, and one that is not gives two within the watchdog's time.
func TestWatchdogOfStuckService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		conn, lock := &countingConn{}, make(chan struct{}, 1)
		n := newTo(conn, 4*time.Second, slog.New(slog.DiscardHandler))
		n.SetReady()
		go n.Run(t.Context(), func() string {
			lock <- struct{}{}
			<-lock
			return "well"
		})
		time.Sleep(9 * time.Second) // The bubble's time.
		if got := conn.count(); got != 4 {
			t.Errorf("%d signs of life in nine seconds, want 4", got)
		}
		lock <- struct{}{}
		time.Sleep(time.Minute)
		if got := conn.count(); got != 4 {
			t.Errorf("%d signs of life of a stuck service", got-4)
		}
		<-lock
		synctest.Wait()
		if conn.count() == 4 {
			t.Error("no sign of life after all")
		}
	})
}

func TestWatchdogOfOthers(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		usec, pid string
		want      time.Duration
	}{
		{"2000000", strconv.Itoa(os.Getpid()), 2 * time.Second},
		{"2000000", "1", 0}, // That of another process.
		{"soon", strconv.Itoa(os.Getpid()), 0},
	} {
		lookup := func(name string) (string, bool) {
			value, ok := map[string]string{"WATCHDOG_USEC": tt.usec, "WATCHDOG_PID": tt.pid}[name]
			return value, ok
		}
		if got := watchdog(lookup); got != tt.want {
			t.Errorf("%s for %s is %v", tt.usec, tt.pid, got)
		}
	}
}
