package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

var versionField = regexp.MustCompile(`,"version":"([0-9a-f.]+)"`)

func ask(t *testing.T, api http.Handler, method, target string) (status int, body string) {
	t.Helper()
	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, target, nil))
	return w.Code, w.Body.String()
}

// Listings and events are encoded once for all clients, so each is read with and without versions in turn.
func TestOnlyThoseWhoAskGetVersions(t *testing.T) {
	t.Parallel()
	api := httpapi.New(registry.New(registry.Options{}), httpapi.Options{})
	ask(t, api, http.MethodPut, "/v2/keys/d/a?value=1")
	ask(t, api, http.MethodPut, "/v2/keys/d/b?value=2")
	ask(t, api, http.MethodDelete, "/v2/keys/d/b")
	for target, want := range map[string]int{
		"/v2/keys/d/a?": 1, "/v2/keys/d?recursive=true&": 1, "/v2/keys/d?wait=true&waitIndex=1&recursive=true&batch=true&": 3,
	} {
		_, before := ask(t, api, http.MethodGet, target)
		_, with := ask(t, api, http.MethodGet, target+"versions=true")
		_, after := ask(t, api, http.MethodGet, target)
		if after != before || versionField.ReplaceAllString(with, "") != before || len(versionField.FindAllString(with, -1)) != want {
			t.Errorf("%s:\n%s%s%s", target, before, with, after)
		}
	}
}

func TestFates(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	store.SetAlive([]uint64{store.Author(), 1})
	open := httpapi.New(store, httpapi.Options{})
	ask(t, open, http.MethodPut, "/v2/keys/a?value=1")
	_, body := ask(t, open, http.MethodGet, "/v2/keys/a?versions=true")
	version := versionField.FindStringSubmatch(body)[1]
	ask(t, open, http.MethodDelete, "/v2/keys/a")
	reader := &limitedReader{}
	reader.left.Store(100)
	api := httpapi.New(store, httpapi.Options{Access: reader})
	for query, want := range map[string]struct {
		status int
		text   string
	}{
		"/a=" + version:      {http.StatusOK, `{"/a":{"fate":"removed","removal":"`},
		"/secret=" + version: {http.StatusUnauthorized, "a secret"},
		"/a=1":               {http.StatusBadRequest, "is not a key with a version"},
	} {
		if status, body := ask(t, api, http.MethodGet, "/v1/fates?"+query); status != want.status || !strings.Contains(body, want.text) {
			t.Errorf("%s: %d %s", query, status, body)
		}
	}
}
