package access

import (
	"os"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/pki"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// joinedCaller returns a machine under the rules of "registry init" and some more.
func joinedCaller(t *testing.T, more string, id pki.Identity) *caller {
	t.Helper()
	text, err := os.ReadFile("../../cli/bootstrap/access.yaml")
	if err != nil {
		t.Fatal(err)
	}
	rules, err := parseRules("access.yaml", append(text, more...))
	if err != nil {
		t.Fatal(err)
	}
	return callerOf(enrolledIdentity(id), rules, []registry.Key{"/creds"})
}

func TestJoinedHostAsksButDoesNotDrain(t *testing.T) {
	t.Parallel()
	host := joinedCaller(t, "", pki.Identity{Role: pki.Host, Name: "fe1", Services: []string{"web"}})
	own, value := drain.Question("/services/web", "id")
	foreign, _ := drain.Question("/services/api", "id")
	for key, want := range map[string]bool{
		own: true, foreign: false, own + "/fe2": false, drain.Key("/services/web/fe1"): false, drain.Key("/services/web/fe2"): false,
	} {
		if err := host.MayWrite(httpapi.Write{Key: registry.Key(key), Value: value, TTL: time.Minute}); (err == nil) != want {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// A joined host also writes the entries of its containers, and those of no other machine.
func TestContainersOfJoinedHost(t *testing.T) {
	t.Parallel()
	const more = `
  - {enrolled: host, role: host, keys: ["/jobs/{instance}/state"]}
  - {enrolled: balancer, role: balancer, keys: ["/services/web/{instance}"]}`
	host := joinedCaller(t, more, pki.Identity{Role: pki.Host, Name: "fe1", Services: []string{"web"}})
	for key, want := range map[registry.Key]bool{
		"/services/web/fe1": true, "/services/web/fe1:shop-1": true, "/jobs/fe1/state": true,
		"/services/web/fe10": false, "/services/web/fe10:shop": false, "/services/web/fe1:shop/a": false, "/services/api/fe1:shop": false,
		"/jobs/fe1:shop/state": false, "/jobs/fe1/state:shop": false,
	} {
		if err := host.MayWrite(httpapi.Write{Key: key, KeepsValue: true}); (err == nil) != want {
			t.Errorf("%s: %v", key, err)
		}
	}
	if host.MayWrite(httpapi.Write{Key: "/services/web/fe1:shop", Value: "198.51.100.7:80"}) == nil {
		t.Error("a container has the address of another machine")
	}
	balancer := joinedCaller(t, more, pki.Identity{Role: pki.Balancer, Name: "lb1"})
	if balancer.MayWrite(httpapi.Write{Key: "/services/web/lb1:shop", KeepsValue: true}) == nil {
		t.Error("a load balancer has containers")
	}
	newSite(t, tokenRules).want(401, "", "t-fe1", "PUT /v2/keys/frontends/fe1:shop", "value=1") // Another token may have that name.
}
