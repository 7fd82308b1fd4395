package haproxyapi

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// unknownCommand begins the reply to a line of a payload that HAProxy has taken for a command. The rest of the reply repeats that line.
const unknownCommand = "Unknown command"

// WithPayload returns a command as it is sent with a payload. It must fit into HAProxy's buffer.
func WithPayload(command, payload string) string { return command + " <<\n" + payload }

// TakesPayloads reports whether the round is at the stats socket. At the master's, it does not.
func (r *Round) TakesPayloads() bool {
	_, isAtStats := r.conn.(*statsConnection)
	return isAtStats
}

// SendPayload sends a command with some lines, such as a certificate with its private key. Neither the reply nor an error quotes them.
func (r *Round) SendPayload(ctx context.Context, command, payload string) (string, error) {
	if err := CheckCommand(command); err != nil {
		return "", err
	}
	text := WithPayload(command, payload)
	if strings.Contains(text, "\n\n") || !strings.HasSuffix(payload, "\n") { // An empty line would end it.
		return "", fmt.Errorf("%s: the payload must consist of whole lines, and none may be empty", command)
	}
	conn, isAtStats := r.conn.(*statsConnection)
	if !isAtStats {
		return "", fmt.Errorf("%s: a payload needs HAProxy's runtime socket", command)
	}
	if err := r.connect(ctx); err != nil {
		return "", err
	}
	defer r.Disconnect() // More echoes may follow, and must not become the reply to the next command.
	reply, err := conn.exchange(ctx, command, []string{text})
	if errors.Is(err, errExtraText) || strings.Contains(reply, unknownCommand) { // Each line has got a reply.
		return unknownCommand + "\n", nil
	}
	return strings.TrimLeft(reply, "+ \n"), err // HAProxy prompts for each line.
}
