package haproxyapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
)

const (
	// cmdPrompt has HAProxy keep the connection, and end each reply with promptText.
	cmdPrompt  = "prompt"
	promptText = "\n> "
	// cmdIdleTimeout replaces the operator's "stats timeout" for one connection. A short one would cut a round, and with a long one, an
	// lbsync that hangs would keep an old worker alive.
	cmdIdleTimeout = "set timeout cli 10"

	// chunkSize is how many bytes fit into any socket's buffer.
	chunkSize = 4 << 10
	// masterBatch is how many commands share a line at the master's socket.
	masterBatch = 32
)

// A Connection stays with one worker until it is closed. It must be closed after an error, and a later command opens it again.
type Connection interface {
	Sender
	Close()
}

// A masterConnection addresses one worker through the master. It holds nothing open, because the master cuts its clients at a reload.
type masterConnection struct{ worker Worker }

func (c masterConnection) Send(ctx context.Context, command string, more ...string) (string, error) {
	if c.hasSuccessor(ctx) {
		return "", ErrReplaced
	}
	var replies strings.Builder
	for batch := range slices.Chunk(append([]string{command}, more...), masterBatch) {
		reply, err := c.worker.Send(ctx, batch[0], batch[1:]...)
		if err != nil && c.hasSuccessor(ctx) {
			return "", ErrReplaced
		}
		if err != nil {
			return "", err
		}
		replies.WriteString(reply)
	}
	return replies.String(), nil
}

// hasSuccessor reports whether the master has started a later worker. HAProxy 3.0 and later may never answer a command for one that is
// just exiting.
func (c masterConnection) hasSuccessor(ctx context.Context) bool {
	pid, err := NewestWorker(ctx, c.worker.Master)
	return err == nil && pid != c.worker.PID
}

func (masterConnection) Close() {}

// A statsConnection is an interactive session at the stats socket. Its level and modes would last until it is closed, and no command of
// lbsync changes them.
type statsConnection struct {
	socket Socket
	conn   *net.UnixConn // nil while closed
}

// NewConnection returns one to a stats socket. Its first command opens it.
func (s Socket) NewConnection() Connection { return &statsConnection{socket: s} }

// Send returns the replies without their prompts.
func (c *statsConnection) Send(ctx context.Context, command string, more ...string) (string, error) {
	commands := append([]string{command}, more...)
	if err := checkCommands(commands); err != nil {
		return "", err
	}
	return c.exchange(ctx, command, commands)
}

// exchange sends checked commands. An error quotes only the label.
func (c *statsConnection) exchange(ctx context.Context, label string, commands []string) (string, error) {
	var setup []string
	if c.conn == nil {
		conn, err := c.socket.dial()
		if err != nil {
			return "", err
		}
		c.conn = conn
		setup = []string{cmdPrompt, cmdIdleTimeout}
	}
	return c.socket.withTimeout(ctx, c.conn, label, func() (string, error) {
		// Each command has its own line: the number of prompts after a line with semicolons depends on HAProxy's version.
		if err := writeAhead(c.conn, strings.Join(slices.Concat(setup, commands), "\n")+"\n"); err != nil {
			return "", err
		}
		return readReplies(c.conn, len(setup), len(commands))
	})
}

func (c *statsConnection) Close() {
	if c.conn != nil {
		_ = c.conn.Close() // No reply is awaited.
		c.conn = nil
	}
}

// writeAhead writes a long text in the background, because HAProxy stops reading commands while nobody reads its replies.
func writeAhead(conn io.Writer, text string) error {
	if len(text) > chunkSize {
		go func() { _, _ = io.WriteString(conn, text) }() // If it fails, so does the read.
		return nil
	}
	_, err := io.WriteString(conn, text)
	return err
}

// readReplies skips some replies, and returns the next ones.
func readReplies(conn io.Reader, skip, count int) (string, error) {
	buffer := takeReplyBuffer()
	ends := make([]int, 0, skip+count)
	end := 0
	for range skip + count {
		var err error
		end, err = readToPrompt(conn, buffer, end)
		if err != nil {
			return "", err
		}
		ends = append(ends, end)
	}
	if end != buffer.Len() {
		return "", errExtraText
	}
	var replies strings.Builder
	replies.Grow(end)
	start := 0
	for i, end := range ends {
		if i >= skip {
			replies.Write(buffer.Bytes()[start : end-len(promptText)])
			replies.WriteByte('\n')
		}
		start = end
	}
	keepReplyBuffer(buffer)
	return replies.String(), nil
}

// readToPrompt fills the buffer until it has the whole reply that begins at start. It returns the position after the prompt.
func readToPrompt(conn io.Reader, buffer *bytes.Buffer, start int) (int, error) {
	searched := start
	for {
		text := buffer.Bytes()
		ending := promptText
		if bytes.HasPrefix(text[start:], []byte("# ")) { // A table ends with an empty line. Its check outputs may look like a prompt.
			ending = "\n" + promptText
		}
		if at := bytes.Index(text[searched:], []byte(ending)); at >= 0 {
			return searched + at + len(ending), nil
		}
		if len(text) > maxReply {
			return 0, errLongReply
		}
		searched = max(start, len(text)-len(ending))
		if err := readMore(conn, buffer); err != nil {
			return 0, err
		}
	}
}

func readMore(conn io.Reader, buffer *bytes.Buffer) error {
	buffer.Grow(chunkSize)
	free := buffer.AvailableBuffer()
	n, err := conn.Read(free[:cap(free)])
	buffer.Write(free[:n])
	if errors.Is(err, io.EOF) {
		return errTruncated
	}
	return err
}
