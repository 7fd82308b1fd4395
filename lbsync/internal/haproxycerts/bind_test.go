package haproxycerts

import (
	"strings"
	"testing"

	"rollcall/lbsync/internal/haproxyconf"
)

func TestTLSBinds(t *testing.T) {
	for plain, want := range map[string]string{
		"bind :8080\nbind [::]:8080 v6only # comment":   "bind :443 bind [::]:443 v6only",
		"bind 10.0.0.1:80,10.0.0.2:80 accept-proxy":     "bind 10.0.0.1:443 accept-proxy bind 10.0.0.2:443 accept-proxy",
		"bind :81 accept-proxy\nbind *:80\nbind :82":    "bind *:443",
		"bind ipv6@:80 name a id 3 proto h2 v4v6":       "bind ipv6@:443 v4v6",
		"bind :80 interface a\nbind :80 interface b":    "bind :443 interface a bind :443 interface b",
		"bind /a.sock\nbind fd@3\nbind :8443 ssl crt a": "",
		".if 0\nbind :80\n.endif":                       "",
	} {
		var got strings.Builder
		for _, b := range plainBinds(haproxyconf.Parse(&haproxyconf.File{Text: "frontend f\n" + plain}).Sections[0]) {
			got.WriteString(strings.TrimSuffix(b.tlsLine("/d"), tlsOptions("/d")))
		}
		if strings.TrimSpace(got.String()) != want {
			t.Errorf("%q: got %q, want %q", plain, got.String(), want)
		}
	}
}
