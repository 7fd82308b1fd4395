package httpapi

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// hasLeft tells whether the other side has closed a connection, or its direction of it. It looks
// past what the other side has sent before and nobody has read.
func hasLeft(c net.Conn) bool {
	left := false
	control(c, func(fd int) {
		look := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}} //nolint:gosec // a file descriptor fits
		n, err := unix.Poll(look, 0)
		left = err == nil && n > 0
	})
	return left
}

// isStale reports whether a connection was reset, or has received no data for some time.
func isStale(c net.Conn, d time.Duration) (stale bool) {
	control(c, func(fd int) {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		stale = err == nil && (info.State == unix.BPF_TCP_CLOSE || time.Duration(info.Last_data_recv)*time.Millisecond >= d)
	})
	return stale
}

// giveUpAfter has the kernel break a connection whose other side has acknowledged nothing for
// some time: neither data, nor the probes that a silent connection gets. A few of those may be lost.
func giveUpAfter(c net.Conn, d time.Duration) {
	control(c, func(fd int) { // without these options it takes minutes
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(d.Seconds())/6)
	})
}

// control calls f with the file descriptor of a connection that has one.
func control(c net.Conn, f func(fd int)) {
	if c, ok := c.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // fails when the connection is closed
		}
	}
}
