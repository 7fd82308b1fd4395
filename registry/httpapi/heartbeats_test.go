package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/registry"
)

func TestHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := New(registry.New(registry.Options{}), Options{})
		for key, form := range map[string]string{
			"a": "value=1&ttl=30", "b": "value=2&ttl=30", "changed": "value=3&ttl=30", "longer": "value=4&ttl=60", "forever": "value=5", "dir": "dir=true&ttl=30",
		} {
			call(h, "PUT", "/v2/keys/d/"+key, form)
		}
		before := call(h, "GET", "/v2/keys/d/changed", "").Body.String()
		time.Sleep(20 * time.Second)
		w := call(h, "PUT", "/v1/heartbeats", "ttl=30&/d/a=1&%2Fd%2Fb=2&/d/changed=x&/d/longer=4&/d/forever=5&/d/dir=&/d/none=1&/d//a/=1")
		if got := w.Body.String(); w.Code != 200 || got != `{"renewed":3,"others":["/d/changed","/d/longer","/d/forever","/d/dir","/d/none"]}`+"\n" {
			t.Errorf("%d %s", w.Code, got)
		}
		if after := call(h, "GET", "/v2/keys/d/changed", "").Body.String(); after != strings.Replace(before, `"ttl":30`, `"ttl":10`, 1) {
			t.Errorf("changed from %s to %s", before, after)
		}
		time.Sleep(20 * time.Second)
		for key, code := range map[string]int{"a": 200, "b": 200, "changed": 404, "longer": 200, "forever": 200, "dir": 404, "none": 404} {
			if w := call(h, "GET", "/v2/keys/d/"+key, ""); w.Code != code {
				t.Errorf("%s: %d", key, w.Code)
			}
		}
		for _, form := range []string{"", "ttl=30&a=1", "/d/a=1", "ttl=0&/d/a=1", "ttl=x&/d/a=1", "ttl=30&/d/%00=1", "ttl=30&/d/a=%zz"} {
			if w := call(h, "PUT", "/v1/heartbeats", form); w.Code != 400 {
				t.Errorf("%q: %d %s", form, w.Code, w.Body)
			}
		}
		if w := call(h, "GET", "/v1/heartbeats", ""); w.Code != 405 {
			t.Errorf("GET: %d", w.Code)
		}
	})
}

// Only a write that changes nothing gets a short response. All others are answered in full, and audited.
func TestMinimalResponse(t *testing.T) {
	var isAudited bool
	h := New(registry.New(registry.Options{}), Options{Audit: func(Change) { isAudited = true }})
	for _, c := range []struct {
		form    string
		code    int
		isShort bool
	}{
		{"value=1&ttl=600", 201, false},
		{"value=1&ttl=600", 200, true},
		{"value=2&ttl=600", 200, false},
		{"value=2&ttl=900", 200, false},
		{"value=2", 200, false},
		{"value=2", 200, false},
	} {
		r := httptest.NewRequest(http.MethodPut, "/v2/keys/d/a?"+c.form, http.NoBody)
		r.Header.Set("Prefer", "return=minimal")
		w := httptest.NewRecorder()
		isAudited = false
		h.ServeHTTP(w, r)
		isShort := w.Body.String() == `{"action":"set"}`+"\n" && w.Header().Get("X-Etcd-Index") == ""
		if w.Code != c.code || isShort != c.isShort || isAudited == c.isShort {
			t.Errorf("%s: %d %s, audited: %v", c.form, w.Code, w.Body, isAudited)
		}
	}
}
