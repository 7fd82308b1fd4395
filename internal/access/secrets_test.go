package access

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"rollcall/internal/direct"
	"rollcall/registry/client"
	"rollcall/registry/importer"
)

// No way of reading the root shows a secret or its name, and none changes what an administrator sees.
func TestRootIsReadWithoutSecrets(t *testing.T) {
	t.Parallel()
	s := newSite(t, tokenRules)
	s.put("/first", "1")
	since := s.store.Index() + 1
	live := s.open(t, "t-fe1", "/v2/keys/?recursive=true&wait=true")
	s.put("/creds/hunter1/db", "hunter2")
	s.put("/creds2/a", "public")
	if got, err := io.ReadAll(live); err != nil || !strings.Contains(string(got), "public") || strings.Contains(string(got), "hunter") {
		t.Errorf("the watch: %s, %v", got, err)
	}
	for _, request := range []string{
		"GET /v2/keys/?recursive=true", "GET /v2/keys?recursive=true&wait=true&quorum=true", fmt.Sprint("GET /v2/keys/?recursive=true&wait=true&waitIndex=", since),
		"GET /v1/past/?at=" + time.Now().UTC().Format(time.RFC3339Nano),
	} {
		for range 2 {
			if _, body := s.ask("t-fe1", request, ""); !strings.Contains(body, "public") || strings.Contains(body, "hunter") {
				t.Errorf("%s: %s", request, body)
			}
			s.want(200, "hunter2", "t-ops", request, "")
		}
		s.want(401, "has no role", "t-nobody", request, "")
	}
}

func TestImportNeedsAllSecrets(t *testing.T) {
	t.Parallel()
	s := newSite(t, tokenRules)
	s.put("/creds/db", "hunter2")
	c, err := client.New([]string{"http://node"}, client.Options{
		Transport: &direct.Transport{Handler: s.api}, Token: func() (string, error) { return "t-prom", nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := importer.Read(t.Context(), c, c, "/", importer.Options{}); err == nil || !strings.Contains(err.Error(), "reading /creds needs") {
		t.Error(err)
	}
}
