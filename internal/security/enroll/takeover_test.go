package enroll

import (
	"crypto/x509"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pki"
)

func TestJoinAfterDeparture(t *testing.T) {
	now := time.Now().UTC().Truncate(time.Second)
	departure := drain.Mark{By: "hook", Deadline: now, Removed: true}
	order := drain.Mark{By: "anna", Until: now.Add(time.Hour)}
	over := func(order drain.Mark) drain.Mark { return drain.Mark{By: "hook", Deadline: now, Order: order.Value()} }
	for name, c := range map[string]struct {
		mark                                            drain.Mark
		isFirst, repeats, isRevoked, isDry, isBalancers bool
		wantBy                                          string
	}{
		"a new machine":                  {mark: departure},
		"after a revocation":             {mark: departure, isRevoked: true},
		"the departure has not finished": {mark: drain.Mark{By: "hook", Deadline: now.Add(time.Minute)}},
		"an operator's drain":            {mark: order, wantBy: "anna"},
		"both":                           {mark: over(order), wantBy: "anna"},
		"the operator's has ended":       {mark: over(drain.Mark{By: "anna", Until: now.Add(-time.Minute)})},
		"a new root volume":              {mark: drain.Mark{By: "group", Reason: "its root volume is replaced", Deadline: now}, wantBy: "group"},
		"the machine repeats its join":   {mark: departure, repeats: true, wantBy: "hook"},
		"terminated while it boots":      {mark: departure, isFirst: true, wantBy: "hook"},
		"a dry run":                      {mark: departure, isDry: true, wantBy: "hook"},
		"a load balancer of that name":   {mark: departure, isBalancers: true, wantBy: "hook"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, newCA())
			token := n.token(pki.Host, true, "web")
			if c.isBalancers {
				token = n.token(pki.Balancer, true)
			}
			req := request(token, "vm3", "web")
			if !c.isFirst {
				cert := n.joins(req)
				n.goOffline(cert)
				if c.isRevoked {
					must("", write(n.ledger, revokedDir.Child(identity(cert).ID), revocation{At: now}))
				}
			}
			must(drain.Set(t.Context(), n.admin.Client, "vm3", c.mark, 0))
			if !c.repeats {
				req = request(token, "vm3", "web")
			}
			req.DryRun = c.isDry
			must(n.join(req, someAddress, time.Now()))
			must("", n.sweep(time.Now()))
			mark, drained, err := drain.Get(t.Context(), n.admin.Client, "vm3")
			if err != nil || mark.By != c.wantBy || drained != (c.wantBy != "") {
				t.Errorf("drained: %v, by %q; want by %q: %v", drained, mark.By, c.wantBy, err)
			}
		})
	}
}

// The host "a" of web has the address otherAddress. Another machine joins with its name.
func TestWhoKeepsName(t *testing.T) {
	t.Parallel()
	const refused, lockedOut, spared = "refused", "locked out", "spared"
	for _, c := range []struct {
		fate, service string
		from          netip.Addr
		want          string
	}{
		{"runs", "web", someAddress, refused},
		{"runs", "api", otherAddress, refused},
		{"loses power", "web", someAddress, refused},
		{"loses power", "web", otherAddress, lockedOut},
		{"loses power", "api", otherAddress, spared},
		{"is behind NAT", "web", otherAddress, refused},
		{"is behind NAT, and reboots", "web", otherAddress, refused},
		{"is behind NAT, and is cut off", "api", otherAddress, refused},
		{"reboots", "web", someAddress, refused},
		{"reboots", "api", someAddress, refused},
		{"reboots", "web", otherAddress, lockedOut}, // It was installed anew.
		{"is cut off", "api", someAddress, refused},
		{"is cut off", "web", someAddress, lockedOut},
		{"is long silent", "api", someAddress, spared},
		{"leaves", "api", someAddress, spared},
		{"leaves", "web", someAddress, lockedOut},
		{"leaves its containers", "api", someAddress, refused},
		{"leaves, returns and is cut off", "api", someAddress, refused},
	} {
		n := newTestNode(t, newCA())
		n.joins(request(n.token(pki.Balancer, false), "lb", ""))
		old := must(n.JoinAt(time.Now(), n.token(pki.Host, true, "web"), "a", "web", otherAddress))
		must(n.CheckInAt(time.Now(), old, otherAddress))
		n.meet(old, c.fate)
		_, err := n.JoinAt(time.Now(), n.token(pki.Host, true, c.service), "a", c.service, c.from)
		got := spared
		if codeOf(err) == CodeNameTaken {
			got = refused
		} else if n.CheckRevoked(identity(old)) != nil {
			got = lockedOut
		}
		if got != c.want || got != refused && !slices.Equal(n.HostServices("a"), []string{c.service}) {
			t.Errorf("%+v: %s, and the name is in %v: %v", c, got, n.HostServices("a"), err)
		}
	}
}

