package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/registry"
)

// BenchmarkTargets lists 5,000 agents for Prometheus.
func BenchmarkTargets(b *testing.B) {
	store := registry.New(registry.Options{})
	for i := range 5000 {
		key := enroll.Dir.Child("targets").Child("host").Child(fmt.Sprintf("i-%017x:%032x", i, i))
		if _, err := store.Put(key, registry.PutOptions{Value: fmt.Sprintf("10.0.%d.%d:4003", i/250, i%250), TTL: time.Hour}); err != nil {
			b.Fatal(err)
		}
	}
	machines := enroll.NewService(enroll.Options{Store: store})
	for b.Loop() {
		w := httptest.NewRecorder()
		serveTargets(w, httptest.NewRequest(http.MethodGet, discoveryPath+"?role=host", nil), machines)
		b.ReportMetric(float64(w.Body.Len()), "bytes")
	}
}
