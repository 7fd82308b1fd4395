package access

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/server/direct"
	"rollcall/registry"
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

func TestSecretsOfJoinedMachines(t *testing.T) {
	t.Parallel()
	const more = `
  - {enrolled: host, role: reader, read_secrets: ["/creds/{service}"]}
  - {enrolled: host, service: web, role: reader, read_secrets: [/creds/db]}
  - {enrolled: balancer, role: reader, read_secrets: [/creds/tls]}`
	for want, id := range map[string]pki.Identity{
		"[/creds/web /creds/web/a /creds/db]": {Role: pki.Host, Name: "api", Services: []string{"shop", "web"}},
		"[/creds/api]":                        {Role: pki.Host, Name: "web", Services: []string{"api"}},
		"[/creds/tls/key]":                    {Role: pki.Balancer, Name: "web", Services: []string{"web"}},
		"[]":                                  {Role: pki.Reader, Name: "web"},
	} {
		var got []registry.Key
		for _, key := range []registry.Key{"/", "/creds", "/creds/web", "/creds/web/a", "/creds/web2", "/creds/api", "/creds/db", "/creds/tls/key"} {
			if joinedCaller(t, more, id).MayRead(key, true) == nil {
				got = append(got, key)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%v reads %v, want %s", id, got, want)
		}
	}
}

func TestPartOfTheSecrets(t *testing.T) {
	t.Parallel()
	s := newSite(t, tokenRules+`  - {role: host, token: fe1, keys: ["/creds/*/*"], read_secrets: [/creds/web, /certs]}`)
	s.put("/creds/web/db", "own")
	s.put("/creds/hunter1/db", "hunter2")
	if _, body := s.ask("t-fe1", "GET /v2/keys/?recursive=true", ""); !strings.Contains(body, "own") || strings.Contains(body, "hunter") {
		t.Error(body)
	}
	s.want(401, "secrets: true", "t-fe1", "PUT /v2/keys/creds/web/db", "value=x")
	s.want(401, "secrets: true", "t-fe1", "GET /v1/backup", "")
	watch := fmt.Sprint("GET /v2/keys/?recursive=true&wait=true&waitIndex=", s.store.Index()+1)
	s.want(200, "", "t-ops", "DELETE /v2/keys/creds/hunter1?recursive=true", "")
	s.want(200, "", "t-ops", "DELETE /v2/keys/creds?recursive=true", "")
	s.put("/later", "")
	s.want(200, `"key":"/creds"`, "t-fe1", watch, "")
	if log := s.log.String(); !strings.Contains(log, "key=/certs") || strings.Contains(log, "key=/creds") {
		t.Error(log)
	}
}

func TestInvalidRulesForSecrets(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{
		"enrolled: host, read_secrets: [creds]", "enrolled: host, read_secrets: [/]", "enrolled: host, read_secrets: [/creds/a/..]",
		"enrolled: host, read_secrets: [/creds/*]", `enrolled: host, read_secrets: ["/creds/{instance}"]`, `token: a, read_secrets: ["/creds/{service}"]`,
		"enrolled: host, service: null", `enrolled: host, service: ""`, "enrolled: host, service: w*", "enrolled: balancer, service: web",
	} {
		if _, err := parseRules("a.yaml", []byte("rules: [{role: reader, "+rule+"}]")); err == nil {
			t.Errorf("%s is accepted", rule)
		}
	}
}
