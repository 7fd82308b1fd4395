package issuer

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/https"
)

const (
	// Polls are a quarter of the time so far apart, within these bounds, unless the CA asks for more.
	minPollInterval = 250 * time.Millisecond
	maxPollInterval = 5 * time.Second
	// After the CA may have signed, an error is retried within fetchRetryTime, unless its Retry-After is longer than maxFetchPause.
	// Their sum must stay below the time after which another node orders a second certificate.
	fetchRetryTime = 20 * time.Second
	maxFetchPause  = time.Minute
)

// errNotFetched marks an error after which the CA may count a certificate.
var errNotFetched = errors.New("failed to fetch the certificate")

// An acmeClient talks to the ACME server (RFC 8555) at any directory URL.
type acmeClient interface {
	// account creates the key's account, or finds it.
	account(ctx context.Context, url, email string, key crypto.Signer) (acme.Account, error)
	// order takes a new order through all of its steps, and returns the chain.
	order(ctx context.Context, url string, p orderParams) ([]*x509.Certificate, error)
	renewalInfo(ctx context.Context, url string, leaf *x509.Certificate) (advice, error)
	// now is the time at the CA, as far as it is known.
	now() time.Time
}

// orderParams describe one certificate.
type orderParams struct {
	account  acme.Account
	name     https.Name
	key      crypto.Signer
	replaces *x509.Certificate
	// approve is called after the validation. If it fails, the CA signs nothing.
	approve func(context.Context) error
}

func (r *remote) account(ctx context.Context, url, email string, key crypto.Signer) (acme.Account, error) {
	r.reconnect()
	c := r.newCall(url)
	contact := "mailto:" + email
	account, err := c.client.NewAccount(ctx, acme.Account{Contact: []string{contact}, TermsOfServiceAgreed: true, PrivateKey: key})
	if err != nil {
		return account, c.cause(err)
	}
	if len(account.Contact) > 0 && !slices.Contains(account.Contact, contact) { // Let's Encrypt stores no contacts.
		update := acme.Account{Contact: []string{contact}, PrivateKey: key, Location: account.Location}
		_, _ = c.client.UpdateAccount(ctx, update) // An outdated contact must not stop renewals.
	}
	return account, nil
}

func (r *remote) order(ctx context.Context, url string, p orderParams) ([]*x509.Certificate, error) {
	c := r.newCall(url)
	order, err := c.newOrder(ctx, p)
	if err != nil {
		return nil, err
	}
	for _, authorization := range order.Authorizations {
		if err := c.authorize(ctx, p.account, authorization); err != nil {
			return nil, err
		}
	}
	if err := p.approve(ctx); err != nil {
		return nil, err
	}
	order, err = c.finalize(ctx, p, order)
	if err != nil {
		return nil, err
	}
	chain, err := c.download(ctx, p.account, order.Certificate)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotFetched, err)
	}
	return chain, nil
}

func (c *call) newOrder(ctx context.Context, p orderParams) (acme.Order, error) {
	directory, err := c.client.GetDirectory(ctx)
	if err != nil {
		return acme.Order{}, c.cause(err)
	}
	request := acme.Order{Identifiers: []acme.Identifier{{Type: "dns", Value: string(p.name)}}}
	if p.replaces != nil && directory.RenewalInfo != "" {
		request.Replaces, _ = acme.ARIUniqueIdentifier(p.replaces) // The order is valid without it.
	}
	order, err := c.client.NewOrder(ctx, p.account, request)
	problem, isProblem := errors.AsType[caError](c.cause(err))
	mayRetry := isProblem && !problem.asksToWait() && problem.retryAt.IsZero()
	if mayRetry && request.Replaces != "" { // The previous certificate may be from another account.
		request.Replaces = ""
		order, err = c.client.NewOrder(ctx, p.account, request)
	}
	return order, c.cause(err)
}

// authorize returns when an authorization is valid. The load balancers answer any challenge for a managed name, so it provisions nothing.
func (c *call) authorize(ctx context.Context, account acme.Account, url string) error {
	began := time.Now()
	hasResponded := false
	for {
		authorization, err := c.client.GetAuthorization(ctx, account, url)
		if err != nil || authorization.Status == acme.StatusValid {
			return c.cause(err)
		}
		challenge, err := httpChallenge(authorization)
		if err != nil {
			if authorization.Status == acme.StatusPending { // The next order would get it again, with this error.
				_, _ = c.client.DeactivateAuthorization(ctx, account, url)
			}
			return err
		}
		if challenge.Status == acme.StatusPending && !hasResponded {
			hasResponded = true
			if _, err := c.client.InitiateChallenge(ctx, account, challenge); err != nil {
				return c.cause(err)
			}
		}
		if !c.awaitPoll(ctx, began) {
			return ctx.Err()
		}
	}
}

