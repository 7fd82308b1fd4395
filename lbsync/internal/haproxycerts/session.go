package haproxycerts

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"time"
)

const (
	commandTimeout = 10 * time.Second
	// prompt ends each reply.
	prompt = "\n> "
	// maxReplies limits what one session reads, in bytes.
	maxReplies = 256 << 20
)

var (
	errStopped  = errors.New("HAProxy is not running")
	errReplaced = errors.New("HAProxy was reloaded, or has closed its socket")
)

// A refusal is an unexpected reply. The session can continue after it.
type refusal string

func (r refusal) Error() string { return string(r) }

// echo matches what HAProxy repeats of a payload that it has taken for commands. That can be a part of a private key.
var echo = regexp.MustCompile(`(?s)(Unknown command).*`)

func refusalOf(command, reply string) refusal {
	reply = echo.ReplaceAllString(strings.TrimLeft(reply, "+ "), "$1")
	return refusal(fmt.Sprintf("%s: HAProxy replied %.300q", withoutPayload(command), strings.Join(strings.Fields(reply), " ")))
}

func withoutPayload(command string) string {
	line, _, _ := strings.Cut(command, " <<")
	return line
}

// A session is a connection to the runtime socket. It stays with one worker, also during a reload.
type session struct {
	conn    net.Conn
	replies *bufio.Reader
	unwatch func() bool
	// process identifies the worker. In a container, the pid alone is the same after a restart.
	process string
}

func openSession(ctx context.Context, path string) (*session, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist) {
		return nil, errStopped
	}
	if err != nil {
		return nil, fmt.Errorf("HAProxy socket: %w", err)
	}
	s := &session{conn: conn, replies: bufio.NewReader(io.LimitReader(conn, maxReplies))}
	s.unwatch = context.AfterFunc(ctx, func() { _ = conn.Close() }) // The current command fails.
	if err := s.begin(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *session) begin() error {
	for _, command := range []string{"prompt", "set timeout cli 10"} {
		if _, err := s.ask(command); err != nil {
			return err
		}
	}
	info, err := s.ask("show info")
	if err != nil {
		return err
	}
	if field(info, "Pid") == "" {
		return refusalOf("show info", info)
	}
	s.process = field(info, "Pid") + "@" + field(info, "Start_time_sec")
	return nil
}

func (s *session) close() {
	s.unwatch()
	_ = s.conn.Close() // No reply is awaited.
}

// ask returns the reply to a command.
func (s *session) ask(command string) (string, error) {
	_ = s.conn.SetDeadline(time.Now().Add(commandTimeout)) // If the connection is closed, the write fails.
	_, err := io.WriteString(s.conn, command+"\n")
	var reply []byte
	for err == nil && !bytes.HasSuffix(reply, []byte(prompt)) {
		var next byte
		next, err = s.replies.ReadByte()
		reply = append(reply, next)
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "", fmt.Errorf("HAProxy socket: %s: %w", withoutPayload(command), err)
	case err != nil:
		return "", fmt.Errorf("%s: %w: %w", withoutPayload(command), errReplaced, err)
	}
	return strings.TrimSpace(strings.TrimSuffix(string(reply), prompt)), nil
}

// do returns a [refusal] unless the reply has the text that means success.
func (s *session) do(command, success string) error {
	reply, err := s.ask(command)
	if err == nil && !strings.Contains(reply, success) {
		return refusalOf(command, reply)
	}
	return err
}

// field returns the value of a reply's line "NAME: VALUE", or "".
func field(reply, name string) string {
	_, rest, _ := strings.Cut(reply, "\n"+name+": ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}
