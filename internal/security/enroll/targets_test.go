package enroll

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"rollcall/internal/model/pki"
)

func announcing(role pki.Role, addresses string) checkInRequest {
	port := &metricsPort{Role: role}
	for address := range strings.FieldsSeq(addresses) {
		port.Addresses = append(port.Addresses, netip.MustParseAddrPort(address))
	}
	return checkInRequest{Metrics: port}
}

// Each step is a check-in of one host.
func TestTargets(t *testing.T) {
	n := newTestNode(t, newCA())
	n.opts.Members = func() []Member { return []Member{{Name: "n1", URLs: []string{"https://10.0.0.1:4001"}}} }
	id := identity(n.joins(request(n.token(pki.Host, true, "web"), "a", "web")))
	both := announcing(pki.Host, "192.0.2.4:4003 10.0.0.4:4003")
	for _, step := range []struct {
		name       string
		req        checkInRequest
		from, want string
	}{
		{"without a port", checkInRequest{}, "10.0.0.4", "[]"},
		{"with another machine's address, or through NAT", announcing(pki.Host, "10.0.0.9:4003"), "10.0.0.4", "[]"},
		{"through a tunnel", announcing(pki.Host, "127.0.0.1:4003 10.0.0.4:4003"), "127.0.0.1", "[]"},
		{"as a load balancer", announcing(pki.Balancer, "10.0.0.4:4004"), "10.0.0.4", "[]"},
		{"with a port", both, "10.0.0.4", "[{a 10.0.0.4:4003}]"},
		{"by another network", both, "192.0.2.4", "[{a 10.0.0.4:4003}]"},
		{"the end of a second agent", checkInRequest{IsLast: true}, "10.0.0.4", "[{a 10.0.0.4:4003}]"},
		{"with a new address", announcing(pki.Host, "[fd00::4]:4003"), "fd00::4", "[{a [fd00::4]:4003}]"},
		{"on the node's machine", announcing(pki.Host, "127.0.0.1:4003 10.0.0.1:4003"), "127.0.0.1", "[{a 10.0.0.1:4003}]"},
		{"its end", checkInRequest{IsLast: true, Metrics: both.Metrics}, "10.0.0.4", "[]"},
	} {
		n.noteTarget(id, step.req, netip.MustParseAddr(step.from))
		if got := fmt.Sprint(append(n.Targets(pki.Host), n.Targets(pki.Balancer)...)); got != step.want {
			t.Errorf("%s: %s, want %s", step.name, got, step.want)
		}
	}
}

func TestDeadNodeIsTargetUntilRevoked(t *testing.T) {
	n := newTestNode(t, newCA())
	n.joins(request(n.token(pki.Node, false), "n2", ""))
	n.opts.Members = func() []Member { return []Member{{Name: "n2", URLs: []string{"https://10.0.0.2:4001"}, Missing: true}} }
	before := n.Targets(pki.Node)
	must(n.admin.RevokeMachine(t.Context(), "n2"))
	if got := fmt.Sprint(before, n.Targets(pki.Node)); got != "[{n2 10.0.0.2:4001}] []" {
		t.Errorf("before and after the revocation: %s", got)
	}
}