// httpChallenge returns the http-01 challenge of an authorization, or why it has failed. A challenge with an error may stay pending
// (RFC 8555, section 8.2), as it does at step-ca.
func httpChallenge(a acme.Authorization) (acme.Challenge, error) {
	failed := slices.IndexFunc(a.Challenges, func(c acme.Challenge) bool { return c.Error != nil })
	i := slices.IndexFunc(a.Challenges, func(c acme.Challenge) bool { return c.Type == acme.ChallengeTypeHTTP01 })
	switch {
	case failed >= 0:
		return acme.Challenge{}, caError{Problem: *a.Challenges[failed].Error, isValidation: true}
	case a.Status != acme.StatusPending:
		return acme.Challenge{}, fmt.Errorf("the CA has set the authorization to %q, and gives no reason", a.Status)
	case i < 0:
		return acme.Challenge{}, errors.New("the CA offers no http-01 challenge for the name")
	}
	return a.Challenges[i], nil
}

// finalize returns the valid order. After an error, it reads the order's status, because the CA may have signed.
func (c *call) finalize(ctx context.Context, p orderParams, order acme.Order) (acme.Order, error) {
	csr, err := acmez.NewCSR(p.key, []string{string(p.name)})
	if err != nil {
		return order, err
	}
	order, err = c.client.FinalizeOrder(ctx, p.account, order, csr.Raw)
	if err == nil {
		return order, nil
	}
	err = c.cause(err)
	problem, _ := errors.AsType[caError](err)
	if problem.asksToWait() && order.Status != acme.StatusProcessing {
		return order, err
	}
	order, unknown := c.awaitOrder(ctx, p.account, order)
	switch {
	case unknown != nil:
		return order, fmt.Errorf("%w: %w", errNotFetched, unknown)
	case order.Status == acme.StatusValid:
		return order, nil
	case order.Error != nil && problem.Status == 0:
		return order, caError{Problem: *order.Error}
	case order.Status == acme.StatusInvalid && problem.Status == 0:
		return order, errors.New("the CA has made the order invalid, and gives no reason")
	}
	return order, err
}

// awaitOrder polls an order while the CA is processing it.
func (c *call) awaitOrder(ctx context.Context, account acme.Account, order acme.Order) (acme.Order, error) {
	err := c.retry(ctx, func() error {
		var err error
		order, err = c.client.GetOrder(ctx, account, order)
		if err == nil && order.Status == acme.StatusProcessing {
			return errors.New("the CA is still processing the order")
		}
		return c.cause(err)
	})
	return order, err
}

func (c *call) download(ctx context.Context, account acme.Account, url string) ([]*x509.Certificate, error) {
	var chains []acme.Certificate
	err := c.retry(ctx, func() error {
		var err error
		chains, err = c.client.GetCertificateChain(ctx, account, url)
		return c.cause(err)
	})
	if err != nil {
		return nil, err
	}
	return parseChain(chains[0].ChainPEM)
}

// retry repeats a request until it succeeds or it is too late. It returns the last error.
func (c *call) retry(ctx context.Context, request func() error) error {
	began := time.Now()
	for {
		err := request()
		isTooLate := time.Since(began) > fetchRetryTime || c.retryAt.Sub(c.remote.now()) > maxFetchPause
		if err == nil || isTooLate || !c.awaitPoll(ctx, began) {
			return err
		}
	}
}

// awaitPoll sleeps until the next poll, and reports whether the context allows one.
func (c *call) awaitPoll(ctx context.Context, began time.Time) bool {
	interval := min(max(time.Since(began)/4, minPollInterval), maxPollInterval)
	return sleep.For(ctx, max(interval, c.retryAt.Sub(c.remote.now())))
}

func parseChain(text []byte) ([]*x509.Certificate, error) {
	var der []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		der = append(der, block.Bytes...)
	}
	if len(der) == 0 {
		return nil, errors.New("the CA's answer has no certificate")
	}
	return x509.ParseCertificates(der)
}
