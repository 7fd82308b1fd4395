package enroll

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pki"
)

func TestRetiredNodesComeLast(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	cert := filepath.Join(t.TempDir(), "cert.pem")
	joined := n.joins(request(n.token(pki.Host, false, "web"), "h1", "web"))
	if err := os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: joined.Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	urls := func(names string) []string { return strings.Fields(strings.ReplaceAll(" "+names, " ", " https://")) }
	for _, step := range [][2]string{{"a b", "a proxy b"}, {"b c", "proxy b c a"}, {"c", "proxy c a"}, {"a c", "a proxy c"}} {
		if err := SaveEndpoints(cert, urls(step[0])); err != nil {
			t.Fatal(err)
		}
		if got := strings.ReplaceAll(strings.Join(Endpoints(cert, urls("a proxy")), " "), "https://", ""); got != step[1] {
			t.Errorf("with the nodes %s, the endpoints are %s, want %s", step[0], got, step[1])
		}
	}
}

func TestCheckInPassesANodeThatHangs(t *testing.T) {
	t.Parallel()
	hung := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	defer hung.Close()
	good := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"nodes":[{}]}`)) }))
	defer good.Close()
	began := time.Now()
	_, err := post(t.Context(), good.Client().Transport.(*http.Transport).TLSClientConfig, []string{"https://" + hung.Addr().String(), good.URL}, CheckInPath, nil)
	if took := time.Since(began); err != nil || took >= requestTimeout {
		t.Errorf("error %v after %v", err, took)
	}
}
