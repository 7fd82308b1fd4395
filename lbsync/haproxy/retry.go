package haproxy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// Retries help while some host works. When none does, they multiply the load, and can keep an overloaded service from recovering. So each
// backend has a retry budget. HAProxy keeps it in a variable, so that it reacts to each request and needs no lbsync.
const (
	// retryCost is the debt for a request that has failed despite its retries. Each GET, HEAD or OPTIONS pays back 1.
	retryCost = 20
	// maxRetryDebt is the debt above which requests are not retried.
	maxRetryDebt = 10 * retryCost
)

// withRetries adds to the lines of a service's backend, so that it repeats GET, HEAD and OPTIONS at another host. A timeout is not retried,
// because the host may still work on the request, and neither is a 500, which another host would return too.
func (f *renderer) withRetries(lines []string, name string, b config.Balancing) []string {
	if !f.conf.Retry || f.defaultsBarRetry || b.Verbatim || b.Mode == config.ModeTCP {
		return lines
	}
	at := slices.Index(lines, redispatch) // The operator's settings follow, and win.
	lines = slices.Replace(lines, at, at+1, redispatch+" 1", "retry-on conn-failure empty-response junk-response 502 503 504")
	if at = slices.IndexFunc(lines, httpRule.MatchString); at < 0 {
		at = len(lines)
	}
	return slices.Insert(lines, at, retryRules(name)...)
}

// httpRule matches the operator's lines that retryRules must precede, because they can end the evaluation. HAProxy wants TCP rules first.
var httpRule = regexp.MustCompile(`^(?:http-request|http-response|http-after-response|redirect|use-server|\.if)\b`)

// retryRules restrict retries to safe methods and to the budget. HAProxy's own 502 is charged, but not its 503 and 504: no host got those
// requests twice. The rules avoid what HAProxy 2.4 lacks, such as the default value of a variable.
func retryRules(service string) []string {
	debt := "proc.rollcall_debt." + strings.ReplaceAll(service, "-", ".") // A variable has no '-', and a service no '.'.
	charge := fmt.Sprintf("set-var(%s) var(%[1]s),add(%d) if rollcall_retry", debt, retryCost)
	return []string{
		fmt.Sprintf("acl rollcall_retry var(txn.rollcall_debt) -m int le %d", maxRetryDebt), // False without the variable.
		fmt.Sprintf("http-request set-var(%s) int(0) unless { var(%[1]s) -m found }", debt),
		fmt.Sprintf("http-request set-var(txn.rollcall_debt) var(%s) if { method GET HEAD OPTIONS }", debt),
		fmt.Sprintf("http-request set-var(%s) var(%[1]s),sub(1) if { var(txn.rollcall_debt) -m int gt 0 }", debt),
		"http-request disable-l7-retry unless rollcall_retry",
		"http-response " + charge + " { status 503 504 }",
		"http-after-response " + charge + " { status 502 }",
	}
}

// barsRetry reports whether a line of the operator's defaults rules out retries. It is a retry policy of their own, or a rule that skips
// those of the backend, so that a POST would be repeated.
func barsRetry(l haproxyconf.Line) bool {
	return l.Words[0] == "retry-on" || l.Words[0] == "http-request" && l.Argument() == "allow"
}
