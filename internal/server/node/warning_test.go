package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

// The answer says when load balancers cannot use a host. Only curl gets that in the body. What is no host gets no warning.
func TestWarnings(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	nodetest.SetOK(t, n.URL()+"/v2/keys/_lbsync/web/lb1", "value=x")
	for i, tt := range []struct{ dir, value, from, want string }{
		{"web", "10.0.1.1:80", "10.0.9.9", ""},
		{"web", "fe1", "10.0.1.1", "bad_syntax"},
		{"new", ":8080", "10.0.1.1", "bad_syntax"},
		{"new", "10.0.1.1 172.17.0.1:8080", "10.0.1.1", "several addresses"},
		{"new", "10.0.1.1:8080\n", "10.0.1.1", ""},
		{"web", "https://10.0.1.1:8443", "10.0.1.1", "bad_url"},
		{"locks", "anna", "10.0.1.1", ""},
		{"web", "172.17.0.2:80", "10.0.1.1", "register 10.0.1.1 with"},
		{"web", "172.17.0.2:80", "172.17.0.1", ""},
	} {
		for _, agent := range []string{"curl/8.0", "etcd4j"} {
			r := httptest.NewRequest(http.MethodPut, fmt.Sprintf("%s/v2/keys/%s/%.1s%d?ttl=60&value=%s", n.URL(), tt.dir, agent, i, url.QueryEscape(tt.value)), nil)
			r.RemoteAddr = tt.from + ":1234"
			r.Header.Set("User-Agent", agent)
			w := httptest.NewRecorder()
			n.Handler().ServeHTTP(w, r)
			var body struct{ Warning string }
			got, err := w.Header().Get("X-Rollcall-Warning"), json.Unmarshal(w.Body.Bytes(), &body)
			if err != nil || w.Code != http.StatusCreated || !strings.Contains(got, tt.want) || tt.want == "" && got != "" || got != "" && (body.Warning == got) != (agent != "etcd4j") {
				t.Errorf("%+v, %s: %q, %s", tt, agent, got, w.Body)
			}
		}
	}
}

// A client that can only POST is one host.
func TestPostAsPut(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	for range 2 {
		nodetest.Answer(t, http.MethodPost, n.URL()+"/v2/keys/web/fe1?_method=PUT", "value=10.0.1.1&ttl=60")
	}
	if got := nodetest.Value(t, n, "/web/fe1"); got != "10.0.1.1" {
		t.Errorf("the entry is %q", got)
	}
}
