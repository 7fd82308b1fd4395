package issuer

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/model/https"
	"rollcall/internal/test/testca"
)

// withCA runs nodes with the real ACME client in virtual time. The CA has some faults from the start.
func withCA(t *testing.T, size int, faults testca.Faults, test func(c *cluster, ca *testca.CA)) {
	t.Helper()
	simulate(t, size, func(c *cluster, _ *fakeCA) { test(c, c.startWithCA(faults)) })
}

func (c *cluster) startWithCA(faults testca.Faults) *testca.CA {
	ca := testca.New()
	ca.Set(faults)
	c.enable("https://"+rand.Text()+".test/directory", shop) // acmez caches directories for all tests.
	for _, node := range c.nodes {
		c.start(node, &remote{newTransport: func() http.RoundTripper { return ca }})
	}
	return ca
}

func (c *cluster) awaitError(limit time.Duration) https.Order {
	c.t.Helper()
	c.await(limit, "error", func() bool { return c.order().Error != "" && !isRunning(c.order()) })
	return c.order()
}

func page(status int, contentType, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

var (
	allSteps = []testca.Resource{
		testca.Directory, testca.NewNonce, testca.NewAccount, testca.NewOrder, testca.Authorization, testca.Challenge, testca.Finalize,
		testca.Order, testca.Certificate,
	}
	busy        = testca.Refuse(testca.Problem("rateLimited", 503, "Service busy; retry later."), 2*time.Second)
	errWrongDNS = testca.Problem("connection", 400, "192.0.2.9: Fetching http://shop.example.com/x: Timeout during connect")
)

func TestEachErrorAtEachStep(t *testing.T) {
	refuse := func(kind string, status int, retryAfter time.Duration) http.HandlerFunc {
		return testca.Refuse(testca.Problem(kind, status, "the CA's words"), retryAfter)
	}
	for name, tc := range map[string]struct {
		handler      http.HandlerFunc
		words, cause string
		isRefused    bool
	}{
		"refusal":          {refuse("unauthorized", 403, 0), "the CA's words", "has refused", true},
		"unknown type":     {refuse("somethingNew", 400, 0), "the CA's words", "has refused", true},
		"bad nonces":       {refuse("badNonce", 400, 0), "the CA's words", "internal error", false},
		"internal error":   {refuse("serverInternal", 500, 0), "the CA's words", "internal error", false},
		"the same, paused": {refuse("serverInternal", 500, time.Minute), "the CA's words", "internal error", false},
		"busy":             {busy, "Service busy", "is busy", false},
		"rate limit":       {refuse("rateLimited", 429, time.Hour), "the CA's words", "rate limit", true},
		"limit of a proxy": {page(429, "text/plain", "slow down"), "slow down", "rate limit", false},
		"gateway":          {page(502, "text/html", "<html>"), "answers 502 Bad Gateway", "internal error", false},
		"web server":       {page(404, "text/html", "<html>"), "answers 404 Not Found", "check the CA's URL", false},
		"broken problem":   {page(500, "application/problem+json", `{"type`), "answers 500", "internal error", false},
		"strange status":   {page(304, "text/html", ""), "unexpected response from the CA", "check the CA's URL", false},
		"lost connection":  {func(http.ResponseWriter, *http.Request) {}, "no response from the CA", "cannot reach", false},
		"login page":       {page(200, "text/html", "<html>"), "unexpected response from the CA", "check the CA's URL", false},
		"broken JSON":      {page(200, "application/json", "{"), "unexpected response from the CA", "check the CA's URL", false},
	} {
		for _, step := range allSteps {
			if step == testca.NewNonce && (name == "login page" || name == "broken JSON") { // Only its header counts.
				continue
			}
			t.Run(fmt.Sprint(name, " at ", step), func(t *testing.T) {
				withCA(t, 1, testca.Faults{At: step, Handler: tc.handler}, func(c *cluster, ca *testca.CA) {
					o := c.awaitError(80 * time.Second)
					c.expect(strings.Contains(o.Error, tc.words) && strings.Contains(o.Cause, tc.cause), tc.words+" and "+tc.cause)
					c.expect(o.IsRefused == tc.isRefused, fmt.Sprint("a refusal: ", tc.isRefused))
					c.expect(o.History.Issued[0] != 0 == (ca.Counts().Issued > 0), "the same count as the CA's")
					ca.Set(testca.Faults{})
					if tc.cause == "rate limit" && tc.isRefused {
						time.Sleep(time.Hour)
					}
					c.set(shop.Key(https.RequestsDir), https.Request{ID: "1"}.Text())
					c.awaitNew(5*time.Second, nil)
				})
			})
		}
	}
}

func TestErrorsInsideResources(t *testing.T) {
	authorization := func(body string) testca.Faults {
		return testca.Faults{At: testca.Authorization, Handler: page(200, "application/json", body)}
	}
	invalid := page(200, "application/json", `{"status":"invalid"}`)
	internal := testca.Problem("serverInternal", 500, "Remote validation failed")
	for name, tc := range map[string]struct {
		faults       testca.Faults
		words, cause string
		isSigned     bool
	}{
		"invalid challenge":    {testca.Faults{Validation: errWrongDNS}, errWrongDNS.Detail, "cannot connect to port 80", false},
		"pending challenge":    {testca.Faults{Validation: errWrongDNS, StaysPending: true}, errWrongDNS.Detail, "port 80", false},
		"fault in validation":  {testca.Faults{Validation: internal}, internal.Detail, "internal error", false},
		"no reason":            {authorization(`{"status":"invalid"}`), `to "invalid"`, "", false},
		"expired":              {authorization(`{"status":"expired"}`), `to "expired"`, "", false},
		"only DNS":             {authorization(`{"status":"pending","challenges":[{"type":"dns-01"}]}`), "no http-01", "", false},
		"endless validation":   {testca.Faults{Hangs: testca.Authorization}, "has not finished the order", "", false},
		"endless processing":   {testca.Faults{Hangs: testca.Order}, "has not finished the order", "", true},
		"signing fails":        {testca.Faults{SigningFails: true}, testca.SigningError, "internal error", false},
		"signing fails later":  {testca.Faults{SigningFails: true, SignsLater: true}, testca.SigningError, "internal error", false},
		"order without reason": {testca.Faults{At: testca.Order, Handler: invalid}, "no reason", "", false},
		"empty chain": {
			testca.Faults{At: testca.Certificate, Handler: page(200, "application/pem-certificate-chain", "")}, "has no certificate", "", true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCA(t, 1, tc.faults, func(c *cluster, ca *testca.CA) {
				limit := 2 * time.Second
				if tc.faults.Hangs != "" {
					limit = 4 * time.Minute
				}
				o := c.awaitError(limit)
				c.expect(strings.Contains(o.Error, tc.words), tc.words)
				c.expect(strings.Contains(o.Cause, tc.cause) && o.Cause == "" == (tc.cause == ""), "the cause "+tc.cause)
				c.expect(o.History.Issued[0] != 0 == tc.isSigned, fmt.Sprint("a counted certificate: ", tc.isSigned))
				ca.Set(testca.Faults{})
				c.expect(c.ask(2*time.Second, https.Request{ID: "1"}).Error == "", "a certificate on request")
			})
		})
	}
}

