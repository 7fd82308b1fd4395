package access

import (
	"fmt"
	"testing"

	"rollcall/internal/fleet/https"
)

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
