package status

import (
	"cmp"
	"fmt"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/realip"
	"rollcall/internal/model/traffic"
)

// addMismatch adds that a frontend refuses all requests of the proxy in front of it.
func (s *Status) addMismatch(b snapshot.Balancer) {
	var m traffic.Mismatch
	for _, key := range b.Keys {
		m = cmp.Or(m, s.snap.Mismatches[key])
	}
	if m == (traffic.Mismatch{}) || b.Silent || b.Stopped {
		return
	}
	fault := "they have a PROXY header, which it does not expect from there"
	action := `Repeat its join with --real-ip proxy-protocol=NETWORKS, or turn the PROXY protocol off at the sender.`
	if m.IsExpected {
		fault = "they lack the PROXY header that it expects"
		action = `Turn the PROXY protocol on at the sender, or repeat the join with a --real-ip that does not list that address.`
	}
	sender := "a proxy"
	if m.Sender.IsValid() {
		sender = m.Sender.String()
	}
	s.add(Problem{
		Severity: Outage, Kind: OfBalancer, Action: action + " See " + realip.Manual + ".",
		Text: fmt.Sprintf("Load balancer %s: the frontend %.80q refuses all requests from %s: %s", b, m.Frontend, sender, fault),
	})
}
