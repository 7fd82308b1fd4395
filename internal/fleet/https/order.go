package https

import (
	"time"

	"rollcall/internal/base/text"
)

// A Request has the nodes order immediately, without their back-off. The [Order] that serves it repeats its ID.
type Request struct {
	// ID is random.
	ID string `json:"id"`
	// Replaces is the ID of a certificate to replace although it is not due. Without it, only what is due is ordered.
	Replaces string `json:"replaces,omitempty"`
}

// Text returns the value for the registry.
func (r Request) Text() string { return text.MustJSON("certificate request", r) }

// An Order is the latest attempt to get a name's certificate. A node stores it before it asks the CA, and again with the outcome.
type Order struct {
	Node    string    `json:"node"`
	CA      string    `json:"ca"`
	Request string    `json:"request,omitempty"`
	Started time.Time `json:"started"`
	// Ended is zero while the attempt runs, and if its node has died.
	Ended time.Time `json:"ended,omitzero"`
	// Error has the CA's words, and Cause the likely cause with its remedy. Both are empty after a success.
	Error string `json:"error,omitempty"`
	Cause string `json:"cause,omitempty"`
	// RetryAt is the time of the next attempt after a failure.
	RetryAt time.Time `json:"retry_at,omitzero"`
	// Revoked is the ID of a certificate that the CA wants replaced immediately.
	Revoked string `json:"revoked,omitempty"`
}

// Text returns the value for the registry.
func (o Order) Text() string { return text.MustJSON("certificate order", o) }
