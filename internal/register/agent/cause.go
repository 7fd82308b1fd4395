package agent

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os/exec"
	"syscall"

	"rollcall/internal/model/pool"
)

// A status is what the checks say about a service.
type status struct {
	state pool.State
	cause string // why it is down, see [causeOf]
}

// An answerError is a service's answer that fails its check. It has no text of the service's own.
type answerError string

func (e answerError) Error() string { return string(e) }

// causeOf returns what an entry says about a failed check. Every reader of the registry sees that, so it has no part of the target, of a
// response or of a command's output. The same fault always gives the same text.
func causeOf(err error) string {
	if answer, ok := errors.AsType[answerError](err); ok {
		return answer.Error()
	}
	if timeout, ok := errors.AsType[timeoutError](err); ok {
		return timeout.Error()
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "command failed: " + exit.String()
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	op, isOp := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(hangError)), errors.As(err, new(rateLimitError)):
		return err.Error()
	case errors.Is(err, errTooFast):
		return rateLimitError{hasRetryAfter: true}.Error()
	case resultOf(err) == resultUnknown:
		return "the check could not run"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "connection closed without a response"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)), isOp && op.Op == "remote error":
		return "TLS handshake failed"
	}
	return "invalid response"
}
