package httpapi_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// A limitedReader may read all but /secret, until it has been identified some times.
type limitedReader struct {
	httpapi.Caller
	left atomic.Int64
}

func (l *limitedReader) Refused(*http.Request, error) {}

func (l *limitedReader) Identify(*http.Request) (httpapi.Caller, error) {
	if l.left.Add(-1) < 0 {
		return nil, errors.New("revoked")
	}
	return l, nil
}

func (l *limitedReader) MayRead(key registry.Key, recursive bool) error {
	if key == "/secret" || key == registry.Root && recursive {
		return errors.New("a secret")
	}
	return nil
}

func TestBatch(t *testing.T) {
	t.Parallel()
	const batch = "?wait=true&waitIndex=1&recursive=true&batch=true"
	many := func(n int, write string) []string { return slices.Repeat([]string{write}, n) }
	for name, tt := range map[string]struct {
		writes       []string // as key or key=value
		poll         string
		revokedAfter int64 // checks of the caller; 0 for no access rules
		want         []string
		isAborted    bool
	}{
		"not asked for":  {writes: many(3, "/d/a"), poll: "/d?wait=true&waitIndex=1&recursive=true", want: many(1, "/d/a")},
		"all that wait":  {writes: many(700, "/d/a"), poll: "/d" + batch, want: many(700, "/d/a")},
		"only its keys":  {writes: []string{"/d/a", "/dd", "/d/_hidden", "/d/b"}, poll: "/d" + batch, want: []string{"/d/a", "/d/b"}},
		"not recursive":  {writes: []string{"/d/a", "/d/b", "/d/a"}, poll: "/d/a?wait=true&waitIndex=1&batch=true", want: many(2, "/d/a")},
		"too many bytes": {writes: many(50, "/d/a="+strings.Repeat("x", 4000)), poll: "/d" + batch, want: many(32, "/d/a")},
		"a large event": {
			writes: []string{"/d/a", "/d/b", "/d/c=" + strings.Repeat("x", 20_000), "/d/d"}, poll: "/d" + batch, want: []string{"/d/a", "/d/b"},
		},
		"a secret": {writes: []string{"/secret", "/a", "/secret", "/b"}, poll: "/" + batch, revokedAfter: 100, want: []string{"/a", "/b"}},
		"revoked":  {writes: many(20, "/d/a"), poll: "/d" + batch, revokedAfter: 10, isAborted: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := registry.New(registry.Options{})
			open := httpapi.New(store, httpapi.Options{})
			for _, write := range tt.writes {
				key, value, _ := strings.Cut(write, "=")
				put := httptest.NewRequestWithContext(t.Context(), http.MethodPut, fmt.Sprint("/v2/keys", key, "?value=", value), nil)
				open.ServeHTTP(httptest.NewRecorder(), put)
			}
			var options httpapi.Options
			if tt.revokedAfter > 0 {
				reader := &limitedReader{}
				reader.left.Store(tt.revokedAfter)
				options.Access = reader
			}
			server := httptest.NewServer(httpapi.New(store, options))
			defer server.Close()
			got, err := polledKeys(t, server, "/v2/keys"+tt.poll)
			if (err != nil) != tt.isAborted || !slices.Equal(got, tt.want) {
				t.Errorf("got %d events, %v: %v", len(got), err, got)
			}
		})
	}
}

// polledKeys returns the key of each line of an answer, and why that is incomplete.
func polledKeys(t *testing.T, server *httptest.Server, path string) (keys []string, _ error) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := server.Client().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, incomplete := io.ReadAll(answer.Body)
	for line := range strings.Lines(string(body)) {
		var event struct{ Node struct{ Key string } }
		if err := json.Unmarshal([]byte(line), &event); err != nil {
			t.Fatal(err)
		}
		keys = append(keys, event.Node.Key)
	}
	return keys, incomplete
}