// meet has a host meet a fate.
func (n *testNode) meet(cert *x509.Certificate, fate string) {
	n.t.Helper()
	switch fate {
	case "runs":
		must("", n.ledger.put(EntryKey("web", "a"), "10.0.0.5:80", time.Minute))
	case "is behind NAT":
		n.noteInterfaces(identity(cert), []netip.Addr{netip.MustParseAddr("192.168.0.2")})
	case "is behind NAT, and reboots", "is behind NAT, and is cut off":
		n.meet(cert, "is behind NAT")
		n.meet(cert, strings.TrimPrefix(fate, "is behind NAT, and "))
	case "reboots":
		must("", n.checkOut(identity(cert), true, time.Now()))
	case "is cut off":
		n.goOffline(cert)
		n.sweepAfter(time.Now(), longSilence/2)
	case "is long silent":
		n.goOffline(cert)
		n.sweepAfter(time.Now(), longSilence)
	case "leaves":
		must("", n.checkOut(identity(cert), false, time.Now()))
	case "leaves its containers":
		n.meet(cert, "leaves")
		must("", n.ledger.put(ContainerKey("web", "a", "shop"), "10.0.0.5:80", time.Minute))
	case "leaves, returns and is cut off":
		n.meet(cert, "leaves")
		must(n.CheckInAt(time.Now(), cert, otherAddress))
		n.goOffline(cert)
	}
}

// At a shared URL, a token's holder can claim any address.
func TestDeclaredAddressTakesNoLivingName(t *testing.T) {
	t.Parallel()
	for _, fate := range []string{"loses power", "reboots"} {
		n := newTestNode(t, newCA())
		old := n.joins(request(n.token(pki.Host, true, "web"), "a", "web"))
		must(n.CheckInAt(time.Now(), old, someAddress))
		n.meet(old, fate)
		req := request(n.token(pki.Host, true, "api"), "a", "api")
		req.Declared = []string{someAddress.String()}
		if _, err := n.join(req, otherAddress, time.Now()); codeOf(err) != CodeNameTaken {
			t.Errorf("the host %s: %v", fate, err)
		}
	}
}

// Without systemd, a reboot looks like a departure. The host that returns loses nothing to one of another service.
func TestNamesakesOfTwoServicesStay(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	old := n.joins(request(n.token(pki.Host, true, "web"), "a", "web"))
	n.meet(old, "leaves")
	next := must(n.JoinAt(time.Now(), n.token(pki.Host, true, "api"), "a", "api", otherAddress))
	must(n.CheckInAt(time.Now(), old, someAddress))
	n.sweepAfter(time.Now(), conflictGrace)
	if err := errors.Join(n.CheckRevoked(identity(old)), n.CheckRevoked(identity(next))); err != nil {
		t.Error(err)
	}
}

func TestWhatTheSweepForgets(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	want := func(when string, machines, revocations int) {
		t.Helper()
		if m, r := len(n.ledger.list(machinesDir)), len(n.ledger.list(revokedDir)); m != machines || r != revocations {
			t.Errorf("%s: %d machines and %d revocations, want %d and %d", when, m, r, machines, revocations)
		}
	}
	witness := n.joins(request(n.token(pki.Balancer, false), "lb", ""))
	n.meet(n.joins(request(n.token(pki.Host, false, "web"), "static", "web")), "leaves")
	n.meet(n.joins(request(n.token(pki.Host, true, "web"), "scaled", "web")), "leaves")
	n.meet(n.joins(request(n.token(pki.Host, true, "web"), "stolen", "web")), "leaves")
	n.goOffline(n.joins(request(n.token(pki.Node, false), "n2", "")))
	must(n.admin.RevokeMachine(t.Context(), "host/stolen"))
	must(n.admin.RevokeMachine(t.Context(), "node/n2"))
	must("", n.ledger.remove(dirs.Drains+EntryKey("web", "stolen"))) // It lasts a week.
	later := time.Now().Add(5 * DefaultLifetime)

	n.sweepAfter(later, forgetGrace/2)
	want("after a short jump of the clock", 5, 4)
	n.goOffline(witness)
	n.sweepAfter(later, 30*forgetGrace)
	want("by a clock that no machine shares", 5, 4)
	must(n.checkIn(witness, someAddress, time.Now()))
	n.sweepAfter(time.Now().Add(keepDeparted+time.Minute), forgetGrace)
	want("after a week", 3, 4)
	n.sweepAfter(time.Now().Add(DefaultLifetime*3/2), forgetGrace)
	want("while a late renewal may be valid", 2, 4)
	n.sweepAfter(later, forgetGrace)
	want("in the end, the node's", 2, 1)
}

// The status tells an inherited drain from one that was made for this very machine.
func TestSuccessorOfDrainedHostIsKnown(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	token := n.token(pki.Host, true, "web")
	n.joins(request(token, "online", "web"))
	must("", n.ledger.put(dirs.Drains+EntryKey("web", "a"), "", 0))
	for _, want := range []bool{false, true} {
		cert := n.joins(request(token, "a", "web"))
		if got := n.ledger.machines("host:a:")[0].IsSuccessor; got != want {
			t.Errorf("successor: %v, want %v", got, want)
		}
		n.meet(cert, "leaves")
		n.sweepAfter(time.Now().Add(2*DefaultLifetime), forgetGrace)
	}
}
