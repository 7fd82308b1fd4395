package procs

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
)

// connected returns both ends of a connection on which a request of 5 bytes got a response of 3.
func connected(t *testing.T, addr string) (client, server net.Conn) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() }) // Nothing depends on it, here and below.
	if client, err = new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	pass(t, client, server, "hello")
	pass(t, server, client, "yes")
	return client, server
}

func pass(t *testing.T, from, to net.Conn, text string) {
	t.Helper()
	_, err1 := io.WriteString(from, text)
	_, err2 := io.ReadFull(to, make([]byte, len(text)))
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
}

// connTo finds this process's connection to an address.
func connTo(t *testing.T, addr net.Addr) (c Conn, fd int, inode Inode) {
	t.Helper()
	sockets, err1 := Sockets(os.Getpid())
	network, err2 := ReadNetwork()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	for inode, fd := range sockets {
		if c := network.Conns[inode]; c.Remote == netip.MustParseAddrPort(addr.String()) {
			return c, fd, inode
		}
	}
	t.Fatalf("no connection to %v", addr)
	return c, 0, 0
}

func TestCountersOfAConnection(t *testing.T) {
	began := time.Now()
	client, server := connected(t, "127.0.0.2:0")
	out, _, _ := connTo(t, client.RemoteAddr())
	in, _, _ := connTo(t, server.RemoteAddr())
	longest := time.Since(began) + time.Second
	if !out.Outgoing || !out.Established || out.Sent != 5 || out.Received != 3 || out.SentSegments != 1 || max(out.SinceSent, out.SinceReceived) > longest {
		t.Errorf("the client's: %+v", out)
	}
	if in.Outgoing || in.Sent != 3 || in.Received != 5 {
		t.Errorf("the server's: %+v", in)
	}
}

// A file descriptor may stand for another connection by now.
func TestShutdown(t *testing.T) {
	client, server := connected(t, "127.0.0.2:0")
	_, fd, inode := connTo(t, client.RemoteAddr())
	if err := Shutdown(os.Getpid(), fd, inode+1); err != nil {
		t.Fatal(err)
	}
	pass(t, client, server, "still there")
	if err := Shutdown(os.Getpid(), fd, inode); err != nil {
		t.Fatal(err)
	}
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("got %v", err)
	}
}

func TestUsers(t *testing.T) {
	testenv.Root(t)
	const nobody = 65534
	worker := startSleeper(t, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody}})
	if got := Users([]int{worker, worker, -1}); !slices.Equal(got, []uint32{nobody}) {
		t.Errorf("the processes have the users %v", got)
	}
	client, _ := connected(t, "127.0.0.1:0")
	_, fd, _ := connTo(t, client.RemoteAddr())
	if err := syscall.Fchown(fd, nobody, -1); err != nil {
		t.Fatal(err)
	}
	if conn, _, _ := connTo(t, client.RemoteAddr()); conn.User != nobody {
		t.Errorf("the connection has the user %d", conn.User)
	}
}

func TestHasOtherNetwork(t *testing.T) {
	testenv.Root(t)
	for flags, want := range map[uintptr]bool{syscall.CLONE_NEWNS: false, syscall.CLONE_NEWNET: true} {
		if got := HasOtherNetwork(startSleeper(t, &syscall.SysProcAttr{Cloneflags: flags})); got != want {
			t.Errorf("with the clone flags %#x: %v", flags, got)
		}
	}
}

func startSleeper(t *testing.T, attr *syscall.SysProcAttr) (pid int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sleep", "600")
	cmd.SysProcAttr = attr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // The context kills it.
	return cmd.Process.Pid
}
