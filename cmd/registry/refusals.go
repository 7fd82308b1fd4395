package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/registry"
	"rollcall/registry/client"
)

// keyCommands print a node's refusal as etcdctl does, with its code and index. Scripts look for those.
var keyCommands = []string{"get", "set", "mk", "update", "ls", "mkdir", "rm", "watch"}

// A rewordedError is an error with another message. It keeps its exit code.
type rewordedError struct {
	message string
	err     error
}

func (e *rewordedError) Error() string { return e.message }
func (e *rewordedError) Unwrap() error { return e.err }

// withPlainRefusals turns the refusals of nodes in a command's error into sentences, unless it is one of [keyCommands].
func withPlainRefusals(cmd *cobra.Command, err error) error {
	refusals := refusalsIn(err)
	if len(refusals) == 0 || cmd.Parent() == cmd.Root() && slices.Contains(keyCommands, cmd.Name()) {
		return err
	}
	message := err.Error()
	for _, refusal := range refusals {
		message = strings.ReplaceAll(message, refusal.Error(), describeRefusal(refusal))
	}
	return &rewordedError{message: message, err: err}
}

// refusalsIn returns all that an error wraps. Each node may have refused in its own way.
func refusalsIn(err error) (all []*client.Error) {
	switch err := err.(type) { //nolint:errorlint // This walks the tree itself: errors.As finds only the first.
	case *client.Error:
		return []*client.Error{err}
	case interface{ Unwrap() error }:
		return refusalsIn(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, one := range err.Unwrap() {
			all = append(all, refusalsIn(one)...)
		}
	}
	return all
}

// describeRefusal says what was refused and what to do. The protocol's messages are etcd's, and some are false here: there is no Raft.
func describeRefusal(e *client.Error) string {
	cause := cmp.Or(e.Cause, e.Message)
	switch registry.Code(e.Code) {
	case registry.Code(client.CodeUnauthorized):
		if strings.HasPrefix(cause, "authentication required") { // The rest is about HTTP headers.
			cause = `authentication required; set ROLLCALL_TOKEN to a token from "registry token create", or pass --cert and --key`
		}
		return withPage("access denied: "+cause, "docs/access.md#send-a-credential")
	case registry.CodeLimit:
		return withPage("a limit is reached: "+cause, "docs/reference/limits.md")
	case registry.CodeNotReady:
		return "the node is not ready: " + cmp.Or(e.Cause, "try again in a moment")
	case registry.CodeNotPersisted:
		return "the node failed to store the change: " + cmp.Or(e.Cause, "check its log")
	default:
		return strings.TrimSuffix(e.Message+": "+e.Cause, ": ")
	}
}

// withPage adds a page of the manual to a sentence that names none.
func withPage(sentence, page string) string {
	if strings.Contains(sentence, "docs/") {
		return sentence
	}
	return strings.TrimSuffix(sentence, ".") + "; see " + page
}
