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
	// isUnsigned is true if the CA has certainly signed nothing, and isRefusal if any other node would get the same answer.
	isUnsigned, isRefusal bool
	// isValidation is true if the CA got no answer to its challenge, or a wrong one. isUnreachable is true if it got none.
	isValidation, isUnreachable bool
	// until and domain are HeldUntil and HeldDomain of the order's history.
	until  time.Time
	domain string
}

// isFinal reports whether an operator's wait should end.
func (f failure) isFinal(now time.Time) bool {
	return f.isRefusal || f.obstacle == untrusted || f.until.Sub(now) > time.Minute
}

const (
	maxWords       = 1000
	rateLimitCause = "a rate limit of the CA allows no further order yet; the nodes retry as soon as it does"
)

var (
	limitedDomain = regexp.MustCompile(`already issued for:? "([^"]+)"`)
	// afterSigning matches the ACME client's steps after the CA has accepted the signing request.
	afterSigning = regexp.MustCompile(`polling order status|downloading certificate chain`)
	dialedIPv6   = regexp.MustCompile(`\[[0-9a-f]*:[0-9a-f:]+\]:\d`)
)

// explain finds the likely cause of an error that a node has got from the ACME client.
func explain(err error, node string, now time.Time) failure {
	if err == nil {
		return failure{}
	}
	f := failure{words: err.Error()}
	problem, isProblem := errors.AsType[acme.Problem](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case isProblem:
		f = explainProblem(problem)
		f.isUnsigned = !afterSigning.MatchString(err.Error())
	case isUntrusted:
		f.cause = "node " + node + " does not trust the CA's server; install the CA's root certificate on the nodes, and check their clocks"
	default:
		f.cause = "node " + node + " cannot reach the CA; check the CA's URL, and the node's DNS, firewall and HTTPS_PROXY"
	}
	if pause, ok := errors.AsType[pauseError](err); ok {
		f.until = now.Add(pause.wait)
		f.domain = domainOfLimit(f.words)
	}
	if strings.Contains(f.words, "/unpause") { // Let's Encrypt calls this a rate limit, but it never ends.
		f.isRefusal = true
		f.cause = `the CA has paused the name after too many failures; correct its DNS, open the CA's link, and run "registry https renew"`
	}
	f.words = text.Printable(strings.ToValidUTF8(f.words[:min(len(f.words), maxWords)], ""))
	return f
}

// domainOfLimit recognizes the limits of Let's Encrypt that several names share.
func domainOfLimit(words string) string {
	if match := limitedDomain.FindStringSubmatch(words); match != nil {
		return match[1]
	}
	if strings.Contains(words, "too many new orders") {
		return "*"
	}
	return ""
}

func explainProblem(p acme.Problem) failure {
	f := failure{isRefusal: p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests}
	if p.Type == acme.ProblemTypeBadNonce {
		f.isRefusal = false
	}
	_, isChallenge := p.Resource.(acme.Authorization)
	if len(p.Subproblems) > 0 { // An order has one name.
		p = p.Subproblems[0].Problem
	}
	f.words = cmp.Or(p.Detail, p.Title, p.Error())
	f.cause = causes[p.Type]
	switch {
	case f.cause != "":
	case !isChallenge:
		f.cause = "the CA has refused the request; see its documentation for this error"
	case strings.Contains(p.Detail, "not resolve") || strings.Contains(p.Detail, "no such host"):
		f.cause = causes[acme.ProblemTypeDNS]
	default:
		f.isValidation = true
		f.isUnreachable = p.Type == acme.ProblemTypeConnection
		f.cause = causeOfValidation(p)
	}
	return f
}

func causeOfValidation(p acme.Problem) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(p.Detail, "During secondary validation: "), ": ")
	address, _ := netip.ParseAddr(first) // Let's Encrypt begins with the address that it has dialed.
	switch {
	case address.Is6() || dialedIPv6.MatchString(p.Detail):
		return "the name's AAAA record does not lead to port 80 of a load balancer; correct or delete that record"
	case p.Type == acme.ProblemTypeConnection:
		return "the CA cannot connect to port 80; open it to the whole Internet, and check that the name's DNS points to the load balancers"
	}
	return "another server has answered the challenge; point all of the name's DNS records (A and AAAA) to the load balancers"
}

const (
	nameCause  = `the CA issues no certificate for this name; upload one with "registry https set", or set its route with "--https off"`
	faultCause = "the CA has an internal error; the nodes keep trying"
	emailCause = `the CA rejects the email address; set another with "registry https enable EMAIL"`
)

var causes = map[string]string{
	acme.ProblemTypeDNS:                   "the CA finds no DNS record with a public address; point the name to the load balancers",
	acme.ProblemTypeCAA:                   "a CAA record of the domain does not allow this CA; add one that does",
	acme.ProblemTypeRateLimited:           rateLimitCause,
	acme.ProblemTypeRejectedIdentifier:    nameCause,
	acme.ProblemTypeUnsupportedIdentifier: nameCause,
	acme.ProblemTypeInvalidContact:        emailCause,
	acme.ProblemTypeUnsupportedContact:    emailCause,
	acme.ProblemTypeBadNonce:              faultCause,
	acme.ProblemTypeServerInternal:        faultCause,
	acme.ProblemTypeExternalAccountRequired: "the CA requires an external account, which is not supported; " +
		`choose another CA, or upload certificates with "registry https set"`,
}
