package access

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/server/direct"
)

// open begins a GET whose response arrives while the handler writes it.
func (s *site) open(t *testing.T, token, target string) io.Reader {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil)
	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := (&direct.Transport{Handler: s.api}).RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v, %v", target, resp, err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp.Body
}

// wantAborted checks that a response breaks off within two seconds, and returns what has arrived.
func wantAborted(t *testing.T, body io.Reader) string {
	t.Helper()
	var got strings.Builder
	ended := make(chan error, 1)
	go func() { _, err := io.Copy(&got, body); ended <- err }()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the response has a clean end")
		}
	case <-time.After(2*time.Second + time.Millisecond):
		t.Fatal("the response continues")
	}
	return got.String()
}

func TestResponsesEndWithTheRight(t *testing.T) {
	rules := strings.Replace(issuerRules, "role: host", "role: host, secrets: true", 1)
	for name, change := range map[string]*strings.Replacer{
		"expiry":     nil,
		"no rule":    strings.NewReplacer("group: web", "group: api"),
		"no secrets": strings.NewReplacer("secrets: true", "secrets: false"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, rules)
				s.follow()
				s.put("/creds/db", "first")
				token := s.token(claims{"exp": time.Now().Add(time.Minute).Unix()})
				open := []io.Reader{s.open(t, token, "/v1/backup")}
				for _, watch := range []string{"creds/db?", "creds/db?stream=true&", "creds/idle?", "?recursive=true&"} {
					open = append(open, s.open(t, token, "/v2/keys/"+watch+"wait=true"))
				}
				if change == nil {
					time.Sleep(10 * time.Minute)
				} else if err := s.control.replace(strings.Replace(change.Replace(rules), "KEYS", s.path("keys.json"), 1)); err != nil {
					t.Fatal(err)
				}
				s.put("/creds/db", "rotated")
				for i, body := range open {
					if got := wantAborted(t, body); strings.Contains(got, "rotated") {
						t.Errorf("response %d has %s", i, got)
					}
				}
			})
		})
	}
}

func TestWatchOutlastsOtherChangesOfRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, tokenRules)
		s.follow()
		watch := s.open(t, "t-prom", "/v2/keys/a?wait=true")
		s.write("rules.yaml", tokenRules+"  - {role: reader, token: nobody}\n")
		time.Sleep(time.Minute)
		s.put("/a", "later")
		if got, err := io.ReadAll(watch); err != nil || !strings.Contains(string(got), "later") {
			t.Errorf("%s, %v", got, err)
		}
	})
}
