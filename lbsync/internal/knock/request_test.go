package knock

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
)

func TestRequest(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Host {
		case "hangs":
			<-r.Context().Done()
		case "fails":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			http.NotFound(w, r)
		}
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	dead := &httptest.Server{URL: "http://127.0.0.1:1"}
	for _, tt := range []struct {
		server *httptest.Server
		b      config.Balancing
		want   guard.Answer
	}{
		{dead, config.Balancing{}, guard.AnswerDead},
		{plain, config.Balancing{}, guard.AnswerGood},
		{plain, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "hangs"}}, guard.AnswerTimeout},
		{plain, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "fails"}, Mode: config.ModeTCP}, guard.AnswerGood},
		{secure, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "fails"}}, guard.AnswerError},
		{secure, config.Balancing{TLS: &config.ServerTLS{}}, guard.AnswerGood},
		{secure, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "fails"}, TLS: &config.ServerTLS{}}, guard.AnswerError},
	} {
		_, hostPort, _ := strings.Cut(tt.server.URL, "://")
		addr := netip.MustParseAddrPort(hostPort)
		if got := Request(t.Context(), NewDialer().DialContext, addr, tt.b); got != tt.want {
			t.Errorf("%s with %+v: %d, want %d", tt.server.URL, tt.b, got, tt.want)
		}
	}
}
