package feed_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/feed"
)

var blueAndGreen = []pool.Pool{{Name: "blue"}, {Name: "green"}}

func getWithRoutes(t *testing.T, path string, routes route.Table, known bool) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	h := feed.HandlerWithRoutes(func() ([]pool.Pool, bool) { return blueAndGreen, true }, func() (route.Table, bool) { return routes, known })
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	return w
}

func TestRouters(t *testing.T) {
	t.Parallel()
	routes := route.ReadComments([]byte(`# lbsync route a.test blue
# lbsync route a.test/api blue=90 green=10
# lbsync route *.w.test/api blue=0 green=100
# lbsync route unhealthy.test blue=50 green=50; serves:green
# lbsync route half.test blue=10 gone=90
# lbsync route gone.test gone
# lbsync route b.test blue=90 green=10
# lbsync route b.test/api blue=50 green=50
`))
	var got struct {
		HTTP struct {
			Routers  map[string]map[string]any
			Services map[string]json.RawMessage
		}
	}
	if err := json.Unmarshal(getWithRoutes(t, feed.PathTraefik, routes, true).Body.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	router := func(rule string, priority float64, service string) map[string]any {
		return map[string]any{"rule": rule, "priority": priority, "service": service}
	}
	const api = " && (Path(`/api`) || PathPrefix(`/api/`))"
	if diff := cmp.Diff(map[string]map[string]any{
		"a.test":         router("Host(`a.test`)", -1000, "blue"),
		"a.test/api":     router("Host(`a.test`)"+api, -996, "blue.90.green"),
		"*.w.test/api":   router("(HostRegexp(`^[^.]+\\.w\\.test\\.?$`) || HostRegexp(`{label:^[^.]+}.w.test{dot:\\.?}`))"+api, -1996, "green"),
		"unhealthy.test": router("Host(`unhealthy.test`)", -1000, "green"),
		"half.test":      router("Host(`half.test`)", -1000, "blue"),
		"b.test":         router("Host(`b.test`)", -1000, "blue.90.green"),
		"b.test/api":     router("Host(`b.test`)"+api, -996, "blue.50.green+api"),
		"gone.test":      router("Host(`gone.test`)", -1000, "rollcall.unavailable"),
	}, got.HTTP.Routers); diff != "" {
		t.Error(diff)
	}
	for name, want := range map[string]string{
		"rollcall.unavailable": `{"loadBalancer":{"servers":[]}}`,
		"blue.50.green+api": `{"weighted":{"services":[{"name":"blue","weight":50},{"name":"green","weight":50}],` +
			`"sticky":{"cookie":{"name":"rollcall.blue.green+api","httpOnly":true}}}}`,
		"blue.90.green": `{"weighted":{"services":[{"name":"blue","weight":90},{"name":"green","weight":10}],` +
			`"sticky":{"cookie":{"name":"rollcall.blue.green","httpOnly":true}}}}`,
	} {
		if text := string(got.HTTP.Services[name]); text != want {
			t.Errorf("%s is %s, want %s", name, text, want)
		}
	}
}

func TestFeedWithoutRoutesHasNoRouters(t *testing.T) {
	t.Parallel()
	const want = `{"http":{"services":{"blue":{"loadBalancer":{"servers":[]}},"green":{"loadBalancer":{"servers":[]}}}}}` + "\n"
	if got := getWithRoutes(t, feed.PathTraefik, nil, true).Body.String(); got != want {
		t.Errorf("got %s", got)
	}
}

func TestOnlyTraefikWaitsForRoutes(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]int{feed.PathTraefik: 503, feed.PathEnvoy: 200, feed.PathPrometheus: 200} {
		if got := getWithRoutes(t, path, nil, false).Code; got != want {
			t.Errorf("%s: got %d, want %d", path, got, want)
		}
	}
}
