package haproxyapi

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// serve listens at a socket, and hands each connection to talk with the first text that arrives.
func serve(t *testing.T, talk func(conn net.Conn, text string)) string {
	t.Helper()
	path := lbtest.ShortDir(t) + "/s"
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			text := make([]byte, 4096)
			n, _ := conn.Read(text) // The client sees what is missing.
			talk(conn, strings.TrimSpace(string(text[:n])))
			conn.Close()
		}
	}()
	return path
}

// Characters that start another command, a payload or a quotation are never sent to HAProxy.
func TestCommandsThatAreNotSent(t *testing.T) {
	path := serve(t, func(_ net.Conn, command string) { t.Errorf("%q was sent", command) })
	for _, command := range []string{
		"", "show info;disable frontend f", "show info\ndisable frontend f", "add server a/b 10.0.0.1:80\r", `a\ b`, "set x <<",
		"a 'b'", `a "b"`, "a\x00", "é", "a\tb", "a $HOME", "a {b}", "a # b", strings.Repeat("a", maxCommand+1),
	} {
		if _, err := (Socket{path, time.Second}).Send(context.Background(), command); err == nil {
			t.Errorf("%q: no error", command)
		}
		if _, err := (Socket{path, time.Second}).NewConnection().Send(t.Context(), CmdInfo, command); err == nil {
			t.Errorf("%q: no error in a round", command)
		}
	}
}

// HAProxy 2.6 starts its idle timer on only some connections, so a test with the real one can miss that the operator's timeout applies.
func TestConnectionSetsItsIdleTimeout(t *testing.T) {
	path := serve(t, func(conn net.Conn, text string) {
		if before, _, _ := strings.Cut(text, CmdInfo); !strings.Contains(before, cmdIdleTimeout+"\n") {
			t.Errorf("the connection begins with %q", text)
		}
		_, _ = io.WriteString(conn, strings.Repeat(promptText, strings.Count(text, "\n")+1)) // The client sees what is missing.
	})
	connection := Socket{path, time.Second}.NewConnection()
	defer connection.Close()
	if _, err := connection.Send(t.Context(), CmdInfo); err != nil {
		t.Error(err)
	}
}

// The statistics of 50,000 busy servers are read as a whole, and something endless is not. It runs alone: on a busy machine, copying them
// stalls the whole process for seconds, with the hosts of other tests.
func TestLongReplies(t *testing.T) {
	testenv.Long(t)
	row := strings.Repeat("1234567,", 62) + "\n"
	path := serve(t, func(conn net.Conn, command string) {
		rows, err := strconv.Atoi(command)
		for ; rows > 0 && err == nil; rows -= 1000 {
			_, err = io.WriteString(conn, strings.Repeat(row, min(rows, 1000)))
		}
	})
	if reply, err := (Socket{path, time.Minute}).Send(t.Context(), "50000"); err != nil || len(reply) != 50_000*len(row) {
		t.Errorf("%d bytes, %v", len(reply), err)
	}
	if reply, err := (Socket{path, time.Minute}).Send(t.Context(), strconv.Itoa(maxReply/len(row)+1)); err == nil {
		t.Errorf("%d bytes are taken", len(reply))
	}
}

func TestReadReplies(t *testing.T) {
	for text, want := range map[string]string{ // Empty is an error.
		"\n> \n> Server deleted.\n> ":       "\nServer deleted.\n",
		"refused\n\n> a > b\n\n> \n> ":      "a > b\n\n\n",
		"\n> # a,b\n1,\"x\n> y\"\n\n> \n> ": "# a,b\n1,\"x\n> y\"\n\n\n",
		"\n> \n> half\n":                    "",
		"Unknown command\n\n":               "",
	} {
		for _, conn := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			if got, err := readReplies(conn, 1, 2); got != want || (err != nil) != (want == "") {
				t.Errorf("%q: got %q, %v", text, got, err)
			}
		}
	}
	if got, err := readReplies(strings.NewReader("a\n> b\n\n> "), 0, 1); err == nil {
		t.Errorf("a prompt too many: got %q", got)
	}
}

// HAProxy repeats the lines of a payload that it has taken for commands. They can be a private key.
func TestNothingQuotesAPayload(t *testing.T) {
	const echo = "+ + Unknown command: 'SECRET', but maybe\n'SECRET'\n\n> "
	for name, c := range map[string]struct{ payload, reply, want string }{ // An empty want is an error.
		"an echo":       {"SECRET\n", echo, "Unknown command\n"},
		"two echoes":    {"SECRET\nSECRET\n", echo + echo, "Unknown command\n"},
		"no reply":      {"SECRET\n", "", ""},
		"an empty line": {"a\n\nSECRET\n", echo, ""},
		"an open line":  {"SECRET", echo, ""},
	} {
		path := serve(t, func(conn net.Conn, text string) {
			if strings.Contains(text, "\n\nSECRET") {
				t.Errorf("%s: a line of the payload was sent as a command", name)
			}
			_, _ = io.WriteString(conn, "\n> \n> "+c.reply) // The client sees what is missing.
		})
		r := &Round{conn: Socket{path, time.Second}.NewConnection(), isConnected: true}
		reply, err := r.SendPayload(t.Context(), "set ssl cert a.pem", c.payload)
		got := fmt.Sprint(reply, err)
		if strings.Contains(got, "SECRET") || reply != c.want || (err != nil) != (c.want == "") || r.isConnected && err == nil {
			t.Errorf("%s: got %q, and the connection is open: %t", name, got, r.isConnected)
		}
	}
}