func TestFailedSigningCountsNothing(t *testing.T) {
	withCA(t, 3, testca.Faults{}, func(c *cluster, ca *testca.CA) {
		first := c.awaitNew(2*time.Second, nil)
		ca.Set(testca.Faults{SigningFails: true})
		for n := range 6 {
			o := c.ask(2*time.Second, https.Request{ID: strconv.Itoa(n), Replaces: first.ID()})
			c.expect(o.Error == testca.SigningError && o.RetryAt.Sub(o.Started).Round(time.Second) == time.Minute, "the CA's Retry-After")
		}
		time.Sleep(2 * time.Hour)
		c.expect(len(ca.Counts().Requests[testca.NewOrder]) < 30, "few orders")
		ca.Set(testca.Faults{})
		c.awaitNew(31*time.Minute, first)
		c.expect(ca.Counts().Issued == 2 && ca.Counts().Limited == 0, "two certificates")
	})
}

func TestSignedCertificateIsFetchedThroughFaults(t *testing.T) {
	for name, faults := range map[string]testca.Faults{
		"finalization": {LosesFinalization: true}, "poll": {At: testca.Order, Handler: busy},
		"download": {At: testca.Certificate, Handler: page(502, "text/html", "")},
	} {
		t.Run(name, func(t *testing.T) {
			withCA(t, 3, faults, func(c *cluster, ca *testca.CA) {
				time.Sleep(10 * time.Second)
				ca.Set(testca.Faults{})
				c.awaitNew(5*time.Second, nil)
				c.expect(ca.Counts().Issued == 1, "one certificate")
			})
		})
	}
}

func TestInternalErrorWithRetryAfter(t *testing.T) {
	fault := testca.Refuse(testca.Problem("serverInternal", 500, "down"), time.Minute)
	for _, step := range []testca.Resource{testca.NewOrder, testca.Order, testca.Certificate} {
		t.Run(string(step), func(t *testing.T) {
			withCA(t, 3, testca.Faults{}, func(c *cluster, ca *testca.CA) {
				first := c.awaitNew(2*time.Second, nil)
				time.Sleep(time.Minute)
				before := len(ca.Counts().Requests[step])
				ca.Set(testca.Faults{At: step, Handler: fault})
				c.set(shop.Key(https.RequestsDir), https.Request{ID: "1", Replaces: first.ID()}.Text())
				time.Sleep(2 * time.Second)
				ca.Set(testca.Faults{})
				time.Sleep(57 * time.Second)
				c.expect(len(ca.Counts().Requests[step]) == before+1, "no request before Retry-After")
				c.awaitNew(3*time.Second, first)
				c.expect(ca.Counts().Issued == 2, "no lost certificate")
			})
		})
	}
}

