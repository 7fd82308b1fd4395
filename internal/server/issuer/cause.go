package issuer

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/base/text"
)

// A failure says why a name has got no certificate. It is zero for a success.
type failure struct {
	words, cause, obstacle string
	// status is the HTTP status of the CA's error, and retryAt its Retry-After.
	status  int
	retryAt time.Time
	// heldUntil and heldDomain are for the order's history.
	heldUntil  time.Time
	heldDomain string
	// isRefusal is true if any other node would get the same answer.
	isRefusal bool
	// isTransient is true if it uses up none of the CA's limits: for a fault of the CA or the network, and for a pause that the CA asks for.
	isTransient bool
	// isSigned is true if the CA may count a certificate.
	isSigned bool
	// isUnanswered is true if the CA got no answer to its challenge, or a wrong one. isUnreachable is true if it got none.
	isUnanswered, isUnreachable bool
}

// isFinal reports whether an operator's wait should end.
func (f failure) isFinal(now time.Time) bool {
	return f.isRefusal || f.obstacle == untrusted || f.heldUntil.Sub(now) > time.Minute
}

const maxWords = 1000

var (
	limitedDomain = regexp.MustCompile(`already issued for:? "([^"]+)"`)
	dialedIPv6    = regexp.MustCompile(`\[[0-9a-f]*:[0-9a-f:]+\]:\d`)
)

// explain finds the likely cause of an error that a node has got from the ACME client. Without evidence it names none.
func explain(err error, node string) failure {
	if err == nil {
		return failure{}
	}
	f := failure{words: err.Error()}
	problem, isProblem := errors.AsType[caError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case isProblem:
		f = explainProblem(problem)
	case isUntrusted:
		f.isTransient = true
		f.cause = "node " + node + " does not trust the CA's server; install the CA's root certificate on the nodes, and check their clocks"
	case errors.Is(err, errNoResponse):
		f.isTransient = true
		f.cause = "node " + node + " cannot reach the CA; check the CA's URL, and the node's DNS, firewall and HTTPS_PROXY"
	case errors.Is(err, errNotACME):
		f.cause = `check the CA's URL in "registry https ls", and any proxy of node ` + node
	}
	f.words = text.Printable(strings.ToValidUTF8(f.words[:min(len(f.words), maxWords)], ""))
	return f
}

func explainProblem(e caError) failure {
	p := e.Problem
	if len(p.Subproblems) > 0 { // An order has one name.
		p = p.Subproblems[0].Problem
	}
	isFault := e.Status >= http.StatusInternalServerError || p.Type == acme.ProblemTypeServerInternal || p.Type == acme.ProblemTypeBadNonce
	f := failure{words: cmp.Or(p.Detail, p.Title, e.Detail, p.Type, "the CA gives no reason"), status: e.Status, retryAt: e.retryAt}
	f.isTransient = isFault && !e.isValidation
	if e.asksToWait() && !e.retryAt.IsZero() {
		f.isTransient = true
		f.heldUntil = e.retryAt
		f.heldDomain = domainOfLimit(e.Status, f.words)
	}
	switch {
	case strings.Contains(f.words, "/unpause"): // Let's Encrypt calls this a rate limit, but it never ends.
		f.isRefusal = true
		f.cause = `the CA has paused the name after too many failures; correct its DNS, open the CA's link, and run "registry https renew"`
	case e.Status == http.StatusServiceUnavailable:
		f.cause = "the CA is busy or under maintenance; the nodes keep trying"
	case e.Status == http.StatusTooManyRequests || p.Type == acme.ProblemTypeRateLimited:
		f.cause = "a rate limit of the CA allows no further order yet; the nodes retry as soon as it does"
	case isFault:
		f.cause = "the CA has an internal error; the nodes keep trying"
	case p.Type == "": // A proxy or a web server has answered, perhaps only to this node.
		f.cause = `check the CA's URL in "registry https ls", and the nodes' HTTPS_PROXY`
	case isAboutDNS(p):
		f.isRefusal = true
		f.cause = causeInDNS(p)
	case e.isValidation:
		f.isRefusal = true
		f.isUnanswered = true
		f.isUnreachable = p.Type == acme.ProblemTypeConnection
		f.cause = causeOfValidation(p)
	default:
		f.isRefusal = true
		f.cause = cmp.Or(causes[p.Type], "the CA has refused the request; see its documentation for this error")
	}
	return f
}

