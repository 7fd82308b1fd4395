package bootstrap

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"rollcall/internal/base/nodeurl"
	"rollcall/internal/security/enroll"
)

// lacksAddress reports whether a joined machine has an address that its certificate lacks, and a token that can add it.
func (j *joiner) lacksAddress(ctx context.Context, view *enroll.Answer) bool {
	isNew := func(ip netip.Addr) bool { return !slices.Contains(j.joined.Declared, ip) }
	if !view.IsShared || !slices.ContainsFunc(j.declared, isNew) {
		return false
	}
	_, err := j.request().Try(ctx, j.nodes)
	if err == nil || enroll.IsTemporary(err) {
		return true
	}
	if isNew(j.declared[0]) {
		j.say("Warning: this machine has not joined with its address %s, and needs a valid token to do so: %v", j.declared[0], err)
	}
	return false
}

// sharedAddress returns a shared URL as a join takes it, and a warning if only pods reach it.
func sharedAddress(sharedURL string) (addresses []string, warning string) {
	u, err := url.Parse(sharedURL)
	if err != nil {
		return []string{sharedURL}, ""
	}
	if strings.HasSuffix(u.Hostname(), ".svc") {
		warning = "only pods reach " + u.Hostname() + ". For machines outside Kubernetes, set the chart's cluster.address."
	}
	return []string{nodeurl.Short(sharedURL)}, warning
}
