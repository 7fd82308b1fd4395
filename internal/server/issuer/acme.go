package issuer

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/fleet/https"
)

// An authority is an ACME server at any URL.
type authority interface {
	logIn(ctx context.Context, url, email string, key crypto.Signer) (acme.Account, error)
	obtain(ctx context.Context, url string, a application) ([]*x509.Certificate, error)
	advise(ctx context.Context, url string, leaf *x509.Certificate) (acme.RenewalInfo, error)
	// now is the time at the CA, as far as it is known.
	now() time.Time
}

// An application asks for one certificate.
type application struct {
	account  acme.Account
	name     https.Name
	key      crypto.Signer
	replaces *x509.Certificate
	// approve is called after the validation. If it fails, the CA signs nothing.
	approve func(context.Context) error
}

// CSR implements [acmez.CSRSource].
func (a application) CSR(ctx context.Context, _ []acme.Identifier) (*x509.CertificateRequest, error) {
	if err := a.approve(ctx); err != nil {
		return nil, err
	}
	return acmez.NewCSR(a.key, []string{string(a.name)})
}

// emptySolver has nothing to do, because the load balancers answer any challenge for a managed name.
type emptySolver struct{}

func (emptySolver) Present(context.Context, acme.Challenge) error { return nil }
func (emptySolver) CleanUp(context.Context, acme.Challenge) error { return nil }

// logIn creates the account, or finds it.
func (r *remote) logIn(ctx context.Context, url, email string, key crypto.Signer) (acme.Account, error) {
	r.reconnect()
	c := r.newCall(url)
	contact := "mailto:" + email
	account, err := c.client.NewAccount(ctx, acme.Account{Contact: []string{contact}, TermsOfServiceAgreed: true, PrivateKey: key})
	if err == nil && !slices.Contains(account.Contact, contact) {
		update := acme.Account{Contact: []string{contact}, PrivateKey: key, Location: account.Location}
		_, _ = c.client.UpdateAccount(ctx, update) // An outdated contact must not stop renewals.
	}
	return account, c.withPause(err)
}

func (r *remote) obtain(ctx context.Context, url string, a application) ([]*x509.Certificate, error) {
	c := r.newCall(url)
	client := acmez.Client{Client: c.client, ChallengeSolvers: map[string]acmez.Solver{acme.ChallengeTypeHTTP01: emptySolver{}}}
	order := acmez.OrderParameters{Account: a.account, Identifiers: []acme.Identifier{{Type: "dns", Value: string(a.name)}}, CSR: a}
	directory, err := client.GetDirectory(ctx)
	if err != nil {
		return nil, c.withPause(err)
	}
	if directory.RenewalInfo != "" {
		order.Replaces = a.replaces
	}
	chains, err := client.ObtainCertificate(ctx, order)
	if order.Replaces != nil && isOrderRefused(err) && c.pause == 0 { // The previous certificate may be from another account.
		order.Replaces = nil
		chains, err = client.ObtainCertificate(ctx, order)
	}
	if err != nil {
		return nil, c.withPause(err)
	}
	return parseChain(chains[0].ChainPEM)
}

func isOrderRefused(err error) bool {
	problem, ok := errors.AsType[acme.Problem](err)
	return ok && problem.Type != acme.ProblemTypeRateLimited && strings.HasPrefix(err.Error(), "creating new order")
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

func (r *remote) advise(ctx context.Context, url string, leaf *x509.Certificate) (acme.RenewalInfo, error) {
	c := r.newCall(url)
	info, err := c.client.GetRenewalInfo(ctx, leaf)
	return info, c.withPause(err)
}
