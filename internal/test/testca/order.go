package testca

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

// An order has one name, and its own authorization.
type order struct {
	acme.Order
	name, thumbprint string
	// authorized is the status of the authorization.
	authorized string
	challenge  acme.Challenge
	chain      []byte
}

// newOrder returns the name's unfinished order if there is one, as Let's Encrypt does.
func (ca *CA) newOrder(w http.ResponseWriter, base string, r request) {
	name := r.Identifiers[0].Value
	if ca.limits[name] == nil {
		ca.limits[name] = NewLimits()
	}
	if detail, wait := ca.limits[name].Check(name, time.Now()); wait > 0 {
		ca.counts.Limited++
		Refuse(Problem("rateLimited", http.StatusTooManyRequests, detail), wait)(w, nil)
		return
	}
	id := slices.IndexFunc(ca.orders, func(o *order) bool {
		return o.name == name && (o.Status == acme.StatusPending || o.Status == acme.StatusReady)
	})
	if id < 0 {
		id = len(ca.orders)
		url := func(resource Resource) string { return fmt.Sprintf("%s%s/%d", base, resource, id) }
		o := &order{name: name, thumbprint: path.Base(r.KeyID), authorized: acme.StatusPending}
		o.challenge = acme.Challenge{Type: acme.ChallengeTypeHTTP01, URL: url(Challenge), Status: acme.StatusPending, Token: rand.Text()}
		o.Order = acme.Order{
			Status: acme.StatusPending, Identifiers: r.Identifiers, Location: url(Order),
			Authorizations: []string{url(Authorization)}, Finalize: url(Finalize), Certificate: url(Certificate),
		}
		ca.orders = append(ca.orders, o)
	}
	w.Header().Set("Location", ca.orders[id].Location)
	writeJSON(w, ca.orders[id].Order)
}

func (ca *CA) serveOrder(w http.ResponseWriter, resource Resource, o *order, r request) {
	switch resource {
	case Authorization:
		if r.Status == acme.StatusDeactivated {
			o.authorized = r.Status
			o.Status = acme.StatusInvalid
		}
		writeJSON(w, acme.Authorization{Status: o.authorized, Identifier: o.Identifiers[0], Challenges: []acme.Challenge{o.challenge}})
	case Challenge:
		if ca.faults.Hangs != Authorization {
			ca.validate(o)
		}
		writeJSON(w, o.challenge)
	case Finalize:
		ca.finalize(w, o, r)
	case Certificate:
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		_, _ = w.Write(o.chain)
	default:
		shown := o.Order
		if ca.faults.Hangs == Order {
			shown.Status = acme.StatusProcessing
		}
		writeJSON(w, shown)
	}
}

func (ca *CA) validate(o *order) {
	o.challenge.Error = ca.faults.Validation
	if o.challenge.Error == nil && ca.Fetch != nil {
		url := "http://" + o.name + o.challenge.HTTP01ResourcePath()
		body, err := ca.Fetch(url)
		if err != nil || body != o.challenge.Token+"."+o.thumbprint {
			o.challenge.Error = Problem("unauthorized", http.StatusForbidden, fmt.Sprintf("Invalid response from %s: %q, %v", url, body, err))
		}
	}
	if o.challenge.Error == nil {
		o.challenge.Status = acme.StatusValid
		o.authorized = acme.StatusValid
		o.Status = acme.StatusReady
		return
	}
	ca.counts.FailedValidations++
	if !ca.faults.StaysPending {
		ca.limits[o.name].Fail(time.Now())
		o.challenge.Status = acme.StatusInvalid
		o.authorized = acme.StatusInvalid
		o.Status = acme.StatusInvalid
	}
}

// SigningError is the detail of the problem for [Faults.SigningFails].
const SigningError = "Error finalizing order :: Unable to meet CA SCT embedding requirements"

// finalize answers that the order is processing, although the next poll gets the result.
func (ca *CA) finalize(w http.ResponseWriter, o *order, r request) {
	if o.Status != acme.StatusReady {
		Refuse(Problem("orderNotReady", http.StatusForbidden, "Order's status is not acceptable for finalization"), 0)(w, nil)
		return
	}
	processing := o.Order
	processing.Status = acme.StatusProcessing
	if ca.faults.SigningFails {
		o.Status = acme.StatusInvalid
		o.Error = Problem("serverInternal", http.StatusInternalServerError, SigningError)
	} else {
		ca.sign(o, must(x509.ParseCertificateRequest(must(base64.RawURLEncoding.DecodeString(r.CSR)))))
	}
	switch {
	case ca.faults.SigningFails && !ca.faults.SignsLater:
		Refuse(o.Error, time.Minute)(w, nil)
	case ca.faults.LosesFinalization:
		http.Error(w, "upstream request timeout", http.StatusGatewayTimeout)
	default:
		writeJSON(w, processing)
	}
}

func (ca *CA) sign(o *order, csr *x509.CertificateRequest) {
	template := &x509.Certificate{DNSNames: csr.DNSNames, NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 0, 90)}
	der := must(x509.CreateCertificate(rand.Reader, template, ca.Root.Cert, csr.PublicKey, ca.Root.Key))
	o.chain = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	o.Status = acme.StatusValid
	ca.limits[o.name].Issue(time.Now())
	ca.counts.Issued++
}