func TestBusySecondsCostSeconds(t *testing.T) {
	for _, step := range allSteps[1:] { // acmez holds a mutex while it retries the directory, which stops virtual time.
		t.Run(string(step), func(t *testing.T) {
			withCA(t, 1, testca.Faults{At: step, Handler: busy}, func(c *cluster, ca *testca.CA) {
				time.Sleep(5 * time.Second)
				times := ca.Counts().Requests[step]
				for i := range times[1:] {
					c.expect(times[i+1].Sub(times[i]) >= 2*time.Second, fmt.Sprint("no request before Retry-After, not ", times))
				}
				ca.Set(testca.Faults{})
				c.awaitNew(6*time.Second, nil)
			})
		})
	}
}

func TestMaintenanceIsReportedWithItsEnd(t *testing.T) {
	down := testca.Refuse(testca.Problem("serverInternal", 503, "maintenance"), 10*time.Minute)
	withCA(t, 3, testca.Faults{At: testca.NewAccount, Handler: down}, func(c *cluster, ca *testca.CA) {
		o := c.awaitError(2 * time.Second)
		c.expect(o.Error == "maintenance" && time.Until(o.RetryAt).Round(time.Minute) == 10*time.Minute, "the CA's words and time")
		ca.Set(testca.Faults{})
		c.awaitNew(10*time.Minute+time.Second, nil)
	})
}

func TestLongOutageGetsFewRequests(t *testing.T) {
	withCA(t, 3, testca.Faults{At: testca.NewOrder, Handler: busy}, func(c *cluster, ca *testca.CA) {
		time.Sleep(4 * time.Hour)
		c.expect(len(ca.Counts().Requests[testca.NewOrder]) < 45, "few orders")
		ca.Set(testca.Faults{})
		c.awaitNew(time.Hour, nil)
	})
}

func TestRequestsReachTheCAUntilItSaysNo(t *testing.T) {
	withCA(t, 3, testca.Faults{Validation: errWrongDNS}, func(c *cluster, ca *testca.CA) {
		began := time.Now()
		c.awaitError(time.Second)
		for n := 2; n <= 5; n++ {
			o := c.ask(2*time.Second, https.Request{ID: strconv.Itoa(n)})
			c.expect(o.Error == errWrongDNS.Detail && ca.Counts().FailedValidations == n, "a validation for each request")
		}
		ca.Set(testca.Faults{})
		for n := 6; n <= 9; n++ {
			o := c.ask(2*time.Second, https.Request{ID: strconv.Itoa(n)})
			c.expect(strings.Contains(o.Error, "too many failed") && strings.Contains(o.Cause, "port 80") && o.IsRefused, "limit and cause")
			c.expect(o.RetryAt.Sub(began).Round(5*time.Second) == 12*time.Minute && ca.Counts().Limited == 1, "one refused order")
		}
		retryAt := c.order().RetryAt
		first := c.awaitNew(12*time.Minute, nil)
		late := c.order().Started.Sub(retryAt)
		c.expect(late >= 0 && late < time.Second, "an order at Retry-After")

		time.Sleep(time.Hour)
		for n := 2; n <= 5; n++ {
			c.ask(2*time.Second, https.Request{ID: "renew" + strconv.Itoa(n), Replaces: c.certificate().ID()})
			c.expect(ca.Counts().Issued == n, "a certificate for each request")
		}
		o := c.ask(2*time.Second, https.Request{ID: "sixth", Replaces: c.certificate().ID()})
		c.expect(strings.Contains(o.Error, "too many certificates") && o.RetryAt.Sub(first.Stored).Round(time.Minute) == 7*day/5, "the limit")
	})
}

func TestHoldOutlastsItsError(t *testing.T) {
	limit := testca.Refuse(testca.Problem("rateLimited", 429, "too many"), time.Hour)
	withCA(t, 1, testca.Faults{At: testca.NewOrder, Handler: limit}, func(c *cluster, ca *testca.CA) {
		c.awaitError(time.Second)
		c.set(shop.Key(https.ModesDir), string(https.Off))
		time.Sleep(time.Second)
		c.set(shop.Key(https.ModesDir), string(https.On))
		o := c.ask(time.Second, https.Request{ID: "1"})
		c.expect(strings.Contains(o.Error, "pause") && len(ca.Counts().Requests[testca.NewOrder]) == 1, "a note, and no order")
	})
}

