package healthcheck

import (
	"encoding/json"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
)

// An entry that is up may describe the previous release, so a wait asks the agent for a new check. Both write the same key. Each answer
// covers all recent questions, and a wait that misses its own in an answer asks again. So it does not matter whose write wins. The entry
// itself does not change, because other programs read it.

const (
	// TTL is how long a message lasts. Nobody deletes one.
	TTL = 10 * time.Second
)

// Key returns the key of the messages about an entry.
func Key(entry string) string { return dirs.Checks + entry }

// A Message is the question of a wait, or the answer of an agent.
type Message struct {
	// Question is a random id. An answer has none. A node that wakes the agent adds it to Pending.
	Question string `json:"question,omitempty"`
	// Passed are the questions after which the service has passed its check, and Pending are the others.
	Passed  []string `json:"passed,omitempty"`
	Pending []string `json:"pending,omitempty"`
	// Cause says why the latest check has failed. It is empty if that has passed.
	Cause string `json:"cause,omitempty"`
}

// Value returns the message as the value of its key.
func (m Message) Value() string { return text.MustJSON("health check message", m) }

// Parse reads the value of a key. An invalid one is an empty message.
func Parse(value string) Message {
	var m Message
	if json.Unmarshal([]byte(value), &m) != nil {
		return Message{}
	}
	return m
}
