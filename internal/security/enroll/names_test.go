package enroll

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

func TestServiceDir(t *testing.T) {
	for name, c := range map[string]struct {
		byHand        bool
		followed      []string
		host, setting registry.Key
		want          string
	}{
		"joined":                            {want: "/services/web"},
		"joined, with settings of the name": {setting: "/web/database", want: "/services/web"},
		"joined, but followed at the top":   {followed: []string{"/web", "/services/web"}, want: "/web"},
		"joined, with another reader":       {host: "/web/a", want: "/web"},
		"joined, with hosts in both":        {host: "/web/a", followed: []string{"/services/web"}, want: "/web"},
		"by hand":                           {byHand: true, want: "/web"},
		"by hand, with both layouts":        {byHand: true, followed: []string{"/shop", "/services/api"}, want: "/web"},
		"by hand, with a new HAProxy":       {byHand: true, followed: []string{"/services/api"}, want: "/services/web"},
		"by hand, with another reader":      {byHand: true, host: "/web/a", followed: []string{"/services/web"}, want: "/web"},
	} {
		n := newTestNode(t, newCA())
		if c.byHand {
			must("", n.ledger.remove(pinKey))
		}
		for key, ttl := range map[registry.Key]time.Duration{c.host: time.Minute, c.setting: 0} {
			if key != "" {
				must("", n.ledger.put(key, "10.0.0.4:80", ttl))
			}
		}
		lb := reports.Member{Name: "lb", ID: "0a1b2c3d", Config: "pools.cfg", Prefixes: c.followed}
		must("", n.ledger.put(registry.Key(reports.MemberDir(dirs.Reports)).Child(lb.Label()), lb.Text(), 0))
		r := snapshot.Source{Client: n.admin.Client, Reports: dirs.Reports}
		if got, dir := must(ServiceDir(t.Context(), r, "web")), must(ServiceDir(t.Context(), r, "/web")); got != c.want || dir != "/web" {
			t.Errorf("%s: web is %s, want %s; /web is %s", name, got, c.want, dir)
		}
	}
}

// A later load balancer gets the service of the first. Without a record of that, the node does not guess among several.
func TestDefaultService(t *testing.T) {
	n := newTestNode(t, newCA())
	token := n.token(pki.Balancer, true)
	want := func(services, candidates []string) {
		t.Helper()
		req := request(token, "later", "")
		req.DryRun = true
		if a := must(n.join(req, someAddress, time.Now())); !slices.Equal(a.Services, services) || !slices.Equal(a.Candidates, candidates) {
			t.Errorf("%v and %v, want %v and %v", a.Services, a.Candidates, services, candidates)
		}
	}
	must("", n.ledger.put(EntryKey("api", "a"), "", 0))
	want([]string{"api"}, nil)
	must("", n.ledger.put(EntryKey("shop", "a"), "", 0))
	want(nil, []string{"api", "shop"})
	n.joins(request(token, "first", "shop"))
	n.joins(request(token, "internal", "api"))
	want([]string{"shop"}, nil)
}

// A restore loses the records of the machines that joined after the backup, and may bring back a predecessor's.
func TestRevokeAfterRestore(t *testing.T) {
	lost := newTestNode(t, newCA())
	restored := newTestNode(t, lost.opts.CA)
	restored.opts.DataDir = t.TempDir()
	must("", errors.Join(MarkRestored(restored.opts.DataDir), restored.publishRestore()))
	restored.joins(request(restored.token(pki.Host, false, "web"), "replaced", "web"))
	for name, arg := range map[string]string{"a": "host/a", "b": "b", "replaced": "replaced"} {
		cert := lost.joins(request(lost.token(pki.Host, false, "web"), name, "web"))
		if _, err := restored.admin.RevokeMachine(t.Context(), arg); errors.Is(err, ErrNotFound) != (name == "b") {
			t.Errorf("revoke %s: %v", arg, err)
		}
		next := restored.joins(request(restored.token(pki.Host, false, "web"), name, "web"))
		if _, err := restored.checkIn(cert, someAddress, time.Now().Add(DefaultLifetime/2)); codeOf(err) != CodeRevoked { // Its renewal is due.
			t.Errorf("%s checks in: %v", name, err)
		}
		if err := restored.CheckRevoked(identity(next)); err != nil {
			t.Errorf("the next machine with that name: %v", err)
		}
	}
}

// Without a restore, an unknown name is a typo, unless it has entries.
func TestRevokeUnknownName(t *testing.T) {
	n := newTestNode(t, newCA())
	must("", n.ledger.put(EntryKey("web", "a"), "10.0.0.9:80", time.Minute))
	must("", n.ledger.put(restoredKey, stamp(time.Now().Add(-time.Hour)), 0))
	for name, isUnknown := range map[string]bool{"host/typo": true, "node/a": true, "balancer/a": true, "host/a": false} {
		if _, err := n.admin.RevokeMachine(t.Context(), name); errors.Is(err, ErrNotFound) != isUnknown {
			t.Errorf("revoke %s: %v", name, err)
		}
	}
}

// While a Docker agent restarts, its machine is offline, and its containers keep the name.
func TestContainersHoldName(t *testing.T) {
	n := newTestNode(t, newCA())
	must("", n.ledger.put(ContainerKey("web", "a", "web1"), "10.0.0.9:80", time.Minute))
	if _, err := n.join(request(n.token(pki.Host, false, "web"), "a", "web"), someAddress, time.Now()); codeOf(err) != CodeNameTaken {
		t.Errorf("got %v", err)
	}
}

// lbsync's port has no records. It refuses the certificates from before the revocation of their name.
func TestRevocationsByName(t *testing.T) {
	n := newTestNode(t, newCA())
	cert := n.joins(request(n.token(pki.Host, false, "web"), "a", "web"))
	for later, want := range map[time.Duration]bool{time.Minute: true, time.Second / 2: false} {
		value := must(json.Marshal(revocation{At: identity(cert).Issued.Add(later)}))
		if err := (Revocations{"host:a:": string(value)}).Check(cert); (err != nil) != want {
			t.Errorf("revoked %v after the join: %v", later, err)
		}
	}
}
