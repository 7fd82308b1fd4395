package access

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/model/route"
	"rollcall/internal/security/quota"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

func TestBoundsOfSizeAndLife(t *testing.T) {
	t.Parallel()
	const more = `  - {enrolled: host, role: host, keys: ["/jobs/{instance}", "/services/{service}/{instance}"]}`
	host := hooksCaller(t, more, pki.Host, "web")
	sync := hooksCaller(t, "", pki.Sync, "web")
	balancer := hooksCaller(t, "", pki.Balancer)
	deployer, _ := newDeployer(t)
	for _, c := range []struct {
		caller              *caller
		key                 registry.Key
		mayBeLarge, mayLast bool
	}{
		{host, "/services/web/pod-1", false, true},
		{host, "/_checks/services/web/pod-1:a", false, false},
		{host, "/_drain/services/web/~a", false, false},
		{host, "/jobs/pod-1", true, true},
		{sync, "/services/web/a.shop", false, false},
		{sync, "/_drain/services/web/a.shop", false, true},
		{sync, "/_hooks/east:web", false, true},
		{balancer, "/_lbsync/web/pod-1.0a1b2c3d", true, false},
		{balancer, "/_lbsync/:members/pod-1.0a1b2c3d", true, true},
		{deployer, "/_drain/services/web/vm5", false, true},
		{deployer, "/_routes/own.example@a", false, false},
	} {
		for name, w := range map[string]struct {
			httpapi.Write
			isAllowed bool
		}{
			"ordinary":  {httpapi.Write{TTL: time.Minute}, true},
			"removal":   {httpapi.Write{KeepsValue: true}, true},
			"large":     {httpapi.Write{Value: strings.Repeat("x", maxValue+1), TTL: time.Minute}, c.mayBeLarge},
			"permanent": {httpapi.Write{}, c.mayLast},
			"refreshed": {httpapi.Write{KeepsValue: true, TTL: 2 * maxLife}, c.mayLast},
		} {
			w.Key = c.key
			err := c.caller.MayWrite(w.Write)
			if _, isLimit := errors.AsType[*registry.Error](err); (err == nil) != w.isAllowed || err != nil && !isLimit {
				t.Errorf("%s, %s, %s: %v", c.caller, c.key, name, err)
			}
		}
	}
}

func TestOneServiceCannotUseUpRoutes(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	for i := range maxHostRoutes {
		if _, err := store.Put(registry.Key(route.Name(fmt.Sprint("n", i)).HostKey()), registry.PutOptions{Value: "blog"}); err != nil {
			t.Fatal(err)
		}
	}
	if hasRoomForRoute(store, "blog") || !hasRoomForRoute(store, "web") {
		t.Error("only web should have room")
	}
}

// A group sync renews all its members in one request, also those that it has yet to register.
func TestFullAccountStillRenews(t *testing.T) {
	t.Parallel()
	s := newSite(t, "tokens: {sync: "+hashOf("t-sync")+"}\nrules: [{token: sync, role: host, keys: [/web/*]}]")
	book := quota.NewBook(s.store, registry.Limits{Bytes: 1})
	s.control.current.Load().file.quota = func() *quota.Book { return book }
	large := strings.Repeat("x", 40_000)
	for _, step := range []struct{ request, form, want string }{
		{"PUT /v2/keys/web/a?noValueOnSuccess=true", "value=" + large, `"action":"set"`},
		{"PUT /v2/keys/web/b", "value=" + large, "nearly full"},
		{"PUT /v1/heartbeats", "/web/a=" + large + "&/web/b=" + large, `{"renewed":1,"others":["/web/b"]}`},
	} {
		if _, body := s.ask("t-sync", step.request, "ttl=60&"+step.form); !strings.Contains(body, step.want) {
			t.Errorf("%s: %.300s", step.request, body)
		}
	}
}

func TestSuccessorHasItsOwnAccount(t *testing.T) {
	t.Parallel()
	nameOf := func(id string) string {
		return enrolledIdentity(pki.Identity{ID: id, Role: pki.Host, Name: "a"}).accounts()[0].Name
	}
	if nameOf("first") == nameOf("second") {
		t.Error("two machines with one name share an account")
	}
}
