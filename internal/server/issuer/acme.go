package issuer

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/model/https"
)

// An authority is an ACME server at any URL.
type authority interface {
	logIn(ctx context.Context, url, email string, key crypto.Signer) (acme.Account, error)
	obtain(ctx context.Context, url string, a application) ([]*x509.Certificate, error)
	advise(ctx context.Context, url string, leaf *x509.Certificate) (advice, error)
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
	if err == nil && len(account.Contact) > 0 && !slices.Contains(account.Contact, contact) { // Let's Encrypt stores no contacts.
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

// advise sends the request itself, because the ACME client rejects a window of one second, by which a CA may announce a revocation.
func (r *remote) advise(ctx context.Context, url string, leaf *x509.Certificate) (advice, error) {
	c := r.newCall(url)
	directory, err := c.client.GetDirectory(ctx)
	if err != nil {
		return advice{}, c.withPause(err)
	}
	id, err := acme.ARIUniqueIdentifier(leaf)
	if err != nil || directory.RenewalInfo == "" {
		return advice{}, cmp.Or(err, acme.ErrUnsupported)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(directory.RenewalInfo, "/")+"/"+id, nil)
	if err != nil {
		return advice{}, err
	}
	request.Header.Set("User-Agent", c.client.UserAgent)
	response, err := c.client.HTTPClient.Do(request)
	if err != nil {
		return advice{}, err
	}
	defer response.Body.Close()
	given, err := parseAdvice(response, r.now())
	return given, c.withPause(err)
}

func parseAdvice(response *http.Response, now time.Time) (advice, error) {
	var info acme.RenewalInfo
	err := json.NewDecoder(response.Body).Decode(&info)
	window := info.SuggestedWindow
	if err != nil || !info.HasWindow() || !window.End.After(window.Start) {
		return advice{}, fmt.Errorf("the answer (%s) has no valid window", response.Status)
	}
	return advice{window.Start, window.End, now, parsePause(response.Header.Get("Retry-After"), now)}, nil
}
