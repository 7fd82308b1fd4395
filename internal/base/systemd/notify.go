// Package systemd sends the state of a service to systemd: that it is ready, alive, reloading or stopping (sd_notify(3)).
package systemd

import (
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// aliveInterval is the time between two messages that the service is alive. A watchdog with a short limit makes it shorter.
	aliveInterval = 10 * time.Second
	// startInterval is that time until the service is ready. It is short, because other services wait for that.
	startInterval = 100 * time.Millisecond
	// startExtension is how much longer a start may take after each message. A few may be late.
	startExtension = 5 * aliveInterval
	// notifyTimeout bounds a message: a systemd that does not read must not stop a node.
	notifyTimeout = time.Second
)

// A Notifier sends the state of the service to systemd. A nil one sends nothing, and its ticks never come. It is safe for concurrent
// use.
type Notifier struct {
	conn  net.Conn
	every time.Duration
	ticks *time.Ticker
	log   *slog.Logger

	mu     sync.Mutex // guards what follows, and keeps the order of messages
	ready  bool
	ending bool
	status string
	failed bool
}

// New returns nil if the service was not started by systemd, or if systemd expects no messages.
func New(lookup func(string) (string, bool), log *slog.Logger) *Notifier {
	path, _ := lookup("NOTIFY_SOCKET")
	if path == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		log.Warn("failed to connect to the systemd notification socket", "error", err)
		return nil
	}
	return newTo(conn, watchdog(lookup), log)
}

func newTo(conn net.Conn, limit time.Duration, log *slog.Logger) *Notifier {
	n := &Notifier{conn: conn, every: aliveInterval, log: log, ticks: time.NewTicker(startInterval)}
	if limit > 0 {
		n.every = min(n.every, limit/2)
	}
	return n
}

// watchdog is the time without a message after which systemd kills the service; 0 is never.
func watchdog(lookup func(string) (string, bool)) time.Duration {
	if pid, ok := lookup("WATCHDOG_PID"); ok && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	text, _ := lookup("WATCHDOG_USEC")
	usec, err := strconv.ParseInt(text, 10, 64)
	if err != nil || usec < 0 {
		return 0
	}
	return time.Duration(usec) * time.Microsecond
}

// C gets a value when the next call of [Notifier.Alive] is due.
func (n *Notifier) C() <-chan time.Time {
	if n == nil {
		return nil
	}
	return n.ticks.C
}

// Run sends that the service is alive until ctx ends. The status is a line about the service. If the function hangs, Run sends nothing,
// and the watchdog restarts the service.
func (n *Notifier) Run(ctx context.Context, status func() string) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.C():
			n.Alive(status())
		}
	}
}

// Alive sends that the service is alive, and its status if that has changed. Call it after something that a stuck service cannot do.
func (n *Notifier) Alive(status string) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	lines := []string{"WATCHDOG=1"}
	if !n.ready {
		lines = append(lines, "EXTEND_TIMEOUT_USEC="+strconv.FormatInt(startExtension.Microseconds(), 10))
	}
	if status != n.status {
		n.status = status
		lines = append(lines, "STATUS="+status)
	}
	n.sendLocked(lines...)
}

// SetReady sends that the service does its work. Only the first call counts.
func (n *Notifier) SetReady() {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ready {
		return
	}
	n.ready = true
	n.sendLocked("READY=1")
	n.ticks.Reset(n.every)
}

// Reload calls f, which reads the configuration again, and has systemd wait for it. Until the service is ready, systemd waits anyway.
func (n *Notifier) Reload(f func()) {
	if n.isReady() {
		n.send("RELOADING=1", "MONOTONIC_USEC="+strconv.FormatInt(monotonicMicroseconds(), 10))
		defer n.send("READY=1")
	}
	f()
}

func (n *Notifier) isReady() bool {
	if n == nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ready
}

// Stopping sends that the service ends. Only the first call counts. Each call returns when the message has been sent, so that one at
// the end of the process waits for one that began earlier.
func (n *Notifier) Stopping() {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ending {
		return
	}
	n.ending = true
	n.sendLocked("STOPPING=1", "STATUS=stopping")
}

func (n *Notifier) send(lines ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sendLocked(lines...)
}

// sendLocked sends one message. The first failure is logged.
func (n *Notifier) sendLocked(lines ...string) {
	_ = n.conn.SetWriteDeadline(time.Now().Add(notifyTimeout)) // Without a deadline the next line fails, too.
	_, err := n.conn.Write([]byte(strings.Join(lines, "\n")))
	if err != nil && !n.failed {
		n.failed = true
		n.log.Warn("failed to notify systemd", "error", err)
	}
}
