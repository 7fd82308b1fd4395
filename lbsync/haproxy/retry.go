package haproxy

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// The values of [Settings].RetryOn.
const (
	retryOnConnect     = setting.Connect
	retryOnUnavailable = setting.Unavailable
)

const retryOn503 = "retry-on conn-failure 503"

// anyFailure is what [Settings].Retry repeats.
const anyFailure = "conn-failure empty-response junk-response 502 503 504"

// plainRetryLines are the shortest lines for each value of a service's retry_on. They have no budget.
var plainRetryLines = map[string][]string{
	setting.None:        {"retries 0"},
	setting.Connect:     {"retry-on conn-failure"},
	setting.Unavailable: {retryOn503, redispatch + " 1", "http-request disable-l7-retry unless " + safeMethod},
}

// Retries help while some host works. When none does, they multiply the load, and can keep an overloaded service from recovering. So each
// backend has a retry budget. HAProxy keeps it in a variable, so that it reacts to each request and needs no lbsync.
const (
	// usualRetries is HAProxy's default.
	usualRetries = 3
	// retryCost is the debt for a request that has failed despite usualRetries. Each request that may be repeated pays back 1.
	retryCost = 20
	// maxRetryDebt is the debt above which requests are not retried.
	maxRetryDebt = 10 * retryCost
)

// A retryPolicy says how a backend repeats requests.
type retryPolicy struct {
	// settings precede the operator's, which therefore win. rules precede the operator's HTTP rules.
	settings, rules []string
}

// withRetries adds to the lines of a service's backend, so that it repeats requests at another host.
func (f *renderer) withRetries(lines []string, name string, b config.Balancing) []string {
	if b.RetryOn == setting.None && !b.Verbatim {
		return insertLines(lines, plainRetryLines[setting.None], nil)
	}
	isWanted := f.conf.Retry || f.conf.RetryOn != "" || b.RetryOn != ""
	if !isWanted || f.defaultsBarRetry || b.Verbatim || b.Mode == config.ModeTCP {
		return lines
	}
	policy := f.retryPolicy(name, b)
	at := slices.Index(lines, redispatch)
	lines[at] = redispatch + " 1"
	return insertLines(lines, policy.settings, policy.rules)
}

// httpRule matches the operator's lines that our rules must precede, because they can end the evaluation. HAProxy wants TCP rules first.
var httpRule = regexp.MustCompile(`^(?:http-request|http-response|http-after-response|redirect|use-server|\.if)\b`)

// retryPolicy never retries a timeout, because the host may still work on the request, or a 500, which another host would return too.
func (f *renderer) retryPolicy(service string, b config.Balancing) retryPolicy {
	extra := extraLines(b)
	if f.conf.Retry && b.RetryOn == "" || hasSetting(extra, "retry-on") { // The operator's own replaces this one, and keeps the rules.
		return retryPolicy{
			settings: []string{"retry-on " + anyFailure},
			rules:    budgetRules(service, safeMethod, usualRetries, hostSays503Or504, anyoneSays502),
		}
	}
	var policy retryPolicy
	retries := usualRetries
	if f.connectsQuickly(f.options.Services[service], extra) {
		policy.settings = f.quickConnect
		retries = quickRetries
	}
	if b.RetryOn == retryOnConnect { // A template's defaults may have another.
		policy.settings = slices.Concat(policy.settings, plainRetryLines[retryOnConnect])
	}
	if cmp.Or(b.RetryOn, f.conf.RetryOn) == retryOnUnavailable {
		policy.settings = slices.Concat(policy.settings, []string{retryOn503})
		policy.rules = slices.Concat(refusalRules(service), hintRules(service),
			budgetRules(service, safeMethod+" rollcall_refusing !rollcall_hinting", retries, hostSays503))
	}
	return policy
}

const safeMethod = "{ method GET HEAD OPTIONS }"

// serviceVariable names a variable that HAProxy keeps for a service until it reloads. A variable has no '-', and a service no '.'.
func serviceVariable(name, service string) string {
	return "proc.rollcall_" + name + "." + strings.ReplaceAll(service, "-", ".")
}

// A failure is a response that a request may have got despite its retries.
type failure struct {
	ruleSet, statuses string
}

