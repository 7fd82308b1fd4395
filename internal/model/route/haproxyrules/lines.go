// Package haproxyrules has the lines that show the operator's own rules in an HAProxy the name that a route matches.
package haproxyrules

import "strings"

// HostName is the sample expression for the name that routes match. A test of it is safe anywhere.
const HostName = "req.fhdr(host),lower,field(1,:/),rtrim(.)"

// A port in Host cannot be refused or dropped: behind NAT any port is an ordinary one, and applications need it for redirects. So a routed
// request with another spelling has two Host headers for a while: the plain name, then the client's. An ACL tries both, and a format such as
// %[req.hdr(host)] takes the last.
const (
	openLines = `acl rc_routed var(txn.rc_key),map_beg(MAP) -m found
acl rc_routed var(txn.rc_key),regsub(^[^./]+,*),map_beg(MAP) -m found
http-request set-var-fmt(txn.rc_key) %[` + HostName + `]%[path]/
http-request set-var(txn.rc_host) req.fhdr(host) if { req.fhdr(host) -m reg [^a-z0-9._-]|[.]$ } rc_routed
http-request deny deny_status 400 if { var(txn.rc_host) -m reg ` + MalformedHost + ` }
http-request set-header Host %[var(txn.rc_key),field(1,/)] if { var(txn.rc_host) -m found }
` + AddSentHost

	// MalformedHost matches the Host headers that [Open] refuses for a routed request.
	MalformedHost = `[^A-Za-z0-9._:-]|:.*[^0-9]`
	// AddSentHost is the last line of [Open].
	AddSentHost = "http-request add-header Host %[var(txn.rc_host)] if { var(txn.rc_host) -m found }"

	// Close follows the operator's http-request rules, and leaves only the client's Host. It does nothing without [Open].
	Close = "http-request set-header Host %[req.fhdr(host)] if { var(txn.rc_host) -m found }"

	// Retry belongs to the backend for routes without hosts. An old worker closes the connection after this response, so the client
	// repeats its request at the serving worker.
	Retry = "http-request redirect code 307 prefix //%[req.fhdr(host)] if { stopping }"
)

// Open returns the lines that precede the operator's http-request rules. They change no request without a route.
func Open(routesMap string) []string {
	return strings.Split(strings.ReplaceAll(openLines, "MAP", routesMap), "\n")
}
