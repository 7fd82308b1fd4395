package nodetest

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// Systemd is the receiving end of NOTIFY_SOCKET.
type Systemd struct {
	path   string
	conn   *net.UnixConn
	status string // the latest line with STATUS=
}

// NewSystemd listens until the test ends.
func NewSystemd(t *testing.T) *Systemd {
	t.Helper()
	dir, err := os.MkdirTemp("", "notify") //nolint:usetesting // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "s")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		os.RemoveAll(dir)
	})
	return &Systemd{path: path, conn: conn}
}

// Env is the variable with which a process finds it.
func (s *Systemd) Env() string { return "NOTIFY_SOCKET=" + s.path }

// Lookup is an environment for this process, with a watchdog that wants a message every ten milliseconds.
func (s *Systemd) Lookup(name string) (string, bool) {
	value, ok := map[string]string{"NOTIFY_SOCKET": s.path, "WATCHDOG_USEC": "20000"}[name]
	return value, ok
}

// Until returns all lines up to the given one.
// The current status counts too: it is sent once, which can be before or after READY=1.
func (s *Systemd) Until(t *testing.T, want string) (lines []string) {
	t.Helper()
	buffer := make([]byte, 4096)
	if err := s.conn.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	for !strings.HasPrefix(s.status, want) && !slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, want) }) {
		n, err := s.conn.Read(buffer)
		if err != nil {
			t.Fatalf("no %s: %v; got %q", want, err, lines)
		}
		lines = append(lines, s.receive(buffer[:n])...)
	}
	return lines
}

// receive returns the lines of a message, and notes its status.
func (s *Systemd) receive(message []byte) []string {
	lines := strings.Split(string(message), "\n")
	for _, line := range lines {
		if strings.HasPrefix(line, "STATUS=") {
			s.status = line
		}
	}
	return lines
}

// Waiting returns the lines that have come already.
func (s *Systemd) Waiting(t *testing.T) (lines []string) {
	t.Helper()
	raw, err := s.conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 4096)
	err = raw.Control(func(fd uintptr) { // The socket does not block. A short deadline could pass before the read begins.
		for n, err := syscall.Read(int(fd), buffer); err == nil; n, err = syscall.Read(int(fd), buffer) {
			lines = append(lines, s.receive(buffer[:n])...)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

// Follow reads all messages until the test ends. The function returns the latest status.
func (s *Systemd) Follow() (status func() string) {
	var latest atomic.Value
	latest.Store("")
	go func() {
		buffer := make([]byte, 4096)
		for n, err := s.conn.Read(buffer); err == nil; n, err = s.conn.Read(buffer) {
			if _, text, ok := strings.Cut(string(buffer[:n]), "STATUS="); ok {
				latest.Store(text)
			}
		}
	}()
	return func() string { return latest.Load().(string) }
}
