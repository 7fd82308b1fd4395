// Package testca is an ACME server with the limits of Let's Encrypt and with faults on demand, which Pebble lacks. It checks no
// signatures. It starts no goroutine, so it also works in virtual time.
package testca

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/model/https/httpstest"
)

// A Resource is the first part of a request's path, and so a step of an order.
type Resource string

// The resources, in the order of their use.
const (
	Directory     Resource = "directory"
	NewNonce      Resource = "new-nonce"
	NewAccount    Resource = "new-account"
	NewOrder      Resource = "new-order"
	Authorization Resource = "authz"
	Challenge     Resource = "challenge"
	Finalize      Resource = "finalize"
	Order         Resource = "order"
	Certificate   Resource = "cert"
)

// renewalInfo (RFC 9773) always advises to renew later. Because of it, orders name the certificates that they replace.
const renewalInfo Resource = "renewal-info"

// Faults are what is wrong with the CA at present.
type Faults struct {
	// Handler answers all requests for the resource At, which then have no effect.
	At      Resource
	Handler http.HandlerFunc
	// Validation is the result of each validation. With StaysPending, a failed challenge keeps its status, as at step-ca.
	Validation   *acme.Problem
	StaysPending bool
	// SigningFails makes orders invalid, as when the CT logs are down. Finalization then answers 500, or with SignsLater succeeds.
	SigningFails, SignsLater bool
	// LosesFinalization signs, but answers like a gateway that has timed out.
	LosesFinalization bool
	// Hangs is the resource whose status never changes: Authorization or Order.
	Hangs Resource
}

// Counts are what the CA has done.
type Counts struct {
	Issued, FailedValidations, Limited int
	// Requests has the times of the requests for each resource.
	Requests map[Resource][]time.Time
}

// A CA is safe for concurrent use.
type CA struct {
	Root httpstest.Pair
	// Fetch returns the body at a challenge's URL. If it is nil, all challenges succeed.
	Fetch func(url string) (string, error)

	mu     sync.Mutex
	faults Faults
	counts Counts
	limits map[string]*Limits
	orders []*order
}

// New returns a CA whose directory is at "/directory".
func New() *CA {
	return &CA{Root: httpstest.NewCA("Test CA"), limits: map[string]*Limits{}, counts: Counts{Requests: map[Resource][]time.Time{}}}
}

// Set replaces the faults.
func (ca *CA) Set(f Faults) {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	ca.faults = f
}

// Counts returns a copy.
func (ca *CA) Counts() Counts {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	counts := ca.counts
	counts.Requests = map[Resource][]time.Time{}
	for resource, times := range ca.counts.Requests {
		counts.Requests[resource] = slices.Clone(times)
	}
	return counts
}

// Problem returns a problem document of a type such as "rateLimited".
func Problem(kind string, status int, detail string) *acme.Problem {
	return &acme.Problem{Type: acme.ProblemTypeNamespace + kind, Status: status, Detail: detail}
}

// Refuse answers with a problem document, and with Retry-After unless that is zero.
func Refuse(p *acme.Problem, retryAfter time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if retryAfter > 0 {
			w.Header().Set("Retry-After", strconv.Itoa(int(retryAfter.Seconds())))
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(p.Status)
		writeJSON(w, p)
	}
}

// RoundTrip implements [http.RoundTripper] without a network. A handler that sets no Content-Type drops the connection.
func (ca *CA) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	ca.ServeHTTP(recorder, r)
	if recorder.Header().Get("Content-Type") == "" {
		return nil, io.ErrUnexpectedEOF
	}
	response := recorder.Result()
	response.Request = r
	return response, nil
}

// ServeHTTP implements [http.Handler].
func (ca *CA) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	first, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	resource := Resource(first)
	ca.counts.Requests[resource] = append(ca.counts.Requests[resource], time.Now())
	w.Header().Set("Replay-Nonce", "nonce")
	if resource == ca.faults.At {
		ca.faults.Handler(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	base := "https://" + r.Host + "/"
	switch resource {
	case Directory:
		writeJSON(w, acme.Directory{
			NewNonce: base + string(NewNonce), NewAccount: base + string(NewAccount), NewOrder: base + string(NewOrder),
			RenewalInfo: base + string(renewalInfo),
		})
	case renewalInfo:
		start := time.Now().AddDate(0, 0, 60)
		fmt.Fprintf(w, `{"suggestedWindow": {"start": %q, "end": %q}}`, start.Format(time.RFC3339), start.Add(time.Hour).Format(time.RFC3339))
	case NewNonce:
	case NewAccount:
		w.Header().Set("Location", base+"account/"+readRequest(r).thumbprint())
		writeJSON(w, acme.Account{Status: acme.StatusValid})
	case NewOrder:
		ca.newOrder(w, base, readRequest(r))
	default:
		id, _ := strconv.Atoi(rest)
		ca.serveOrder(w, resource, ca.orders[id], readRequest(r))
	}
}

func writeJSON[T *acme.Problem | acme.Directory | acme.Account | acme.Order | acme.Authorization | acme.Challenge](w io.Writer, value T) {
	_, _ = w.Write(must(json.Marshal(value)))
}

// A request has the fields of a JWS's header and payload that the CA reads.
type request struct {
	KeyID       string            `json:"kid"`
	Key         map[string]string `json:"jwk"`
	Identifiers []acme.Identifier `json:"identifiers"`
	Status      string            `json:"status"`
	CSR         string            `json:"csr"`
}

func readRequest(r *http.Request) (parsed request) {
	var jws map[string]string
	_ = json.NewDecoder(r.Body).Decode(&jws)
	for _, part := range []string{"protected", "payload"} {
		_ = json.Unmarshal(must(base64.RawURLEncoding.DecodeString(jws[part])), &parsed) // A payload may be empty.
	}
	return parsed
}

func (r request) thumbprint() string {
	sum := sha256.Sum256(must(json.Marshal(r.Key)))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(fmt.Errorf("test CA: %w", err))
	}
	return value
}
