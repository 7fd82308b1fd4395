package issuer

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/https"
	"rollcall/internal/security/sitekeys"
)

var (
	errUntrusted = errors.New("the CA's new certificate is not trusted, so the previous one stays")
	errUnusable  = errors.New("the CA's new certificate is unusable")
	errNotStored = errors.New("failed to store the attempt")
)

// A job is one attempt to get a certificate.
type job struct {
	*issuer
	facts facts
	// from is the view at its start.
	from     *view
	began    time.Time
	cancel   context.CancelFunc
	hasEnded atomic.Bool
	// isSigned is true once the CA may count a certificate.
	isSigned bool
}

// start stores an attempt, and reports whether it has begun.
func (i *issuer) start(ctx context.Context, v *view, f facts, account acme.Account) bool {
	if !i.write(v, f.name.Key(https.OrdersDir), f.begun().Text()) {
		return false
	}
	i.Log.Info("ordering a certificate", "name", f.name, "reason", f.due(), "ca", f.ca)
	ctx, cancel := context.WithCancel(ctx)
	j := &job{issuer: i, facts: f, from: v, began: time.Now(), cancel: cancel}
	i.jobs[f.name] = j
	i.spawn(func() {
		defer j.hasEnded.Store(true)
		defer cancel()
		j.run(ctx, account)
	})
	return true
}

func (j *job) cancelIfObsolete(present facts) {
	if present.ca != j.facts.ca || present.current.id != j.facts.current.id {
		j.cancel()
	}
}

func (j *job) run(ctx context.Context, account acme.Account) {
	c, err := j.obtain(ctx, account)
	if err == nil {
		err = j.keep(ctx, c)
	}
	switch {
	case err == nil:
		j.Log.Info("stored a new certificate", "name", j.facts.name, "id", c.ID(), "expires", c.Validity().End)
		_ = j.updateOrder(func(o https.Order) (https.Order, bool) { // If that fails, the schedule ends the order.
			return succeeded(o, c.ID(), j.ca.now()), true
		})
	case ctx.Err() == nil && !errors.Is(err, errOvertaken):
		j.fail(ctx, err)
	}
}

