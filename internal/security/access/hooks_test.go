package access

import (
	"cmp"
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/security/enroll"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// twoMachines is a cluster with the host vm4.example in web, a revoked one beside it, and the offline load balancer "dead".
type twoMachines struct{ Enrollment }

func (twoMachines) IsHostEntry(key registry.Key) bool { return key == "/services/web/vm4.example" }
func (twoMachines) IsRevokedEntry(key registry.Key) bool {
	return key == "/services/web/revoked.example"
}
func (twoMachines) IsOfflineBalancer(name string) bool { return name == "dead" }

func hooksCaller(t *testing.T, more string, role pki.Role, services ...string) *caller {
	t.Helper()
	c := joinedCaller(t, more, pki.Identity{Role: role, Name: "pod-1", Services: services})
	c.enrollment = twoMachines{}
	return c
}

func wantWrites(t *testing.T, c *caller, w httpapi.Write, allowed bool, keys ...string) {
	t.Helper()
	for _, key := range keys {
		w.Key = registry.Key(key)
		if err := c.MayWrite(w); (err == nil) != allowed {
			t.Errorf("%s, %+v: got %v, want allowed=%v", c, w, err, allowed)
		}
	}
}

func TestSyncRole(t *testing.T) {
	t.Parallel()
	c := hooksCaller(t, "", pki.Sync, "api", "web")
	for _, w := range []httpapi.Write{{Value: "10.244.0.1:80", TTL: time.Minute}, {KeepsValue: true}} {
		wantWrites(t, c, w, true,
			"/services/web/web-0.shop", "/services/api/east.api-0.shop", "/_drain/services/web/web-0.shop",
			"/_hooks/east:web", enroll.SyncLeaseDir([]string{"api", "web"})+"east")
		wantWrites(t, c, w, false,
			"/services/db/db-0.shop", "/_drain/services/db/db-0.shop", "/web/web-0.shop", "/services/web", "/_drain/web-0.shop",
			"/services/web/vm5", "/services/web/vm4.example", "/_drain/services/web/vm4.example", "/_checks/services/web/vm4.example",
			"/_drain/services/web/revoked.example",
			"/_hooks/east", "/_hooks/east:db", enroll.SyncLeaseDir([]string{"api", "db", "web"})+"east",
			"/creds/web-0.shop", "/_access/tokens/a.b", "/_lbsync/web/lb.0a1b2c3d", "/_routes/shop.example", "/_service-settings/web/balance")
	}
	wantWrites(t, c, httpapi.Write{Value: "web", CreatesOnly: true}, true, "/_routes/from_hosts/shop.example")
	wantWrites(t, c, httpapi.Write{Value: "db", CreatesOnly: true}, false, "/_routes/from_hosts/shop.example")
	if c.MayRead("/creds/web", false) == nil || c.MayAdminister() == nil {
		t.Error("a sync reads secrets, or administers")
	}
}

func TestRuleReplacesBuiltinRule(t *testing.T) {
	t.Parallel()
	lease := enroll.SyncLeaseDir([]string{"web"}) + "east"
	narrow := hooksCaller(t, `  - {enrolled: sync, role: host, keys: ["/services/{service}/*.shop"]}`, pki.Sync, "web")
	wantWrites(t, narrow, httpapi.Write{TTL: time.Minute}, true, "/services/web/web-0.shop", lease)
	wantWrites(t, narrow, httpapi.Write{Value: "web", CreatesOnly: true}, false, "/services/web/web-0.test", "/_routes/from_hosts/a.example")
	reader := hooksCaller(t, `  - {enrolled: sync, role: reader}`, pki.Sync, "web")
	wantWrites(t, reader, httpapi.Write{}, false, "/services/web/web-0.shop", lease)
}

func TestForgetRole(t *testing.T) {
	t.Parallel()
	const dead = "/_lbsync/:members/dead.0a1b2c3d"
	c := hooksCaller(t, "", pki.Forget)
	member := reports.Member{ID: "0a1b2c3d", Name: "dead"}
	wantWrites(t, c, httpapi.Write{Value: member.Text()}, false, dead)
	member.Ended = true
	for _, w := range []httpapi.Write{{Value: member.Text()}, {KeepsValue: true}} {
		wantWrites(t, c, w, true, dead)
		wantWrites(t, c, w, false, "/_lbsync/:members/lb.example.0a1b2c3d", "/_lbsync/:members", "/services/web/dead.0a1b2c3d")
		wantWrites(t, hooksCaller(t, "", pki.Balancer), w, false, dead)
	}
}

// A release without these roles takes their certificates for those of an operator's CA.
func TestHooksMatchNoCertificateRule(t *testing.T) {
	t.Parallel()
	const text = `rules:
  - {certificate: ops.example, role: admin}
  - {certificate: "*", role: admin}
  - {certificate: "{instance}.example", role: admin}
  - {certificate: "ops.{instance}", role: admin}`
	rules, errRules := parseRules("access.yaml", []byte(text))
	pem, errNew := pki.NewKey()
	key, errKey := pki.ParseKey(pem)
	ca, errCA := pki.NewCA(key, time.Now())
	if err := cmp.Or(errRules, errNew, errKey, errCA); err != nil {
		t.Fatal(err)
	}
	for _, role := range []pki.Role{pki.Sync, pki.Forget} {
		cert, err := ca.Issue(pki.Identity{Role: role, Name: "ops.example"}, key.Public(), nil, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if roles := callerOf(certificateIdentity(cert), rules, nil).Roles(); len(roles) > 0 {
			t.Errorf("%s has the roles %v", role, roles)
		}
	}
}
