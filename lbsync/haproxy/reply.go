package haproxy

import (
	"strings"

	"rollcall/lbsync/internal/haproxyapi"
)

// An expectation is the reply that means that a command has worked. Any other reply is a failure. The texts are the
// same from HAProxy 2.4 to 3.4; TestReplies says where they come from.
type expectation string

const (
	// replyEmpty is an empty line, the reply to commands for state, weight, maxconn and health.
	replyEmpty expectation = ""
	// replyRegistered is the reply to add server.
	replyRegistered expectation = "New server registered."
	// replyDeleted is the reply to del server.
	replyDeleted expectation = "Server deleted."
)

// textHasConnections is the reply to del server while a connection to the server is open.
const textHasConnections = "Server still has connections attached to it, cannot remove it."

// matches tells whether the whole reply is the expected one. No reply at all never matches: even an empty one ends with
// a line feed.
func (e expectation) matches(reply string) bool {
	text, ok := haproxyapi.Line(reply)
	return ok && text == string(e)
}

// hasConnections tells whether del server was refused because the server still has connections.
func hasConnections(reply string) bool { return expectation(textHasConnections).matches(reply) }

// cannotAdd tells whether add server was refused for a reason that holds for all servers of the backend until HAProxy
// loads another configuration.
func cannotAdd(reply string) bool {
	text, _ := haproxyapi.Line(reply)
	switch {
	case text == "Backend must use a dynamic load balancing to support dynamic servers.",
		// HAProxy 2.4.
		text == "Backend must use a consistent hashing method for load balancing to support dynamic servers.",
		// HAProxy 2.4 and 2.5.
		strings.HasPrefix(text, "This command is restricted to experimental mode only."),
		// HAProxy 3.4 goes on with the reason.
		strings.HasPrefix(text, "Backend does not support dynamic servers"),
		strings.HasSuffix(text, "option is not accepted for dynamic server"):
		return true
	}
	return false
}
