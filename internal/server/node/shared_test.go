package node

import (
	"errors"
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
