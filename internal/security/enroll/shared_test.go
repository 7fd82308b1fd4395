package enroll

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pki"
)

func TestDeclaredAddresses(t *testing.T) {
	t.Parallel()
	for want, shared := range map[string][]string{"[]": nil, "[10.0.0.7]": {"https://shared:4001"}} {
		n := newTestNode(t, newCA())
		n.opts.SharedURLs = shared
		n.opts.PeerTLS = func() (*tls.Config, error) { return new(tls.Config), nil }
		req := request(n.token(pki.Host, false, "web"), "a", "web")
		req.Declared = []string{"127.0.0.1", "10.0.0.7", "name"}
		req.ForwardedFor = netip.MustParseAddr("10.0.0.9") // Only a node may say that.
		answer := must(n.serveJoin(httptest.NewRequest(http.MethodPost, "https://shared:4001"+JoinPath, nil), req, someAddress))
		cert := must(pki.ParseCerts([]byte(answer.Certificate)))[0]
		renewal := must(n.checkIn(cert, someAddress, time.Now().Add(DefaultLifetime/2)))
		renewed := must(pki.ParseCerts([]byte(renewal.Certificate)))[0]
		if got := fmt.Sprint(identity(renewed).Declared); got != want {
			t.Errorf("with the shared URLs %v, the renewed certificate has %s, want %s", shared, got, want)
		}
	}
}

func TestJoinWithoutCA(t *testing.T) {
	t.Parallel()
	handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the token was sent") })
	open := httptest.NewServer(handler)
	defer open.Close()
	ownTLS := httptest.NewTLSServer(handler)
	defer ownTLS.Close()
	r := Request{Token: newTestNode(t, newCA()).token(pki.Balancer, false), Name: "a", Key: must(pki.NewKey())}
	for _, c := range []struct {
		server *httptest.Server
		kind   error
		text   string
	}{{open, ErrUnreachable, "is open"}, {ownTLS, ErrWrongCA, "no cluster CA"}} {
		_, err := r.Try(t.Context(), []string{"https://" + c.server.Listener.Addr().String()})
		if !errors.Is(err, c.kind) || IsTemporary(err) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("error %v, want a final one with %q", err, c.text)
		}
	}
	if !IsTemporary(unreachable([]error{http.ErrSchemeMismatch, errors.New("connection refused")})) {
		t.Error("one open node ends the wait for another that is down")
	}
}

func TestMachinesLearnNewSharedURL(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	n.opts.SharedURLs = []string{"https://new:4001", "https://previous:4001"}
	for used, want := range map[string]string{
		"https://previous:4001": "[https://previous:4001 https://new:4001]",
		"https://new:4001":      "[https://new:4001]",
	} {
		var answer Answer
		n.describeCluster(&answer, httptest.NewRequest(http.MethodPost, used+CheckInPath, nil))
		if got := fmt.Sprint(answer.Endpoints()); got != want {
			t.Errorf("at %s: %s, want %s", used, got, want)
		}
	}
}
