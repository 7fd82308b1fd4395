package lbtest

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A SocketFault is how a Relay misbehaves.
type SocketFault int

const (
	// NoFault passes everything on.
	NoFault SocketFault = iota
	// Hangs accepts, takes the command and never answers.
	Hangs
	// Garbage answers with bytes that mean nothing.
	Garbage
	// Half carries out the command and breaks off in the middle of its answer.
	Half
	// Missing has no socket file.
	Missing
	// Refuses has a socket file, and nobody listens.
	Refuses
	// StatHangs is Hangs for "show stat" alone.
	StatHangs
)

// A Relay is a socket in front of a balancer's socket. It passes commands and answers on, remembers
// the commands, and misbehaves when told to.
type Relay struct {
	path, to string
	working  sync.WaitGroup

	mu       sync.Mutex // guards what follows
	fault    SocketFault
	listener *net.UnixListener
	released chan struct{} // closed when the fault ends
	commands []string
}

// NewRelay listens at path for what is meant for the socket at to, until the test ends.
func NewRelay(t *testing.T, path, to string) *Relay {
	t.Helper()
	r := &Relay{path: path, to: to}
	r.Set(t, NoFault)
	t.Cleanup(func() {
		r.Set(t, Missing)
		r.working.Wait()
	})
	return r
}

// Set has the relay misbehave from now on.
func (r *Relay) Set(t *testing.T, fault SocketFault) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = fault
	if r.released != nil {
		close(r.released)
	}
	r.released = make(chan struct{})
	if r.listener != nil {
		_ = r.listener.Close() // Connections that wait in it are lost, as when a process dies.
		r.listener = nil
	}
	if err := os.Remove(r.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	if fault == Missing {
		return
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: r.path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	listener.SetUnlinkOnClose(false)
	if fault == Refuses {
		_ = listener.Close() // The file stays.
		return
	}
	r.listener = listener
	r.working.Go(func() { r.accept(listener) })
}

// Commands are those that have come in so far.
func (r *Relay) Commands() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.commands)
}

func (r *Relay) accept(listener *net.UnixListener) {
	for {
		conn, err := listener.AcceptUnix()
		if err != nil {
			return
		}
		r.working.Go(func() { r.serve(conn) })
	}
}

// serve answers one connection. That either side goes away at any moment is normal here.
func (r *Relay) serve(conn *net.UnixConn) {
	defer func() { _ = conn.Close() }()
	lines := bufio.NewReader(conn)
	start, _ := lines.Peek(len(promptCommand))
	balancer := upstream{path: r.to, isInteractive: string(start) == promptCommand}
	defer balancer.close()
	read := readWhole
	if balancer.isInteractive {
		read = readBatch
	}
	for {
		commands, err := read(lines)
		if err != nil {
			return
		}
		fault, released := r.record(commands)
		switch fault {
		case Hangs, StatHangs:
			<-released
			return
		case Garbage:
			_, _ = io.WriteString(conn, "\x00\xff\x1b[31m \xc3\x28 "+strings.Repeat("#<PID> 1\n", 50))
			return
		case Half, NoFault, Missing, Refuses:
		}
		reply, isOpen := balancer.ask(commands)
		if fault == Half {
			_, _ = conn.Write(reply[:len(reply)/2])
			return
		}
		_, _ = conn.Write(reply)
		if !isOpen {
			return
		}
	}
}

// readWhole returns all that a client sends as one command.
func readWhole(lines *bufio.Reader) ([]string, error) {
	command, _ := io.ReadAll(lines)
	if len(command) == 0 { // The client has timed out before it wrote.
		return nil, io.EOF
	}
	return []string{string(command)}, nil
}

// readBatch returns the lines that have arrived together. They must stay together: HAProxy has 3 ms for those that start a first check.
func readBatch(lines *bufio.Reader) (commands []string, err error) {
	for len(commands) == 0 || lines.Buffered() > 0 {
		command, err := lines.ReadString('\n')
		if err != nil {
			return nil, err
		}
		commands = append(commands, command)
	}
	return commands, nil
}

// record remembers commands, and returns the fault that applies to them.
func (r *Relay) record(commands []string) (fault SocketFault, released <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commands = append(r.commands, commands...)
	if r.fault == StatHangs && !slices.Contains(commands, "show stat\n") {
		return NoFault, r.released
	}
	return r.fault, r.released
}

// prompt ends each answer on a connection that began with promptCommand.
const (
	prompt        = "\n> "
	promptCommand = "prompt\n"
)

// An upstream is the connection to the balancer for one client.
type upstream struct {
	path          string
	isInteractive bool
	conn          *net.UnixConn // nil before the first command
}

// ask returns as much as the balancer answers, and whether it takes another command.
func (u *upstream) ask(commands []string) (reply []byte, isOpen bool) {
	if u.conn == nil {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: u.path, Net: "unix"})
		if err != nil {
			return nil, false
		}
		u.conn = conn
	}
	_, _ = io.WriteString(u.conn, strings.Join(commands, ""))
	if !u.isInteractive {
		_ = u.conn.CloseWrite()
		reply, _ = io.ReadAll(u.conn)
		return reply, false
	}
	chunk := make([]byte, 4096)
	for bytes.Count(reply, []byte(prompt)) < len(commands) {
		n, err := u.conn.Read(chunk)
		if err != nil {
			return reply, false
		}
		reply = append(reply, chunk[:n]...)
	}
	return reply, true
}

func (u *upstream) close() {
	if u.conn != nil {
		_ = u.conn.Close()
	}
}
