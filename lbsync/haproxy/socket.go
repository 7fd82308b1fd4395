package haproxy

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
	"syscall"
	"time"

	"rollcall/lbsync"
)

const (
	// commandTimeout limits the time for one command. With 4,000 servers, HAProxy 2.6 takes 0.4 ms for a change and 20
	// ms for the longest reply.
	commandTimeout = 4 * time.Second
	// dumpFactor gives more time to the commands that list all servers.
	dumpFactor = 3
	// maxReply is the longest accepted reply in bytes. Statistics have 300 to 500 for each server.
	maxReply = 64 << 20
	// maxCommand is the longest command that is sent, in bytes. HAProxy accepts 16 KiB.
	maxCommand = 2048
)

// errNotRunning means that no process listens at a socket.
var errNotRunning = errors.New("HAProxy is not responding")

// A replyError is an unexpected reply. It quotes the beginning.
type replyError struct {
	command, reply string
}

func (e *replyError) Error() string {
	return fmt.Sprintf("%s: HAProxy replied %q", e.command, shorten(e.reply))
}

// shorten cuts a text of HAProxy to a length that fits into an error.
func shorten(text string) string {
	const limit = 300
	text = strings.TrimSpace(text)
	if len(text) > limit {
		text = text[:limit] + "..."
	}
	return strings.ToValidUTF8(text, "?")
}

// A commandSender sends a command to HAProxy and returns its whole reply. Further commands run immediately after it.
type commandSender interface {
	send(ctx context.Context, command string, more ...string) (string, error)
}

// A socket is a CLI socket of HAProxy. Each command uses its own connection, which takes 0.13 ms, so that replies
// cannot be mixed up.
type socket struct {
	path    string
	timeout time.Duration // of one command
}

// send returns errNotRunning if no process listens. A reply is complete if HAProxy has closed the connection and the
// last line has its end.
func (s socket) send(ctx context.Context, command string, more ...string) (string, error) {
	commands := append([]string{command}, more...)
	for _, one := range commands {
		if err := checkCommand(one); err != nil {
			return "", err
		}
	}
	if command == cmdStat || command == cmdState || command == cmdTraffic {
		s.timeout *= dumpFactor
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", s.path)
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist) {
		return "", errNotRunning
	}
	if err != nil {
		return "", fmt.Errorf("HAProxy socket: %w", err)
	}
	defer func() { _ = conn.Close() }() // The reply was read already.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	reply, err := exchange(conn.(*net.UnixConn), strings.Join(commands, "; "))
	if errors.Is(err, os.ErrDeadlineExceeded) && command != cmdInfo { // A worker that cannot even tell its process id hangs.
		err = fmt.Errorf("%w: %w", lbsync.ErrBusy, err)
	}
	if err != nil {
		return "", fmt.Errorf("HAProxy socket: %s: %w", command, err)
	}
	return reply, nil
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
		return "", fmt.Errorf("response exceeds %d bytes", maxReply)
	case reply != "" && !strings.HasSuffix(reply, "\n"):
		return "", errors.New("truncated response")
	}
	keepReplyBuffer(buffer) // Not after an error: the reply may have been endless.
	return reply, nil
}

// replyBuffer keeps the buffer of the latest long reply for the next one: with thousands of servers, replies have megabytes. A
// [sync.Pool] would be empty after each garbage collection.
var replyBuffer = make(chan *bytes.Buffer, 1)

// minKeptBuffer keeps buffers of short replies, which are read meanwhile, from taking the place of the long one.
const minKeptBuffer = 64 << 10

func takeReplyBuffer() *bytes.Buffer {
	select {
	case b := <-replyBuffer:
		b.Reset()
		return b
	default:
		return new(bytes.Buffer)
	}
}

func keepReplyBuffer(b *bytes.Buffer) {
	if b.Cap() < minKeptBuffer {
		return
	}
	select {
	case replyBuffer <- b:
	default:
	}
}

// checkCommand rejects characters with a special meaning on HAProxy's CLI: semicolons and line feeds start another
// command, backslashes and quotes hide one, and << starts a payload.
func checkCommand(command string) error {
	if command == "" || len(command) > maxCommand {
		return fmt.Errorf("invalid HAProxy command length: %d bytes", len(command))
	}
	for _, r := range command {
		if notPlain(r) && r != ' ' {
			return fmt.Errorf("HAProxy command %q contains an invalid character", command)
		}
	}
	return nil
}