// domainOfLimit returns the domain whose names share a Retry-After, or "*" for all. It knows the limits of Let's Encrypt.
func domainOfLimit(status int, words string) string {
	if match := limitedDomain.FindStringSubmatch(words); match != nil {
		return match[1]
	}
	if status == http.StatusServiceUnavailable || strings.Contains(words, "too many new orders") {
		return "*"
	}
	return ""
}

func mentions(p acme.Problem, phrases ...string) bool {
	for _, phrase := range phrases {
		if strings.Contains(p.Detail, phrase) {
			return true
		}
	}
	return false
}

func isAboutDNS(p acme.Problem) bool {
	return p.Type == acme.ProblemTypeDNS || p.Type == acme.ProblemTypeCAA || mentions(p, "not resolve", "no such host")
}

func causeInDNS(p acme.Problem) string {
	switch {
	case mentions(p, "DNSSEC"):
		return "the CA cannot verify the domain's DNSSEC signatures; check them and the DS record with your DNS provider"
	case mentions(p, "SERVFAIL", "REFUSED", "timed out", "networking error"):
		return "the domain's name servers fail the CA's query; check them, and their DNSSEC, with your DNS provider"
	case mentions(p, "NXDOMAIN", "no valid A", "No valid IP", "not resolve", "no such host"):
		return "the CA finds no DNS record with a public address; point the name to the load balancers"
	case p.Type == acme.ProblemTypeCAA:
		return `a CAA record of the domain must allow this CA, the method http-01, and the account that "registry https ls" shows`
	}
	return ""
}

// causeOfValidation explains a challenge that has got no answer, or a wrong one. The type says little: step-ca calls a wrong answer
// rejectedIdentifier.
func causeOfValidation(p acme.Problem) string {
	const secondary = "During secondary validation: "
	first, _, _ := strings.Cut(strings.TrimPrefix(p.Detail, secondary), ": ")
	address, _ := netip.ParseAddr(first) // Let's Encrypt begins with the address that it has dialed.
	switch {
	case mentions(p, "Fetching https://", "response from https://", "Too many redirects", "Redirect loop"):
		return "a CDN or another server redirects the challenge; have it pass /.well-known/acme-challenge/ to the load balancers by plain " +
			"HTTP, or point the name's DNS to them"
	case mentions(p, secondary):
		return "the challenge fails from some of the CA's locations; check that all DNS records lead to load balancers, " +
			"and that no firewall or CDN blocks other countries"
	case p.Type == acme.ProblemTypeConnection && (address.Is6() || dialedIPv6.MatchString(p.Detail)):
		return "the CA cannot connect to port 80 by IPv6; open it to the whole Internet, or correct or delete the name's AAAA record"
	case p.Type == acme.ProblemTypeConnection:
		return "the CA cannot connect to port 80; open it to the whole Internet, and check that the name's DNS points to the load balancers"
	case p.Type == acme.ProblemTypeUnauthorized, p.Type == acme.ProblemTypeIncorrectResponse, p.Type == acme.ProblemTypeRejectedIdentifier:
		return "another server has answered the challenge; point all of the name's DNS records (A and AAAA) to the load balancers, " +
			"or have a CDN pass /.well-known/acme-challenge/ to them"
	}
	return ""
}

const (
	nameCause  = `the CA issues no certificate for this name; upload one with "registry https set", or set its route with "--https off"`
	emailCause = `the CA rejects the email address; set another with "registry https enable EMAIL"`
)

var causes = map[string]string{
	acme.ProblemTypeRejectedIdentifier:    nameCause,
	acme.ProblemTypeUnsupportedIdentifier: nameCause,
	acme.ProblemTypeInvalidContact:        emailCause,
	acme.ProblemTypeUnsupportedContact:    emailCause,
	acme.ProblemTypeExternalAccountRequired: "the CA requires an external account, which is not supported; " +
		`choose another CA, or upload certificates with "registry https set"`,
}
