package haproxy

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
)

// A worker in a container reports an id that any process outside may have.
func TestWorkerIDOfAnotherNamespace(t *testing.T) {
	t.Parallel()
	testenv.Root(t)
	config, port := filepath.Join(t.TempDir(), "haproxy.cfg"), lbtest.FreePort(t)
	writeFile(t, config, bootstrapAt(port))
	starter := lbtest.Start(t, "unshare", "--pid", "--fork", "--kill-child", lbtest.Program(t, "haproxy"), "-W", "-f", config)
	var pids pidSet
	lbtest.Eventually(t, waitLimit, "master and worker run", func() bool {
		pids = findProcesses(config)
		return len(pids) == 2 && pids.serves()
	})
	pids[starter.PID] = false
	for pid := range pids {
		var s sighting
		s.update(pid, config)
		if _, visible := visibleSiblings(pid); visible || !s.isHidden() {
			p, _ := procs.Find(pid)
			t.Errorf("%q counts as the worker", p.Title)
		}
	}
}

// A lateCloser is a [socket] on a busy machine: the master replies before the client closes its half, and runs again only when the client
// has left.
type lateCloser struct {
	t   *testing.T
	rig *liveRig
}

func (c lateCloser) Send(ctx context.Context, command string, more ...string) (string, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: c.rig.conf.MasterSocket})
	if err != nil {
		return "", err
	}
	_ = conn.SetDeadline(time.Now().Add(waitLimit))
	_, _ = io.WriteString(conn, strings.Join(append([]string{command}, more...), "; ")+"\n")
	reply, err := io.ReadAll(conn)
	if err == nil {
		_, err = haproxyapi.ReadProcesses(ctx, c.rig.driver.master) // The master has finished its turn, and has a free connection.
	}
	master := c.rig.daemon.PID
	_ = unix.Kill(master, unix.SIGSTOP)
	lbtest.Eventually(c.t, waitLimit, "the master is suspended", func() bool { return procs.IsSuspended(master, "haproxy") })
	_ = conn.CloseWrite()
	_ = conn.Close()
	_ = unix.Kill(master, unix.SIGCONT)
	return string(reply), err
}

// Commands to a worker that has exited, but that the master still lists, do not use up the master's ten connections.
func TestCommandsToAnExitedWorker(t *testing.T) {
	t.Parallel()
	testenv.Root(t)
	r := newLiveRig(t, nil, "127.0.0.2:1")
	pid, err := haproxyapi.NewestWorker(t.Context(), r.driver.master)
	if err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread() // The master learns of the exit only after the tracing thread.
	defer runtime.UnlockOSThread()
	if err := unix.PtraceSeize(pid); err != nil {
		t.Fatal(err)
	}
	_ = unix.Kill(pid, unix.SIGKILL)
	defer func() { _, _ = unix.Wait4(pid, nil, unix.WALL, nil) }()
	if err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT|unix.WALL, nil); err != nil {
		t.Fatal(err)
	}
	for i := range 600 { // Only some commands leak a connection, and fewer on a busy machine.
		more := []string{haproxyapi.CmdInfo}[:i%2]
		if _, err := (haproxyapi.Worker{Master: lateCloser{t, r}, PID: pid}).Send(t.Context(), haproxyapi.CmdInfo, more...); err != nil {
			t.Fatalf("command %d: %v", i, err)
		}
	}
}
