package access

import (
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/pki"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

type deployedHosts struct{ Enrollment }

func (deployedHosts) IsRevokedEntry(key registry.Key) bool { return key == "/services/web/stolen" }

func (deployedHosts) HostServices(name string) []string {
	return map[string][]string{"vm4": {"web", "canary"}, "vm5": {"web", "db"}, "vm6": {"web"}, "vm7": {"web"}}[name]
}

func mustPut(t *testing.T, store *registry.Store, key registry.Key, o registry.PutOptions) {
	t.Helper()
	if _, err := store.Put(key, o); err != nil {
		t.Fatal(err)
	}
}

// newDeployer returns one of web and canary, under rules that give much to others.
func newDeployer(t *testing.T) (*caller, *registry.Store) {
	t.Helper()
	store := registry.New(registry.Options{})
	for key, value := range map[registry.Key]string{
		"/services/web/vm4": "10.0.0.4:80", "/legacy/vm6": "10.0.0.6:80", "/services/db/a": `{"addr":"10.0.0.7:80","instance_id":"vm7"}`,
		"/_routes/own.example": "web", "/_routes/reserve.example": "web=100 db=0", "/_routes/invalid.example": "web=1",
		"/_routes/from_hosts/host.example": "web", "/_routes/from_hosts/db.example": "web", "/_routes/db.example": "db",
	} {
		mustPut(t, store, key, registry.PutOptions{Value: value})
	}
	mustPut(t, store, "/_routes/ttl.example", registry.PutOptions{Value: "web", TTL: time.Hour})
	const broad = `
  - {token: "*", role: admin}
  - {certificate: "*", role: admin}
  - {enrolled: reader, role: reader, secrets: true}`
	c := joinedCaller(t, broad, pki.Identity{Role: pki.Deployer, Name: "k3v7qa2m", Services: []string{"web", "canary"}})
	c.enrollment = deployedHosts{}
	c.rules.store = func() *registry.Store { return store }
	return c, store
}

func TestDeployerWrites(t *testing.T) {
	t.Parallel()
	c, _ := newDeployer(t)
	own := []string{
		"/_drain/services/web/vm5", "/_drain/services/canary/vm4:web-1", "/_drain/services/web/~turn-a", "/_drain/vm4",
		"/_checks/services/web/vm5", "/_routes/own.example@a",
	}
	for _, w := range []httpapi.Write{
		{Value: "web", TTL: time.Minute},
		{Value: "web", CreatesOnly: true, TTL: time.Minute},
		{KeepsValue: true},
	} {
		wantWrites(t, c, w, true, own...)
		wantWrites(t, c, w, false,
			"/", "/_drain", "/_drain/services", "/_drain/services/web", "/_drain/services/db/vm5", "/_drain/services/web/vm4/a",
			"/_drain/vm5", "/_drain/vm6", "/_drain/vm7", "/_drain/unknown", "/_drain/vm4/a", "/_drain/services/web/stolen",
			"/_routes/own.example", "/_routes/own.example@removed", "/_routes/own.example@removed/a", "/_routes/db.example@a",
			"/_routes/from_hosts/new.example", "/_routes/from_hosts/host.example", "/_checks/services/db/vm5",
			"/services/web/vm4", "/creds/web", "/_access/tokens/a", "/_lbsync/web/lb.0a1b2c3d", "/_service-settings/web/balance")
	}
	wantWrites(t, c, httpapi.Write{OfDirectory: true}, false, own...)
	departure := drain.Mark{Deadline: time.Now()}
	for _, mark := range []drain.Mark{departure, {Parts: "[" + departure.Value() + "]"}, {Order: departure.Value()}} {
		wantWrites(t, c, httpapi.Write{Value: mark.Value()}, false, "/_drain/vm4", "/_drain/services/web/vm4")
	}
	if c.MayRead("/creds/web", false) == nil || c.MayRead("/", true) == nil || c.MayAdminister() == nil {
		t.Error("a deployer reads secrets, or administers")
	}
}

func TestDeployerMovesRoutes(t *testing.T) {
	t.Parallel()
	type put = registry.PutOptions
	for name, test := range map[string]struct {
		route     registry.Key
		put       put
		meanwhile put // an administrator's write between the check and the deployer's
		isMoved   bool
	}{
		"split":            {route: "own.example", put: put{Value: "web=90 canary=10"}, isMoved: true},
		"with a condition": {route: "own.example", put: put{Value: "canary", PrevValue: "web"}, isMoved: true},
		"of a host":        {route: "host.example", put: put{Value: "canary"}},
		"false condition":  {route: "own.example", put: put{Value: "canary", PrevValue: "canary"}},
		"key of a host":    {route: "from_hosts/host.example", put: put{Value: "canary"}},
		"new":              {route: "new.example", put: put{Value: "web"}},
		"new path":         {route: "own.example:api", put: put{Value: "web"}},
		"from another":     {route: "db.example", put: put{Value: "web"}},
		"from a reserve":   {route: "reserve.example", put: put{Value: "web"}},
		"to another":       {route: "own.example", put: put{Value: "web=100 db=0"}},
		"from invalid":     {route: "invalid.example", put: put{Value: "web"}},
		"to nothing":       {route: "own.example"},
		"adds a TTL":       {route: "own.example", put: put{Value: "web", TTL: time.Hour}},
		"removes a TTL":    {route: "ttl.example", put: put{Value: "web"}},
		"refresh":          {route: "own.example", put: put{Value: "web", Refresh: true}},
		"directory":        {route: "own.example", put: put{Value: "web", Dir: true}},
		"given away":       {route: "own.example", put: put{Value: "canary"}, meanwhile: put{Value: "db"}},
		"given a TTL":      {route: "own.example", put: put{Value: "canary"}, meanwhile: put{Value: "web", TTL: time.Hour}},
	} {
		c, store := newDeployer(t)
		key := "/_routes/" + test.route
		o, err := c.RestrictPut(key, test.put)
		if test.meanwhile.Value != "" {
			mustPut(t, store, key, test.meanwhile)
		}
		if err == nil {
			_, err = store.Put(key, o)
		}
		if (err == nil) != test.isMoved {
			t.Errorf("%s: got %v, want moved=%v", name, err, test.isMoved)
		}
	}
}
