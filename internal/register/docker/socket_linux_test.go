package docker

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rollcall/internal/register/agent"
	"rollcall/lbsync/lbtest"
)

// newListener is a line of /proc/net/unix.
const newListener = "0000000000000000: 00000002 00000000 00010000 0001 01 41234 /run/docker.sock\n"

// serveMounted serves on a socket, and returns a path that keeps its inode as a mount does.
func serveMounted(t *testing.T, handler http.HandlerFunc) (mounted string, server *http.Server) {
	t.Helper()
	path := filepath.Join(lbtest.ShortDir(t), "docker.sock")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", path)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	server = &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }() // It ends with an error.
	t.Cleanup(func() { server.Close(); unix.Close(fd) })
	return fmt.Sprint("/proc/self/fd/", fd), server
}

// An agent with a stale socket says so. It continues while Docker is away, and exits when Docker is back.
func TestStaleSocket(t *testing.T) {
	t.Parallel()
	f := &fakeEngine{product: docker28, t: t, events: make(chan string), found: make(chan agent.Found)}
	mounted, server := serveMounted(t, f.serve)
	f.container.Store(&mockContainer{listed: listed, mount: mounted, restart: "always"})
	proc := newProc(t, strings.Replace(newListener, "/run", "/run/user/1000", 1))
	var exits atomic.Bool
	f.follow("unix://"+mounted, func(e *Engine) {
		e.socket.proc, e.socket.delay, e.Exit = proc, 0, func(error) { exits.Store(true) }
	})
	f.staysIn("up")
	go func() {
		for range f.found {
			continue
		}
	}()
	server.Close()
	lbtest.Eventually(t, requestTimeout, "a warning", func() bool { return f.log.Has("WARN", "socket is stale") })
	if exits.Load() {
		t.Fatal("the agent exits while nothing can restart it")
	}
	write(t, proc+"/net/unix", newListener)
	lbtest.Eventually(t, requestTimeout, "the exit", exits.Load)
}

func TestExitNeedsRestartPolicy(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]bool{"always": true, "unless-stopped": true, "no": false} {
		f := &fakeEngine{product: docker28, t: t}
		f.container.Store(&mockContainer{listed: listed, mount: "/run/docker.sock", restart: policy})
		e, err := New("tcp://"+lbtest.Serve(t, "127.0.0.1:0", f.serve), agent.Defaults(), nil)
		if err != nil {
			t.Fatal(err)
		}
		m := mountedSocket{path: "/var/run/docker.sock", proc: newProc(t, newListener), delay: time.Hour}
		if m.learn(t.Context(), &api{client: e.client}); m.needsRestart() {
			t.Errorf("%s: the new engine gets no time", policy)
		}
		if m.delay = 0; m.needsRestart() != want {
			t.Errorf("%s: want %t", policy, want)
		}
	}
}

// newProc returns the procfs of an agent in a container.
func newProc(t *testing.T, sockets string) string {
	t.Helper()
	dir := t.TempDir()
	write(t, dir+"/self/mountinfo", "712 690 8:1 /var/lib/docker/containers/"+strings.Repeat("a", 64)+"/hostname /etc/hostname rw,relatime - ext4 /dev/sda1 rw\n")
	write(t, dir+"/net/unix", sockets)
	return dir
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}
