package cloudtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// GCP is the metadata service of the machine web-1.
type GCP struct {
	*Issuer

	mu      sync.Mutex        // guards what follows
	values  map[string]string // by the path below instance
	changed chan struct{}     // closed with the next change
	version int
}

// NewGCP starts the service and has clients use it. The test cannot be parallel.
func NewGCP(t *testing.T) *GCP {
	t.Helper()
	g := &GCP{Issuer: newIssuer(t, "https://accounts.google.com"), changed: make(chan struct{}), values: map[string]string{
		"id": "42", "name": "web-1", "zone": "projects/123456789012/zones/europe-west1-b", "preempted": "FALSE",
	}}
	server := httptest.NewServer(g)
	t.Cleanup(server.Close)
	t.Setenv("GCE_METADATA_HOST", strings.TrimPrefix(server.URL, "http://"))
	return g
}

// Set changes a value. An empty one is removed.
func (g *GCP) Set(path, value string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.values[path] = value
	g.version++
	close(g.changed)
	g.changed = make(chan struct{})
}

func (g *GCP) get(path string) (value, version string, changed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.values[path], strconv.Itoa(g.version), g.changed
}

func (g *GCP) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, ok := strings.CutPrefix(r.URL.Path, "/computeMetadata/v1/instance/")
	if !ok || r.Header.Get("Metadata-Flavor") != "Google" {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	query := r.URL.Query()
	if path == "service-accounts/default/identity" && query.Get("format") == "full" {
		fmt.Fprint(w, g.Sign(query.Get("audience"), time.Now(), time.Hour, map[string]any{"google": map[string]any{
			"compute_engine": map[string]any{"project_id": "shop", "instance_name": "web-1", "instance_id": "42"},
		}}))
		return
	}
	value, version, changed := g.get(path)
	if query.Get("wait_for_change") == "true" && query.Get("last_etag") == version {
		limit, _ := time.ParseDuration(query.Get("timeout_sec") + "s")
		select {
		case <-changed:
		case <-time.After(limit):
		case <-r.Context().Done():
		}
		value, version, _ = g.get(path)
	}
	w.Header().Set("Etag", version)
	if value == "" {
		w.WriteHeader(http.StatusNotFound)
	}
	fmt.Fprint(w, value)
}
