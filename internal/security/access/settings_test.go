package access

import (
	"fmt"
	"testing"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

func TestOnlyAdministratorsWriteSettings(t *testing.T) {
	t.Parallel()
	s := newSite(t, fmt.Sprintf(`
tokens: {web: %s, lb: %s, ci: %s, ops: %s}
rules:
  - {role: host, token: web, keys: ["/*", "/*/{instance}", "/*/*", "/*/*/*"], routes: true, secrets: true}
  - {role: balancer, token: lb, keys: ["/_*/*/*"]}
  - {role: host, token: ci, keys: ["/_service-settings/shop/*", "/_service-settings/shop@*"]}
  - {role: admin, token: ops}
`, hashOf("web"), hashOf("lb"), hashOf("ci"), hashOf("ops")))
	sticky := setting.Key("web", setting.Sticky)
	for _, token := range []string{"web", "lb", "ci"} {
		for _, key := range []string{dirs.Settings, setting.ServiceDir("web"), sticky, setting.QuestionKey("web", "1a")} {
			s.want(401, "", token, "PUT /v2/keys"+key, "value=none")
			s.want(401, "", token, "PUT /v2/keys"+key, "refresh=true&ttl=1")
			s.want(401, "", token, "POST /v2/keys"+key, "value=none")
			s.want(401, "", token, "DELETE /v2/keys"+key, "")
			s.want(401, "", token, "DELETE /v2/keys"+key+"?recursive=true", "")
			s.want(401, "", token, "PUT /v1/heartbeats", "ttl=5&"+key+"=none")
		}
	}
	s.want(201, "", "ops", "PUT /v2/keys"+sticky, "value=cookie")
	s.want(201, "", "ci", "PUT /v2/keys"+setting.Key("shop", setting.Sticky), "value=cookie")
	s.want(201, "", "ci", "PUT /v2/keys"+setting.QuestionKey("shop", "1a"), "value=&ttl=5")
	s.want(201, "", "web", "PUT /v2/keys/_service-settings-old/web", "value=1")
}

func TestJoinedBalancerReadsAndReportsSettings(t *testing.T) {
	t.Parallel()
	c := joinedCaller(t, "", pki.Identity{Role: pki.Balancer, Name: "lb1"})
	if err := c.MayRead(dirs.Settings, true); err != nil {
		t.Error(err)
	}
	for key, want := range map[string]bool{
		reports.Settings.Key(dirs.Reports, reports.Header{Name: "lb1"}): true,
		reports.Settings.Key(dirs.Reports, reports.Header{Name: "lb2"}): false,
		setting.Key("web", setting.Sticky):                              false,
	} {
		if err := c.MayWrite(httpapi.Write{Key: registry.Key(key), TTL: reports.TTL}); (err == nil) != want {
			t.Errorf("%s: %v", key, err)
		}
	}
}
