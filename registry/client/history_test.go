package client

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// What several nodes know is told once, with all that any of them knows. A node that does not answer is named.
func TestWhyAsksAllNodes(t *testing.T) {
	t.Parallel()
	at := func(seconds int) time.Time { return time.Date(2026, 1, 2, 3, 4, seconds, 0, time.UTC) }
	var members Membership
	for name, notes := range map[string][]Note{
		"n1": {{at(0), "up", ""}, {at(2), "down", "fe1"}, {at(4), "up", ""}, {at(40), "up", ""}},
		"n2": {{at(1), "up", "fe1"}, {at(3), "up", "fe2"}, {at(50), "gone", ""}},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v2/members" {
				_ = json.NewEncoder(w).Encode(members)
				return
			}
			if r.URL.Path != WhyPath+"/frontends/fe 1" {
				t.Errorf("asked for %s", r.URL.Path)
			}
			_ = json.NewEncoder(w).Encode(History{notes})
		}))
		defer node.Close()
		members.Members = append(members.Members, Member{Name: name, ClientURLs: []string{node.URL}})
	}
	members.Members = append(members.Members, Member{Name: "n3", ClientURLs: []string{"http://127.0.0.1:1"}})
	c, err := New(members.Members[0].ClientURLs, Options{})
	if err != nil {
		t.Fatal(err)
	}
	got, err := c.Why(t.Context(), "/frontends/fe 1")
	if err == nil || !strings.Contains(err.Error(), "failed to get the history from n3") || strings.Contains(err.Error(), "n1") {
		t.Errorf("of n3: %v", err)
	}
	want := []Note{{at(0), "up", "fe1"}, {at(2), "down", "fe1"}, {at(3), "up", "fe2"}, {at(40), "up", ""}, {at(50), "gone", ""}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
