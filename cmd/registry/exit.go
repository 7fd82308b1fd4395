package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/bootstrap"
	"rollcall/internal/cli/explain"
	"rollcall/internal/cli/settings"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/ops"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync"
	"rollcall/registry/backup"
	"rollcall/registry/client"
)

// The exit codes, those of etcdctl where it has them.
const (
	exitFailure     = 1   // Wrong usage, or a failure on this machine.
	exitUnavailable = 2   // No node, or no lbsync, answers; or the answer to a write was lost.
	exitDegraded    = 3   // Only of status: there are problems, and no outage.
	exitRefused     = 4   // A node, or an lbsync, has answered and refused.
	exitTimeout     = 5   // Only of waits: the balancers did not serve the host, let it go, or have enough others in time.
	exitForeign     = 6   // lbsync refuses a file that it did not write. Its unit is not started again then.
	exitUnknown     = 7   // Of waits: as 5, and all that is missing is that some balancers are silent or cannot be seen. Of status: unknown.
	exitOutage      = 8   // Only of status: clients of a service get no response.
	exitInterrupted = 130 // Ended by an interrupt before it was done.
)

// usageError is a mistake on the command line or in the environment.
type usageError struct {
	cmd *cobra.Command
	err error
	// similar are the commands that may be meant.
	similar []string
}

func (e *usageError) Error() string {
	if len(e.similar) == 0 {
		return e.err.Error()
	}
	return fmt.Sprintf("%v; did you mean %s?", e.err, strings.Join(e.similar, " or "))
}

func (e *usageError) Unwrap() error { return e.err }

// codeError is a failure with an exit code of its own.
type codeError struct {
	code int
	err  error
}

func (e *codeError) Error() string { return e.err.Error() }
func (e *codeError) Unwrap() error { return e.err }

// programError is an exit code other than 0 that needs no message: the output, or a program that this one has run, has said the rest.
type programError int

func (e programError) Error() string {
	return fmt.Sprintf("exited with code %d", int(e))
}

// report prints an error, with a hint where one helps, and returns the exit code.
func report(stderr io.Writer, err error) int {
	if err == nil {
		return 0
	}
	if errors.Is(err, context.Canceled) && !client.IsOutcomeUnknown(err) {
		return exitInterrupted
	}
	if code, ok := errors.AsType[programError](err); ok {
		return int(code)
	}
	fmt.Fprintf(stderr, "Error:  %v\n", err)
	if usage, ok := errors.AsType[*usageError](err); ok {
		fmt.Fprintf(stderr, "Run '%s --help' for usage.\n", usage.cmd.CommandPath())
		return exitFailure
	}
	return exitCode(err)
}

// withConnectionHint adds what the token in the environment has to do with a failure to reach the nodes, or with their refusal.
func (app *cli) withConnectionHint(err error) error {
	c := app.connection
	if c == nil || !client.IsUnavailable(err) && !snapshot.IsDenied(err) {
		return err
	}
	_, isSet := app.lookup(settings.TokenVariable)
	hasCredential := c.TokenFile != "" || c.TLS.Cert != ""
	switch {
	case isSet && c.WhyIgnored() != "" && (!hasCredential || snapshot.IsDenied(err)):
		return fmt.Errorf("%w\nROLLCALL_TOKEN was not used: %s", err, c.WhyIgnored())
	case hasCredential || snapshot.IsDenied(err) || errors.Is(err, enroll.ErrWrongCA):
		return err
	case isSet && !c.HasEndpoints:
		return fmt.Errorf("%w\nThese addresses are from ROLLCALL_TOKEN; check the firewall, or pass a tunnel or a new node as --endpoints", err)
	case !c.HasEndpoints || errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w\nOn a machine that has not joined, set ROLLCALL_TOKEN; see docs/access.md", err)
	}
	return err
}

func exitCode(err error) int {
	own, hasCode := errors.AsType[*codeError](err)
	timeout, isTimeout := errors.AsType[*wait.Error](err)
	_, isChangeRefused := errors.AsType[*ops.RefusedError](err)
	ofLbsync, isOfLbsync := errors.AsType[*explain.Error](err)
	_, isIncomplete := errors.AsType[*backup.SourceError](err)
	_, isRefused := errors.AsType[*client.Error](err)
	_, isNotAdmitted := errors.AsType[*enroll.RefusedError](err)
	switch {
	case hasCode:
		return own.code
	case isTimeout && timeout.Unknown:
		return exitUnknown
	case isTimeout, errors.Is(err, bootstrap.ErrNotUp):
		return exitTimeout
	case errors.Is(err, enroll.ErrUnreachable):
		return exitUnavailable
	case isNotAdmitted, errors.Is(err, enroll.ErrWrongCA), errors.Is(err, enroll.ErrNotFound), errors.Is(err, enroll.ErrNoCA):
		return exitRefused
	case errors.Is(err, lbsync.ErrForeign):
		return exitForeign
	case isIncomplete, isOfLbsync && !ofLbsync.Refused, client.IsUnavailable(err), client.IsOutcomeUnknown(err):
		return exitUnavailable
	case isRefused, isChangeRefused, isOfLbsync, client.IsLostPlace(err):
		return exitRefused
	}
	return exitFailure
}

// hostArg accepts one host.
var hostArg = oneArg("host required: a name, key, address or instance ID")

// oneArg accepts one argument, and says what is missing without it.
func oneArg(missing string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || args[0] == "" {
			return &usageError{cmd: cmd, err: errors.New(missing)}
		}
		return keyArgs(1, 1)(cmd, args)
	}
}

// keyArgs accepts between low and high arguments.
func keyArgs(low, high int) cobra.PositionalArgs { return countArgs(low, high, "key required") }

// countArgs is [keyArgs] with another message for too few arguments.
func countArgs(low, high int, missing string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < low:
			return &usageError{cmd: cmd, err: errors.New(missing)}
		case len(args) > high:
			return &usageError{cmd: cmd, err: fmt.Errorf("unexpected argument %q", args[high])}
		}
		return nil
	}
}