func (j *job) obtain(ctx context.Context, account acme.Account) (*https.Certificate, error) {
	if err := j.flush(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", errNotStored, err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	f := j.facts
	p := orderParams{account: account, name: f.name, key: key, approve: j.approve}
	if f.current.ca == f.ca {
		p.replaces = f.current.leaf
	}
	timeout := max(f.scaled(3*time.Minute, 4), 20*time.Second)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	chain, err := j.ca.order(ctx, f.ca, p)
	j.isSigned = err == nil || errors.Is(err, errNotFetched)
	_, isProblem := errors.AsType[caError](err)
	hasOwnCause := isProblem || errors.Is(err, errNotStored)
	if err != nil && ctx.Err() != nil && !hasOwnCause {
		return nil, fmt.Errorf("the CA has not finished the order within %v", timeout.Round(time.Second))
	}
	if err != nil {
		return nil, err
	}
	if err := j.check(chain, key); err != nil {
		return nil, err
	}
	return j.seal(chain, key)
}

// approve counts the certificate before the CA signs it, unless it is no longer needed.
func (j *job) approve(ctx context.Context) error {
	if _, err := j.certificateIndex(ctx); err != nil {
		return err
	}
	err := j.updateOrder(func(o https.Order) (https.Order, bool) {
		return finalizing(o, j.ca.now()), !isConcurrent(o, j.facts.begun())
	})
	if err == nil {
		err = j.flush(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNotStored, err)
	}
	return nil
}

func (j *job) check(chain []*x509.Certificate, key *ecdsa.PrivateKey) error {
	now := j.ca.now()
	leaf := chain[0]
	if !key.PublicKey.Equal(leaf.PublicKey) || !https.Covers(leaf, j.facts.name) || https.ValidityOf(chain, nil).HasEnded(now) {
		return errUnusable
	}
	previous := j.from.Issued[j.facts.name].Certificate
	if previous == nil || !previous.Validity().Contains(now) {
		return nil
	}
	roots := j.roots()
	if !sitekeys.IsTrusted(chain, roots, now) && sitekeys.IsTrusted(previous.Chain, roots, now) {
		return errUntrusted
	}
	return nil
}

func (j *job) seal(chain []*x509.Certificate, key crypto.Signer) (*https.Certificate, error) {
	v := j.view.Load()
	seal := j.Keyring.Seal
	if v.needsScriptKeys() {
		seal = v.account.Token.Seal
	}
	sealed, err := seal(key)
	site, _ := j.from.sites.Find(j.facts.name)
	origin := https.Origin{Stored: j.ca.now(), CA: j.facts.ca, IsForRoute: !site.IsAdded}
	origin.HasSameEnd = https.ValidityOf(chain, nil).End.Equal(j.facts.current.earlyEnd.at)
	return &https.Certificate{Chain: chain, Key: sealed, Origin: origin}, err
}

// keep retries until a certificate is stored, overtaken or expired.
func (j *job) keep(ctx context.Context, c *https.Certificate) error {
	key := j.facts.name.Key(https.IssuedDir)
	for {
		index, err := j.certificateIndex(ctx)
		if err != nil {
			return err
		}
		if j.ca.now().After(c.Leaf().NotAfter) {
			return errNotStored
		}
		err = j.swap(key, index, c.Text())
		if err == nil || errors.Is(err, errOvertaken) || ctx.Err() != nil {
			return err
		}
		j.warnOfStore(key, err)
		sleep.For(ctx, time.Second)
	}
}

// certificateIndex returns the index of the name's certificate, unless its value has changed since the job began.
func (j *job) certificateIndex(ctx context.Context) (uint64, error) {
	if !j.awaitReady(ctx) {
		return 0, ctx.Err()
	}
	key := j.facts.name.Key(https.IssuedDir)
	value, index := j.get(key)
	if value != j.from.files[key].Value {
		return 0, errOvertaken
	}
	return index, nil
}

// awaitReady lets a node that was paused catch up.
func (j *job) awaitReady(ctx context.Context) bool {
	for !j.IsReady() {
		if !sleep.For(ctx, pollInterval) {
			return false
		}
	}
	return true
}

func (j *job) fail(ctx context.Context, err error) {
	f := j.facts
	f.now = j.ca.now()
	why := explain(err, j.Name)
	why.isSigned = j.isSigned
	switch {
	case errors.Is(err, errUntrusted):
		why.obstacle = untrusted
		why.cause = "it is a staging CA, or node " + j.Name + ` lacks its root certificate; choose another with "registry https enable --ca", ` +
			`or install the root on the nodes and load balancers and run "registry https renew"`
	case errors.Is(err, errUnusable):
		why.cause = "it or an intermediate certificate has expired, or it is for another name or key; check the CA's configuration"
	case errors.Is(err, errNotStored):
		why.cause = "the registry or the disk of node " + j.Name + " is full or faulty; see that node's log"
	case why.isUnanswered && f.gate.why != "" && why.cause == "":
		why.cause = f.gate.why
	case why.isUnanswered && f.gate.why != "":
		why.cause = f.gate.why + "; otherwise " + why.cause
	}
	j.Log.Warn("failed to obtain a certificate", "name", f.name, "error", why.words, "cause", why.cause)
	if !j.awaitReady(ctx) {
		return
	}
	_ = j.updateOrder(func(o https.Order) (https.Order, bool) { // If that fails, the attempt counts like one whose node has died.
		return f.failed(o, why), o.Node == j.Name && o.Started.Equal(j.facts.now)
	})
}

// updateOrder stores a change of the name's order, unless that is for another CA or the function declines.
func (j *job) updateOrder(change func(https.Order) (https.Order, bool)) error {
	o, index := j.getOrder(j.facts.name)
	changed, isWanted := change(o)
	if !isWanted || o.CA != j.facts.ca {
		return errOvertaken
	}
	return j.swap(j.facts.name.Key(https.OrdersDir), index, changed.Text())
}
