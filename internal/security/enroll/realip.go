package enroll

import (
	"rollcall/internal/model/pki"
	"rollcall/internal/model/realip"
)

// RealIPKey has the --real-ip of new load balancers. After the join of the first one, only an administrator can change it.
const RealIPKey = Dir + "/real-ip"

// realIP returns the cluster's value, as it is after the join of a load balancer that brings one along. Whoever has a token must not decide
// whom the others believe, so only the first load balancer does, and not for most of the internet.
func (l ledger) realIP(offered string) string {
	if present, exists := l.value(RealIPKey); exists {
		return present
	}
	source, err := realip.Parse(offered)
	if err != nil || !source.IsSet() || source.IsWide() || l.hasHadBalancer() {
		return ""
	}
	return source.String()
}

// hasHadBalancer reports whether a load balancer has joined, even if it is gone, or whether the cluster's own do not join.
func (l ledger) hasHadBalancer() bool {
	_, hasService := l.value(serviceKey)
	return hasService || len(l.machines(string(pki.Balancer)+":")) > 0
}

// noteRealIP records a result of [ledger.realIP].
func (l ledger) noteRealIP(value string) error {
	if _, exists := l.value(RealIPKey); exists || value == "" {
		return nil
	}
	return l.put(RealIPKey, value, 0)
}
