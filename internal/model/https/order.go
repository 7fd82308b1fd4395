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
	// Error is the CA's message, and Cause the likely cause with its remedy. Both stay during a retry, and are empty after a success.
	Error string `json:"error,omitempty"`
	Cause string `json:"cause,omitempty"`
	// IsRefused is true if waiting is of no use: the CA has refused, or a limit lasts for more than a minute.
	IsRefused bool `json:"refused,omitempty"`
	// RetryAt is the time of the next attempt after a failure.
	RetryAt time.Time `json:"retry_at,omitzero"`
	// Revoked is the ID of a certificate that the CA wants replaced immediately.
	Revoked string `json:"revoked,omitempty"`
	// Note says why a request needed no new certificate.
	Note string `json:"note,omitempty"`

	History History `json:"history,omitzero"`
}

// A History is what nodes remember of a name's attempts at one CA, for their back-off.
type History struct {
	// For is the ID of the certificate that the name had at the time.
	For string `json:"for,omitempty"`
	// Failures counts the attempts since the last success. One that has not ended counts too, and a transient failure does not.
	Failures int `json:"failures,omitempty"`
	// Since is the time of the first transient failure in a row. It is zero after any other outcome.
	Since time.Time `json:"since,omitzero"`
	// Issued has the Unix times of the latest certificates, the latest first.
	Issued [5]int64 `json:"issued,omitzero"`
	// Obstacle is the kind of the order's error, unless that is the CA's answer to an attempt.
	Obstacle string `json:"obstacle,omitempty"`
	// HeldUntil is the CA's Retry-After. HeldDomain is set if it also applies to other new names: it is their domain, or "*".
	HeldUntil  time.Time `json:"held_until,omitzero"`
	HeldDomain string    `json:"held_domain,omitempty"`
}

// Text returns the value for the registry.
func (o Order) Text() string { return text.MustJSON("certificate order", o) }

// KeepsFailing reports whether only "registry https renew" or "add" should skip the back-off. A program may repeat "registry route set"
// for ever, and Let's Encrypt pauses a name after about a thousand failures in a row.
func (o Order) KeepsFailing() bool { return o.History.Failures >= 100 }

// An AccountURL is the URL that a CA has given to the account with some key.
type AccountURL struct {
	CA         string `json:"ca"`
	Thumbprint string `json:"thumbprint"`
	URL        string `json:"url"`
}

// Text returns the value for the registry.
func (a AccountURL) Text() string { return text.MustJSON("ACME account", a) }
