package access

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"rollcall/internal/model/https"
)

func TestOnlyTheExplicitGrantOpensKeysForAToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, fmt.Sprintf(`
tokens: {pod: %s, lb: %s, ops: %s}
rules:
  - {role: balancer, token: pod, https_keys: true}
  - {role: balancer, token: "*", secrets: true}
  - {role: admin, token: ops}
`, hashOf("pod"), hashOf("lb"), hashOf("ops")))
	for token, want := range map[string]bool{"pod": true, "lb": false, "ops": false, "unknown": false} {
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		if err := s.control.MayOpenSiteKeys(r); (err == nil) != want {
			t.Errorf("%s: %v", token, err)
		}
	}
	_, err := parseRules("rules", []byte("rules: [{role: reader, token: x, https_keys: true}]"))
	if err == nil || !strings.Contains(err.Error(), "only valid for the role balancer") {
		t.Errorf("a reader with the grant: %v", err)
	}
}

// A host named "url" must not choose the cluster's CA.
func TestGeneralPatternsDoNotReachCertificates(t *testing.T) {
	t.Parallel()
	s := newSite(t, fmt.Sprintf(`
tokens: {url: %s, ops: %s}
rules:
  - {role: host, token: url, keys: ["/*/{instance}", "/*/*/*"]}
  - {role: admin, token: ops}
`, hashOf("url"), hashOf("ops")))
	for _, key := range []string{https.CAKey, https.Name("shop.example.com").Key(https.IssuedDir)} {
		s.want(401, "", "url", "PUT /v2/keys"+key, "value=removed")
		s.want(201, "", "ops", "PUT /v2/keys"+key, "value=removed")
	}
}
