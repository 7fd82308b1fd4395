package haproxycerts

import (
	"context"
	"fmt"
	"strings"

	"rollcall/lbsync/internal/haproxyapi"
)

// A refusal is an unexpected reply. The round can continue after it.
type refusal string

func (r refusal) Error() string { return string(r) }

func refusalOf(command, reply string) refusal {
	return refusal(fmt.Sprintf("%s: HAProxy replied %.300q", command, strings.Join(strings.Fields(reply), " ")))
}

// ask returns the reply to a command, without white space around it.
func ask(ctx context.Context, to haproxyapi.Sender, command string) (string, error) {
	reply, err := to.Send(ctx, command)
	return strings.TrimSpace(reply), err
}

// do returns a [refusal] unless the reply has the text that means success.
func do(ctx context.Context, to haproxyapi.Sender, command, success string) error {
	reply, err := to.Send(ctx, command)
	if err == nil && !strings.Contains(reply, success) {
		return refusalOf(command, reply)
	}
	return err
}
