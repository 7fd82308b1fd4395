package haproxy

import (
	"context"
	"net/netip"
	"regexp"
	"strings"

	"rollcall/internal/model/realip"
	"rollcall/internal/model/traffic"
)

var (
	// unexpectedHeader matches the reply to "show errors" if the latest invalid request begins with a PROXY header of version 1 or 2.
	unexpectedHeader = regexp.MustCompile(`(?s)(event #\d+, src (\S+):\d+)\n.*?\n  00000  ` +
		`(?:PROXY |\\r\\n\s+00002  \\r\\n\s+00004  \\x00\\r\\n)`)
	// missingHeader matches a log line, and captures the client and the frontend. A connection without data has another text.
	missingHeader = regexp.MustCompile(`^(\S+):\d+ \[\S+\] ([^\s/]+)/\S+: Received something which does not look like a PROXY protocol`)
)

// frontend reads the row of a frontend. A connection becomes a session after its PROXY header and its TLS handshake.
func (r *statRow) frontend() traffic.Frontend {
	invalid := r.sum(colRequestErrors)
	return traffic.Frontend{Admitted: r.sum(colRequests) - invalid, Refused: invalid + r.sum(colConnections) - r.sum(colTotal)}
}

// addRefusals asks HAProxy what it has recorded about the frontends that refuse most. Nothing else of a recorded request is kept.
func (d *Driver) addRefusals(ctx context.Context, frontends map[string]traffic.Frontend) {
	ask := func(command string) string {
		_, reply, _ := d.runtime.Ask(ctx, command) // Without a reply there is no evidence.
		return reply
	}
	for name, f := range frontends {
		if !f.RefusesMost(d.frontends[name]) {
			continue
		}
		f.Missing = findMissingHeader(ask("show events "+realip.Ring), name)
		f.Unexpected = findUnexpectedHeader(ask("show errors " + name + " request"))
		frontends[name] = f
	}
	d.frontends = frontends
}

func findUnexpectedHeader(reply string) traffic.Refusal {
	found := unexpectedHeader.FindStringSubmatch(reply)
	if found == nil {
		return traffic.Refusal{}
	}
	return newRefusal(found[1], found[2])
}

func findMissingHeader(log, frontend string) (latest traffic.Refusal) {
	for line := range strings.Lines(log) {
		found := missingHeader.FindStringSubmatch(line)
		if found != nil && found[2] == frontend {
			latest = newRefusal(line, found[1])
		}
	}
	return latest
}

func newRefusal(id, sender string) traffic.Refusal {
	ip, _ := netip.ParseAddr(strings.Trim(sender, "[]")) // It is invalid for a Unix socket.
	return traffic.Refusal{ID: strings.Clone(id), Sender: ip.Unmap()}
}
