package haproxy

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/haproxyapi"
)

// fakeSocket listens and hands each connection to talk, after one command has been read.
func fakeSocket(t *testing.T, talk func(conn net.Conn, command string)) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "hx") //nolint:usetesting // Those of t.TempDir are too long for a socket's path.
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "s")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = listener.Close()  // Nobody listens any more after this.
		_ = os.RemoveAll(dir) // What is left lies in the system's directory for that.
	})
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }() // The client sees what is missing.
				buf := make([]byte, 4096)
				n, _ := conn.Read(buf) // As above.
				talk(conn, strings.TrimSpace(string(buf[:n])))
			}()
		}
	}()
	return path
}

// If another program listens at the socket, send fails within the time limit of a command.
func TestSocketOfSomethingElse(t *testing.T) {
	t.Parallel()
	say := func(text string) func(net.Conn, string) {
		return func(conn net.Conn, _ string) { _, _ = conn.Write([]byte(text)) } // The client sees what is missing.
	}
	for name, talk := range map[string]func(net.Conn, string){
		"hangs":    func(net.Conn, string) { <-t.Context().Done() },
		"partial":  func(conn net.Conn, _ string) { say("Name: HAProxy\nPid: 1")(conn, ""); <-t.Context().Done() },
		"drips":    drip,
		"cut off":  say("Name: HAProxy\nPid: 1"),
		"garbage":  say("\x00\xff\xfe garbage\n"),
		"silent":   say(""),
		"empty":    say("\n"),
		"half way": halfWay,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := driverOf(t, fakeSocket(t, talk))
			d.runtime.Stats = haproxyapi.Socket{Path: d.conf.RuntimeSocket, Timeout: 300 * time.Millisecond}.NewConnection
			ctx, cancel := context.WithTimeout(t.Context(), syncTimeout-time.Second)
			defer cancel()
			if live, err := d.Sync(ctx, renderOne(t, d)); err == nil || ctx.Err() != nil {
				t.Errorf("%+v, %v; the test's context: %v", live, err, ctx.Err())
			}
		})
	}
}

// drip answers without ever coming to an end.
func drip(conn net.Conn, _ string) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for range tick.C {
		if _, err := conn.Write([]byte("Name: HAProxy\n")); err != nil {
			return
		}
	}
}

// halfWay is a HAProxy whose statistics break off. The client sees what is missing after an error.
func halfWay(conn net.Conn, _ string) {
	_, _ = io.WriteString(conn, "\n> \n> Variable not found.\n\n> Name: HAProxy\nPid: 1\n\n> ")
	_, _ = conn.Read(make([]byte, 4096))
	_, _ = io.WriteString(conn, "# pxname,svname,scur,slim,status,bck,type\nfrontends,BACKEND,0,0,UP,0,1\n")
}

func driverOf(t *testing.T, path string) *Driver {
	t.Helper()
	d := newDriver(t, Settings{Bind: ":80", RuntimeSocket: path, Services: []string{"frontends"}}, Options{})
	return d.(*Driver)
}

func renderOne(t *testing.T, d *Driver) []byte {
	t.Helper()
	file, err := d.Render([]pool.Pool{poolOf(t, "frontends", "10.0.1.1")})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestNobodyListens(t *testing.T) {
	d := driverOf(t, filepath.Join(t.TempDir(), "none"))
	if live, err := d.Sync(t.Context(), renderOne(t, d)); err != nil || live.Running || live.FileUnknown {
		t.Errorf("%+v %v", live, err)
	}
	if plan, err := d.Plan(t.Context(), renderOne(t, d)); err != nil || plan.Running {
		t.Errorf("%+v %v", plan, err)
	}
}

func TestBlind(t *testing.T) {
	d := newDriver(t, Settings{Bind: ":80"}, Options{})
	if live, err := d.Sync(t.Context(), renderOne(t, d.(*Driver))); err != nil || !live.FileUnknown {
		t.Errorf("without a socket: %+v %v", live, err)
	}
	if live, err := driverOf(t, "/nobody").Sync(t.Context(), []byte("backend a\n")); err != nil || !live.FileUnknown {
		t.Errorf("without a marker: %+v %v", live, err)
	}
}

func TestBadSocketPaths(t *testing.T) {
	for _, path := range []string{"rt.sock", "/run/a b", "/run/a\nlua-load x", "/run/a#", "/run/$HOME", `/run/"a"`} {
		for _, conf := range []Settings{{Bind: ":80", RuntimeSocket: path}, {Bind: ":80", MasterSocket: path}} {
			if _, err := NewTarget(conf, Options{}); err == nil {
				t.Errorf("%q is accepted", path)
			}
		}
	}
}
