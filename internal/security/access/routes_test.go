package access

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/registry"
)

var routeRules = fmt.Sprintf(`
tokens: {fe1: %s, old.test: %s, sync: %s, ci: %s, ops: %s}
rules:
  - {role: host, token: fe1, keys: ["/services/web/{instance}", "/services/web/*/{instance}", "/_drain/api/x"], own_address: true, routes: true}
  - {role: host, token: fe1, keys: ["/services/db/{instance}"]}
  - {role: host, token: old.test, keys: ["/*", "/*/{instance}", "/*/*/{instance}"]}
  - {role: host, token: sync, keys: ["/[^_]*/*.shop"], routes: true}
  - role: host
    token: ci
    keys: ["/_routes/shop.example.com", "/_routes/shop.example.com[:@]*", "/_routes/from_hosts/shop.example.com", "/_routes/from_hosts/shop.example.com:*"]
  - {role: admin, token: ops}
`, hashOf("fe1"), hashOf("old"), hashOf("sync"), hashOf("ci"), hashOf("ops"))

func TestHostsOnlyCreateRoutes(t *testing.T) {
	t.Parallel()
	const dir, create, onlyPut = "/v2/keys/_routes/from_hosts", "prevExist=false&value=web", "other than by PUT"
	s := newSite(t, routeRules)
	for _, c := range []struct {
		code                      int
		why, token, request, form string
	}{
		{401, "needs a rule whose keys", "fe1", "PUT " + dir, create},
		{201, "", "fe1", "PUT " + dir + "/a.test:api", create},
		{412, "", "fe1", "PUT " + dir + "/a.test:api", create},
		{201, "", "sync", "PUT " + dir + "/s.test", "prevExist=false&value=api"},
		{401, onlyPut, "fe1", "PUT " + dir + "/s.test", "value=web"},
		{401, onlyPut, "fe1", "PUT " + dir + "/s.test", "value=web&prevExist=true"},
		{401, onlyPut, "fe1", "PUT " + dir + "/s.test", "value=web&prevValue=api"},
		{401, onlyPut, "fe1", "PUT " + dir + "/s.test", "prevExist=false&refresh=true&ttl=1"},
		{401, onlyPut, "fe1", "DELETE " + dir + "/a.test:api?" + create, ""},
		{401, onlyPut, "fe1", "PUT " + dir + "/b.test", create + "&ttl=5"},
		{401, onlyPut, "fe1", "PUT " + dir + "/b.test", create + "&ttl=0"},
		{401, onlyPut, "fe1", "PUT " + dir + "/b.test", create + "&dir=true"},
		{401, onlyPut, "fe1", "POST " + dir, create},
		{401, onlyPut, "fe1", "PUT /v1/heartbeats", "ttl=5&/_routes/from_hosts/a.test:api=web"},
		{401, "invalid name", "fe1", "PUT " + dir + "/b.test/api", create},
		{401, "invalid name", "fe1", "PUT " + dir + "/B.test", create},
		{401, "invalid name", "fe1", "PUT " + dir + "/b.test@removed", create},
		{401, "wildcard", "fe1", "PUT " + dir + "/*.test", create},
		{401, "directory of that name", "fe1", "PUT " + dir + "/b.test", "prevExist=false&value=api"},
		{401, "directory of that name", "fe1", "PUT " + dir + "/b.test", "prevExist=false&value=db"},
		{401, "directory of that name", "sync", "PUT " + dir + "/b.test", "prevExist=false&value=web%3D50+api%3D50"},
		{401, "needs a rule whose keys", "fe1", "PUT /v2/keys/_routes/b.test", create},
		{401, "needs a rule whose keys", "fe1", "PUT /v2/keys/_routes/a.test:api@removed", create},

		{201, "", "old", "PUT /v2/keys/web/old.test", "value=10.0.0.1:80"},
		{401, "routes: true", "old", "PUT " + dir + "/old.test", create},
		{401, "needs a rule whose keys", "old", "PUT /v2/keys/_routes/old.test", create},
		{401, "needs a rule whose keys", "old", "PUT /v2/keys/_routes", create},
	} {
		s.want(c.code, c.why, c.token, c.request, c.form)
	}
}

// The rule of docs/reference/access-yaml.md covers all that a change, a wait and a removal write, for one domain.
func TestRoutesOfOneDomain(t *testing.T) {
	t.Parallel()
	s := newSite(t, routeRules)
	for name, isOwn := range map[route.Name]bool{
		"shop.example.com": true, "shop.example.com/api/v1": true,
		"shop.example.com.au": false, "shop.example.community": false, "a.shop.example.com": false, "*.example.com": false, "a.test/shop.example.com": false,
	} {
		put, remove := 201, 200
		if !isOwn {
			put, remove = 401, 401
		}
		for _, key := range []string{name.Key(), name.HostKey(), name.TombstoneKey(), name.QuestionKey("1a")} {
			s.want(put, "", "ci", "PUT /v2/keys"+key, "value=")
			s.want(remove, "", "ci", "DELETE /v2/keys"+key, "")
		}
	}
}

// At the limit hosts still register, and the operator still sets routes and makes room.
func TestLimitOfHostRoutes(t *testing.T) {
	t.Parallel()
	s := newSite(t, routeRules)
	s.control.current.Load().file.store = func() *registry.Store { return s.store }
	for i := range maxHostRoutes - 1 {
		if _, err := s.store.Put(registry.Key(route.Name(fmt.Sprint("n", i)).HostKey()), registry.PutOptions{Value: "web"}); err != nil {
			t.Fatal(err)
		}
	}
	const dir, create = "/v2/keys/_routes/from_hosts", "prevExist=false&value=web"
	s.want(201, "", "fe1", "PUT "+dir+"/a.test", create)
	s.want(401, "limit of 10000 routes", "fe1", "PUT "+dir+"/b.test", create)
	s.want(201, "", "fe1", "PUT /v2/keys/services/web/fe1", "value=10.0.0.1:80")
	s.want(201, "", "ops", "PUT /v2/keys/_routes/c.test", "value=web")
	s.want(200, "", "ops", "DELETE "+dir+"/n1", "")
	s.want(201, "", "fe1", "PUT "+dir+"/b.test", create)
}

func TestRoutesNeedRoleHost(t *testing.T) {
	t.Parallel()
	s := newSite(t, routeRules)
	s.write("bad.yaml", "rules: [{role: balancer, certificate: lb1, routes: true}]")
	if err := Check(s.path("bad.yaml"), slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "routes is only valid for the role host") {
		t.Error(err)
	}
}
