package feed

import (
	"net/netip"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// "make test-traefik" shows that Traefik accepts these parts.
func TestSettingsInTraefiksFeed(t *testing.T) {
	servers := []pool.Server{{Addr: netip.MustParseAddrPort("10.0.0.4:80"), State: pool.Up}}
	routes := route.Table{
		{Name: "a.test", To: route.To("web")},
		{Name: "b.test", To: route.Target{First: "api", Second: "web", Share: 50}},
	}
	text := string(traefikFeed([]pool.Pool{{Name: "api", Servers: servers}, {Name: "web", Servers: servers}}, routes,
		map[string]setting.Values{
			"api": {setting.RetryOn: "none", setting.HTTPCheck: "/up", setting.FailOpen: "false", setting.ResponseTimeout: "5m"},
			"web": {setting.RetryOn: "connect", setting.HTTPCheck: "/up", setting.FailOpen: "true", setting.Sticky: "cookie"},
		}))
	for part, want := range map[string]int{
		`"middlewares":["rollcall-retry"]`:          1,
		`"rollcall-retry":{"retry":{"attempts":4}}`: 1,
		`"failover":`:                  1,
		`"healthCheck":{"path":"/up"`:  2,
		`"name":"rollcall_web"`:        2,
		`"rollcall-5m"`:                2,
		`"responseHeaderTimeout":"5m"`: 1,
		`{}`:                           0,
	} {
		if got := strings.Count(text, part); got != want {
			t.Errorf("%s occurs %d times, want %d: %s", part, got, want, text)
		}
	}
}
