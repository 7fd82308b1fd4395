package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// A plainReader may read everything but /creds.
type plainReader struct{ httpapi.Caller }

func (plainReader) MayAdminister() error { return errors.New("no administrator") }

func (plainReader) MayRead(key registry.Key, recursive bool) error {
	if strings.HasPrefix(string(key), "/creds") || key == registry.Root && recursive {
		return errors.New("secret")
	}
	return nil
}

func TestRelayLendsNoRights(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]string{
		"GET /readyz":                  "/readyz?verbose=true&access=true",
		"GET /v1/why/web/a":            "/v1/why/web/a",
		"GET /v2/keys/web/a?wait=1":    "/v2/keys/web/a%3Fwait=1?lease=true",
		"GET /v2/keys/":                "",
		"GET /v2/keys//creds/db":       "",
		"GET /v2/keys/web/../creds/db": "",
		"GET /v1/why/creds/db":         "",
		"GET /v1/backup":               "",
		"PUT /v2/keys/web/a":           "",
		"DELETE /v2/members/1":         "",
	} {
		method, path, _ := strings.Cut(request, " ")
		got := ""
		if inquiry, err := permittedInquiry(plainReader{}, method, path); err == nil {
			got = inquiry.RequestURI()
		}
		if got != want {
			t.Errorf("%s is relayed as %q, want %q", request, got, want)
		}
	}
}

func TestIsTunneled(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		dialed, local string
		want          bool
	}{
		{"vm1.example:4001", "10.0.0.1:4001", false},
		{"192.168.0.1:4001", "192.168.0.1:4001", false}, // a second network
		{"localhost:14001", "10.0.0.1:4001", true},
		{"127.0.0.1:4001", "127.0.0.1:4001", true},
		{"[::1]:4001", "[::1]:4001", true},
		{"bastion.example:4001", "10.0.0.1:4001", true},
	} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.local)))
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, "https://"+c.dialed+"/v2/members", http.NoBody)
		if got := isTunneled(r, []string{"https://vm1.example:4001/"}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