func TestAccountURLIsKnownBeforeAnyOrder(t *testing.T) {
	simulate(t, 3, func(c *cluster, _ *fakeCA) {
		c.set(shop.Key(https.ModesDir), string(https.Off))
		ca := c.startWithCA(testca.Faults{})
		for _, server := range []string{"https://first.test/", "https://second.test/"} {
			beforeLogin := c.state().With(map[string]string{https.CAKey: server + "directory"})
			c.expect(beforeLogin.AccountURL == "", "no account of another CA")
			c.set(https.CAKey, server+"directory")
			time.Sleep(2 * time.Hour)
			c.expect(c.state().AccountURL == server+"account/"+c.account().Thumbprint(), "the account's URL")
		}
		c.expect(len(ca.Counts().Requests[testca.NewAccount]) <= 3, "a login for each CA")
	})
}

func TestCauses(t *testing.T) {
	const challenge = "://shop.example.com/.well-known/acme-challenge/x"
	for _, tc := range []struct{ kind, detail, want string }{
		{"dns", "DNS problem: NXDOMAIN looking up A for shop.example.com", "no DNS record"},
		{"dns", "no valid A records found for shop.example.com; no valid AAAA records found for shop.example.com", "no DNS record"},
		{"dns", "DNS problem: SERVFAIL looking up CAA for example.com - the domain's nameservers may be malfunctioning", "name servers"},
		{"dns", "DNS problem: query timed out looking up A for shop.example.com", "name servers"},
		{"dns", "DNS problem: looking up A for shop.example.com: DNSSEC: Signature Expired", "DNSSEC signatures"},
		{"dns", "There was a problem with a DNS query during identifier validation", ""},
		{"caa", "CAA record for example.com prevents issuance", "CAA record"},
		{"caa", "While processing CAA for shop.example.com: DNS problem: SERVFAIL looking up CAA for example.com", "name servers"},
		{"connection", "192.0.2.1: Fetching http://resolver.example.com/x: Timeout during connect", "cannot connect to port 80;"},
		{"connection", "2001:db8::1: Fetching http" + challenge + ": Connection refused", "by IPv6"},
		{"connection", "192.0.2.1: Fetching https" + challenge + ": Connection refused", "redirects the challenge"},
		{"connection", "During secondary validation: 192.0.2.1: Fetching http" + challenge + ": Timeout during connect", "some of the CA's"},
		{"tls", "192.0.2.1: Fetching https" + challenge + ": remote error: tls: handshake failure", "redirects the challenge"},
		{"unauthorized", "192.0.2.1: Invalid response from http" + challenge + ": 404", "another server"},
		{"unauthorized", "2001:db8::1: Invalid response from http" + challenge + ": 404", "another server"},
		{"unauthorized", "2001:db8::1: Invalid response from https" + challenge + ": 526", "redirects the challenge"},
		{"rejectedIdentifier", "The server will not issue certificates for the identifier", "another server"},
		{"malformed", "Invalid port in redirect target", ""},
	} {
		got := explain(caError{Problem: *testca.Problem(tc.kind, 400, tc.detail), isValidation: true}, "a")
		if got.words != tc.detail || !strings.Contains(got.cause, tc.want) || got.cause == "" != (tc.want == "") || !got.isRefusal {
			t.Errorf("%s: got %+v", tc.detail, got)
		}
	}
}

func TestProblemsOutsideValidation(t *testing.T) {
	paused := "Your account is temporarily prevented from requesting certificates. Please visit: https://ca.test/sfe/v1/unpause?jwt=" +
		strings.Repeat("x", 600)
	compound := testca.Problem("compound", 400, "Cannot issue")
	compound.Subproblems = []acme.Subproblem{{Problem: *testca.Problem("rejectedIdentifier", 400, "forbidden by policy")}}
	for _, tc := range []struct {
		problem      *acme.Problem
		words, cause string
	}{
		{testca.Problem("rateLimited", 429, paused), paused, "open the CA's link"},
		{compound, "forbidden by policy", "no certificate for this name"},
		{testca.Problem("caa", 403, "Rechecking CAA failed"), "Rechecking CAA", "CAA record"},
		{testca.Problem("badCSR", 400, ""), "badCSR", "has refused"},
		{testca.Problem("userActionRequired", 403, "Agree to the \x1b[0mterms"), "Agree to the", "has refused"},
	} {
		got := explain(caError{Problem: *tc.problem}, "a")
		hasWords := strings.Contains(got.words, tc.words) && !strings.Contains(got.words, "\x1b")
		if !hasWords || !strings.Contains(got.cause, tc.cause) || !got.isRefusal {
			t.Errorf("%s: got %+v", tc.words, got)
		}
	}
}
