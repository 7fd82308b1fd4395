package httpapi

import (
	"context"
	"errors"
	stdlog "log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

// Time-outs of a connection. A watch has none while it waits.
const (
	readHeaderTimeout = 10 * time.Second // a request line that drips is cut off
	readTimeout       = 30 * time.Second // 1 MiB from a very slow client still fits
	writeTimeout      = 30 * time.Second // a large listing to a very slow client still fits
	idleTimeout       = 5 * time.Minute  // longer than hosts' usual heartbeat intervals
	watchWriteTimeout = 30 * time.Second // for one event, or block of a backup, to a client that does not read
)

// stopTimeout bounds a graceful stop: running requests may end, watches are released
// at once. It leaves some of the ten seconds that supervisors usually give.
const stopTimeout = 6 * time.Second

// NewServer returns a server for the handler with the time-outs of a client port. It logs
// net/http's messages about clients at level debug, but panics and connections that cannot be
// accepted at a higher one.
func NewServer(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          stdlog.New(&serverLog{log: log}, "", 0),
	}
}

// Serve serves the handler on a listener until the context ends, and then stops within seconds: running requests may end,
// watches are released at once.
func Serve(ctx context.Context, l net.Listener, h http.Handler, log *slog.Logger) error {
	server := NewServer(h, log)
	return ServeWith(ctx, server, NewClientLimits(ClientLimitOptions{}).Bound(server, l), log)
}

// ServeWith is [Serve] with a server of the caller's, and a listener of [ClientLimits.Bound].
func ServeWith(ctx context.Context, server *http.Server, l net.Listener, log *slog.Logger) error {
	requests, releaseWatches := context.WithCancel(context.WithoutCancel(ctx))
	defer releaseWatches()
	server.BaseContext = func(net.Listener) context.Context { return requests }
	server.RegisterOnShutdown(releaseWatches)
	stopped := make(chan error, 1)
	stopWaiting := context.AfterFunc(ctx, func() {
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		err := server.Shutdown(limit)
		if errors.Is(err, context.DeadlineExceeded) {
			log.Warn("shutdown timed out; remaining requests were aborted", "timeout", stopTimeout.String())
			err = server.Close()
		}
		stopped <- err
	})
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		stopWaiting()
		return err
	}
	return <-stopped
}

// KeepLocal puts [LocalNames] before the handler of a port that listens on loopback alone.
func KeepLocal(l net.Listener, names []string, h http.Handler) http.Handler {
	if addr, ok := l.Addr().(*net.TCPAddr); ok && addr.IP.IsLoopback() {
		return LocalNames(names, h)
	}
	return h
}

// acceptPause is the least time between two log lines about connections that cannot be accepted.
// Without free file descriptors there are hundreds a second.
const acceptPause = 10 * time.Second

// serverLog sorts the lines of net/http by level.
type serverLog struct {
	log      *slog.Logger
	accepted atomic.Int64 // Unix time in nanoseconds of the last failure to accept that was logged
}

// Write takes one line.
func (l *serverLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	level := slog.LevelDebug
	switch {
	case strings.HasPrefix(text, "http: panic"):
		level = slog.LevelError
	case strings.HasPrefix(text, "http: Accept error"):
		now, last := time.Now().UnixNano(), l.accepted.Load()
		if now-last >= int64(acceptPause) && l.accepted.CompareAndSwap(last, now) {
			level = slog.LevelWarn
		}
	}
	l.log.Log(context.Background(), level, "http server", "text", text)
	return len(line), nil
}
