package haproxyapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/live"
)

const (
	// CommandTimeout limits the time for one command. With 4,000 servers, HAProxy 2.6 takes 0.4 ms for a change and 20
	// ms for the longest reply.
	CommandTimeout = 4 * time.Second
	// slowFactor gives more time to the commands that list all servers, or handle certificates.
	slowFactor = 3
	// maxReply is the longest accepted reply in bytes. Statistics have 300 to 500 for each server.
	maxReply = 64 << 20
	// maxCommand is the longest command that is sent, in bytes. HAProxy accepts 16 KiB.
	maxCommand = 2048
)

// The queries that this package knows.
const (
	CmdInfo  = "show info"
	CmdState = "show servers state"
	CmdStat  = "show stat"
	// CmdTraffic asks for the statistics of frontends, backends and servers.
	CmdTraffic = "show stat -1 7 -1"
)

var (
	// ErrNotRunning means that no process listens at a socket, or that no worker serves.
	ErrNotRunning = errors.New("HAProxy is not responding")
	errLongReply  = fmt.Errorf("response exceeds %d bytes", maxReply)
	errExtraText  = errors.New("unexpected text after the response")
	errTruncated  = errors.New("truncated response")
)

// A Sender sends a command to HAProxy and returns its whole reply. Further commands run immediately after it.
type Sender interface {
	Send(ctx context.Context, command string, more ...string) (string, error)
}

// A Socket is a CLI socket of HAProxy.
type Socket struct {
	Path    string
	Timeout time.Duration // of one command
}

// NewSocket returns one with the usual time limit.
func NewSocket(path string) Socket { return Socket{path, CommandTimeout} }

// Send uses a connection of its own. A reply is complete if HAProxy has closed the connection and the last line has its end.
func (s Socket) Send(ctx context.Context, command string, more ...string) (string, error) {
	commands := append([]string{command}, more...)
	if err := checkCommands(commands); err != nil {
		return "", err
	}
	conn, err := s.dial()
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }() // The reply was read already.
	return s.withTimeout(ctx, conn, command, func() (string, error) { return exchange(conn, strings.Join(commands, "; ")) })
}

// dial returns ErrNotRunning if no process listens. It never waits: if the listener's queue is full, it fails.
func (s Socket) dial() (*net.UnixConn, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: s.Path, Net: "unix"})
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotRunning
	}
	if err != nil {
		return nil, fmt.Errorf("HAProxy socket: %w", err)
	}
	return conn, nil
}

// withTimeout calls talk, and interrupts it when the time for the command is over or ctx ends.
func (s Socket) withTimeout(ctx context.Context, conn net.Conn, command string, talk func() (string, error)) (string, error) {
	if ctx.Err() != nil {
		return "", fmt.Errorf("HAProxy socket: %w", ctx.Err())
	}
	timeout := s.Timeout
	if isSlow(command) {
		timeout *= slowFactor
	}
	_ = conn.SetDeadline(time.Now().Add(timeout)) // If the connection is closed, talk fails.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	reply, err := talk()
	wasInterrupted := !stop()
	if wasInterrupted && err == nil { // The interruption must not hit the next command.
		err = os.ErrDeadlineExceeded
	}
	isTrivial := command == CmdInfo || command == CmdGeneration // A worker that cannot even answer these hangs.
	if errors.Is(err, os.ErrDeadlineExceeded) && !isTrivial {
		err = fmt.Errorf("%w: %w", live.ErrBusy, err)
	}
	if err != nil {
		return "", fmt.Errorf("HAProxy socket: %s: %w", command, err)
	}
	return reply, nil
}

func isSlow(command string) bool {
	return command == CmdStat || command == CmdState || command == CmdTraffic || strings.Contains(command, " ssl ")
}

// exchange sends a command and reads the whole reply. The master closes its socket only after this side has closed its
// half.
func exchange(conn *net.UnixConn, command string) (string, error) {
	if _, err := io.WriteString(conn, command+"\n"); err != nil {
		return "", err
	}
	if err := conn.CloseWrite(); err != nil {
		return "", err
	}
	buffer := takeReplyBuffer()
	_, err := buffer.ReadFrom(io.LimitReader(conn, maxReply+1))
	reply := buffer.String()
	switch {
	case err != nil:
		return "", err
	case len(reply) > maxReply:
		return "", errLongReply
	case reply != "" && !strings.HasSuffix(reply, "\n"):
		return "", errTruncated
	}
	keepReplyBuffer(buffer) // Not after an error: the reply may have been endless.
	return reply, nil
}

// replyBuffer keeps one buffer for the next reply: with thousands of servers, replies have megabytes. A [sync.Pool] would be empty after
// each garbage collection.
var replyBuffer atomic.Pointer[bytes.Buffer]

func takeReplyBuffer() *bytes.Buffer {
	b := replyBuffer.Swap(nil)
	if b == nil {
		return new(bytes.Buffer)
	}
	b.Reset()
	return b
}

// keepReplyBuffer keeps the larger buffer if two replies were read at the same time.
func keepReplyBuffer(b *bytes.Buffer) {
	size := b.Cap()
	other := replyBuffer.Swap(b)
	if other != nil && other.Cap() > size {
		replyBuffer.Store(other)
	}
}

func checkCommands(commands []string) error {
	for _, command := range commands {
		if err := CheckCommand(command); err != nil {
			return err
		}
	}
	return nil
}

// CheckCommand rejects characters with a special meaning on HAProxy's CLI: semicolons and line feeds start another
// command, backslashes and quotes hide one, and << starts a payload.
func CheckCommand(command string) error {
	if command == "" || len(command) > maxCommand {
		return fmt.Errorf("invalid HAProxy command length: %d bytes", len(command))
	}
	for _, r := range strings.Replace(command, " #0x", " ", 1) { // That begins the reference of an entry in a map.
		if !haproxyconf.IsPlain(r) && r != ' ' {
			return fmt.Errorf("HAProxy command %q contains an invalid character", command)
		}
	}
	return nil
}
