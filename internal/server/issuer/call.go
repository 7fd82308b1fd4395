package issuer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

const (
	maxResponse = 1 << 20
	// maxPause is the longest Retry-After that is obeyed. No limit of Let's Encrypt lasts longer.
	maxPause = 7 * day
)

var (
	errNoResponse = errors.New("no response from the CA")
	errNotACME    = errors.New("unexpected response from the CA")
)

// A caError is an error in the CA's words. Its type is empty if the response had no problem document.
type caError struct {
	acme.Problem
	// retryAt is its Retry-After, by the CA's clock.
	retryAt time.Time
	// isValidation is true for the error of a challenge.
	isValidation bool
}

// asksToWait reports whether the CA has declined a request for now. Let's Encrypt also adds Retry-After to each internal error.
func (e caError) asksToWait() bool {
	return e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable
}

// A call is a sequence of requests. It keeps the outcome of the latest, because acmez drops headers and returns errors in many forms.
type call struct {
	remote    *remote
	transport http.RoundTripper
	client    *acme.Client

	url     string
	err     error
	retryAt time.Time
}

// RoundTrip implements [http.RoundTripper].
func (c *call) RoundTrip(request *http.Request) (*http.Response, error) {
	if c.err != nil && c.remote.now().Before(c.retryAt) && c.isRepeatedBy(request) {
		return nil, c.err
	}
	response, body, err := c.send(request)
	isNewNonce := request.Method == http.MethodHead && err == nil && response.StatusCode < http.StatusBadRequest
	if isNewNonce { // It only prepares the next request, which may be a repeat.
		return response, nil
	}
	c.url = request.URL.String()
	c.retryAt = time.Time{}
	if err != nil {
		c.err = fmt.Errorf("%w at %s: %w", errNoResponse, request.URL.Host, err)
		return nil, c.err
	}
	now := c.remote.now()
	if pause := parsePause(response.Header.Get("Retry-After"), now); pause > 0 {
		c.retryAt = now.Add(pause)
	}
	c.err = nil
	if response.StatusCode >= http.StatusBadRequest {
		c.err = caError{Problem: parseProblem(response, body), retryAt: c.retryAt}
	}
	return response, nil
}

// isRepeatedBy reports whether the latest Retry-After applies to a request. acmez ignores it, and retries after 250 ms.
func (c *call) isRepeatedBy(request *http.Request) bool {
	problem, _ := errors.AsType[caError](c.err)
	return problem.asksToWait() || request.URL.String() == c.url
}

// send returns a response whose body has been read, and can be read again.
func (c *call) send(request *http.Request) (*http.Response, []byte, error) {
	sent := time.Now()
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	date, err := http.ParseTime(response.Header.Get("Date"))
	if err == nil && response.Header.Get("Age") == "" { // A cache repeats an old date.
		c.remote.seeDate(date, sent)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, body, err
}

// cause returns what has led to an error of acmez; nil for nil.
func (c *call) cause(err error) error {
	switch {
	case err == nil:
		return nil
	case c.err != nil:
		return c.err
	}
	return fmt.Errorf("%w: %w", errNotACME, err)
}

// parseProblem also describes an error page, such as a proxy's.
func parseProblem(response *http.Response, body []byte) (p acme.Problem) {
	if json.Unmarshal(body, &p) != nil || p.Type == "" {
		p = acme.Problem{Detail: fmt.Sprintf("the CA's server answers %s for %s", response.Status, response.Request.URL)}
		words := strings.TrimSpace(string(body))
		if words != "" && !strings.HasPrefix(words, "<") {
			p.Detail += ": " + words
		}
	}
	p.Status = response.StatusCode
	return p
}

func parsePause(header string, now time.Time) time.Duration {
	if date, err := http.ParseTime(header); err == nil {
		return min(max(date.Sub(now), 0), maxPause)
	}
	seconds, _ := strconv.ParseUint(header, 10, 32)
	return min(time.Duration(seconds)*time.Second, maxPause)
}
