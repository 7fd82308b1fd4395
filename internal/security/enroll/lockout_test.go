package enroll

import (
	"slices"
	"testing"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

func (n *testNode) lockedOut() (names []string) {
	for _, m := range must(n.admin.Machines(n.t.Context())) {
		if m.IsLockedOut {
			names = append(names, m.Name)
		}
	}
	return names
}

// A machine with an expired certificate is listed although its record has ended, until it is revoked or joins again. No other refused
// certificate leaves a trace, or holds up waits.
func TestLockout(t *testing.T) {
	n := newTestNode(t, newCA())
	var held []string
	n.opts.BalancerRuns = func(name string, _ bool) error {
		held = append(held, name)
		return nil
	}
	other := newTestNode(t, newCA())
	foreign := other.joins(request(other.token(pki.Balancer, false), "foreign", ""))
	token := n.token(pki.Balancer, true)
	req := request(token, "lb", "")
	lb := n.joins(req)
	valid := n.joins(request(token, "valid", ""))
	host := n.joins(request(n.token(pki.Host, false, "web"), "h", "web"))
	later := time.Now().Add(DefaultLifetime + time.Hour)

	n.goOffline(host)
	n.sweepAfter(later, forgetGrace)
	must("", n.noteLockout(foreign, someAddress, later))
	must("", n.noteLockout(valid, someAddress, time.Now()))
	must("", n.noteLockout(lb, someAddress, later))
	must("", n.noteLockout(host, someAddress, later))
	n.sweepAfter(later, forgetGrace)
	if got := n.lockedOut(); !slices.Equal(got, []string{"lb", "h"}) || !slices.Equal(held, []string{"lb"}) {
		t.Errorf("locked out: %v; holding up waits: %v", got, held)
	}

	must(n.admin.RevokeMachine(t.Context(), "h"))
	n.goOffline(n.joins(req))
	if got := n.lockedOut(); got != nil {
		t.Errorf("after a revocation and a join: %v", got)
	}
	must(n.admin.RevokeMachine(t.Context(), "lb"))
	must("", n.noteLockout(lb, someAddress, later))
	if len(held) > 1 {
		t.Error("a revoked load balancer holds up waits")
	}
}

func TestStaticBalancers(t *testing.T) {
	n := newTestNode(t, newCA())
	_, ofInit, err := n.admin.CreateToken(t.Context(),
		inventory.Token{Role: pki.Balancer, Reusable: true, Description: inventory.InitDescription}, time.Hour)
	must("", err)
	n.joins(request(ofInit, "first", ""))
	n.joins(request(n.token(pki.Balancer, false), "single", ""))
	template := n.token(pki.Balancer, true)
	n.joins(request(template, "scaled", ""))
	must(n.admin.RevokeToken(t.Context(), template.ID))
	for name, want := range map[string]bool{"first": true, "single": true, "scaled": false, "pod": false} {
		if got := n.IsStaticBalancer(name); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Hosts that never joined count too, also when they are gone.
func TestDefaultServiceRemembersHosts(t *testing.T) {
	n := newTestNode(t, newCA())
	n.joins(request(n.token(pki.Balancer, false), "lb", "web"))
	for _, service := range []string{"api", "web"} {
		must("", n.ledger.put(EntryKey(service, "pod"), "10.0.0.9:80", 0))
		n.ledger.noteFirstHost()
		must("", n.ledger.remove(EntryKey(service, "pod")))
		for _, got := range []inventory.Inventory{n.Inventory(), must(n.admin.Inventory(t.Context()))} {
			if got.DefaultService != "web" || got.DefaultHadHosts != (service == "web") {
				t.Errorf("after a host of %s: %+v", service, got)
			}
		}
	}
}

// A check-in can reach a node before the record of its join does.
func TestEarlyCheckInKeepsRecord(t *testing.T) {
	first := newTestNode(t, newCA())
	second := newTestNode(t, first.opts.CA)
	second.opts.Members = func() []Member { return make([]Member, 2) }
	cert := first.joins(request(first.token(pki.Balancer, true), "lb", ""))
	must(second.checkIn(cert, someAddress, identity(cert).Issued.Add(time.Second)))
	second.pull(first)
	if got := second.Inventory().Machines; len(got) != 1 || got[0].Token == "" || !got[0].IsAutoscaled {
		t.Errorf("%+v", got)
	}
}
