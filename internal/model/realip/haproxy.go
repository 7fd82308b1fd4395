package realip

import (
	"slices"
	"strings"
)

// Ring is HAProxy's buffer for the latest log lines of a frontend that expects the PROXY protocol. Only those lines tell a request
// without the header from a TCP health check: the counters are the same.
const Ring = "rollcall.log"

// networksPerLine stays far below HAProxy's limit of 64 words.
const networksPerLine = 6

// The parts of HAProxy's lines. The chart's are generated from them.
const (
	// RingSection must precede the frontend.
	RingSection = "ring " + Ring + "\n    size 32768\n\n"

	comment    = `# The visitor's address comes from these proxies. "registry join --real-ip" replaces the lines for that.`
	senderACL  = "acl rc_front src "
	expect     = "tcp-request connection expect-proxy layer4 if rc_front"
	logToRing  = "log ring@" + Ring + " len 200 local0"
	peerACL    = "acl rc_front var(sess.rc_peer) -m ip "
	notePeer   = "tcp-request session set-var(sess.rc_peer) src"
	resetPeer  = "http-request set-src var(sess.rc_peer) if rc_front" // Before HAProxy 2.5, set-src outlasts its request.
	readHeader = "http-request set-src req.hdr_ip("
	dropHeader = "http-request del-header "
)

// HAProxyLines returns the lines for the frontend. They must precede its other rules.
func (s Source) HAProxyLines() []string {
	switch {
	case !s.IsSet():
		return nil
	case s.IsProxyProtocol():
		return append(s.aclLines(senderACL), expect, logToRing)
	}
	return append(s.aclLines(peerACL), notePeer, resetPeer, readHeader+s.Header+",-1) if rc_front", dropHeader+s.Header+" unless rc_front")
}

func (s Source) aclLines(acl string) []string {
	lines := []string{comment}
	for some := range slices.Chunk(s.networkWords(), networksPerLine) {
		lines = append(lines, acl+strings.Join(some, " "))
	}
	return lines
}

// IsHAProxyLine reports whether [Source.HAProxyLines] returns a line for some source.
func IsHAProxyLine(line string) bool {
	isBetween := func(prefix, suffix string) bool {
		return strings.HasPrefix(line, prefix) && strings.HasSuffix(line, suffix)
	}
	return slices.Contains([]string{comment, expect, logToRing, notePeer, resetPeer}, line) ||
		isBetween(senderACL, "") || isBetween(peerACL, "") ||
		isBetween(readHeader, ",-1) if rc_front") || isBetween(dropHeader, " unless rc_front")
}