// HAProxy's own 502 is such a failure, but not its 503 and 504: no host got those requests twice.
var (
	hostSays503      = failure{"http-response", "503"}
	hostSays503Or504 = failure{"http-response", "503 504"}
	anyoneSays502    = failure{"http-after-response", "502"}
)

// budgetRules restrict retries to the requests that meet a condition, and to the budget. All rules avoid what HAProxy 2.4 lacks, such as
// the default value of a variable.
func budgetRules(service, condition string, retries int, charged ...failure) []string {
	debt := serviceVariable("debt", service)
	charge := fmt.Sprintf("set-var(%s) var(%[1]s),add(%d) if rollcall_retry", debt, retryCost*retries/usualRetries)
	rules := []string{
		fmt.Sprintf("acl rollcall_retry var(txn.rollcall_debt) -m int le %d", maxRetryDebt), // False without the variable.
		fmt.Sprintf("http-request set-var(%s) int(0) unless { var(%[1]s) -m found }", debt),
		fmt.Sprintf("http-request set-var(txn.rollcall_debt) var(%s) if %s", debt, condition),
		fmt.Sprintf("http-request set-var(%s) var(%[1]s),sub(1) if { var(txn.rollcall_debt) -m int gt 0 }", debt),
		"http-request disable-l7-retry unless rollcall_retry",
	}
	for _, one := range charged {
		rules = append(rules, fmt.Sprintf("%s %s { status %s }", one.ruleSet, charge, one.statuses))
	}
	return rules
}

const (
	// refusalTime separates a host that refuses a request with 503 from one that has worked on it up to a limit of its own.
	refusalTime = 250 * time.Millisecond
	// refusalMemory is how long a refusal turns retries on.
	refusalMemory = time.Minute
)

// refusalRules define rollcall_refusing, which holds if the service's latest 503 was recent and quick. HAProxy runs no rule between two
// attempts, so only an earlier response can tell which kind of 503 the hosts send. Requests with Expect are left out, here and in
// [hintRules], because the visitor causes their interim response.
func refusalRules(service string) []string {
	until := serviceVariable("refusing", service)
	const took = "{ status 503 } { date(0,ms),sub(txn.rollcall_began) -m int"
	return []string{
		fmt.Sprintf("acl rollcall_refusing date,sub(%s) -m int lt 0", until),
		"http-request set-var(txn.rollcall_began) date(0,ms) unless { req.hdr(expect) -m found }",
		fmt.Sprintf("http-response set-var(%s) date(%.0f) if %s le %d }", until, refusalMemory.Seconds(), took, refusalTime.Milliseconds()),
		fmt.Sprintf("http-response unset-var(%s) if %s gt %d }", until, took, refusalTime.Milliseconds()),
	}
}

// hintRules define rollcall_hinting, which holds once a host of the service has sent an interim response, such as 103 Early Hints. An HAProxy
// without a fix of November 2024 then drops its copy of the request, so that a retry sends nothing and hangs.
//
// No rule runs for an interim response. At the final one, it is either still in the buffer, or counted in %B if the frontend has
// [countEarly]. HAProxy does not promise to keep its internal fetches, so versions that have always had the fix skip the rules.
func hintRules(service string) []string {
	seen := serviceVariable("hinting", service)
	note := "http-response set-var(" + seen + ") bool(true) if { var(txn.rollcall_began) -m found } "
	return []string{
		"acl rollcall_hinting var(" + seen + ") -m found",
		ifHintsHarm,
		"http-response set-header rollcall-sent %B",
		note + "{ res.hdr(rollcall-sent) -m reg [1-9] }",
		"http-response del-header rollcall-sent",
		note + "{ status ge 200 } { internal.htx_blk.start_line(head) -m reg ^HTTP/....1 }",
		".endif",
	}
}

// ifHintsHarm encloses no server, so [hasConditions] ignores it. The comment tells it from a line of the operator's.
const ifHintsHarm = ".if version_before(3.2) # Rollcall's rules for Early Hints"

// countEarly has a frontend count a response's bytes while it sends them.
const countEarly = "option contstats"

// barsRetry reports whether a line of the operator's defaults rules out retries. It is a retry policy of their own, or a rule that skips
// those of the backend, so that a POST would be repeated.
func barsRetry(l haproxyconf.Line) bool {
	return l.Words[0] == "retry-on" || l.Words[0] == "http-request" && l.Argument() == "allow"
}
