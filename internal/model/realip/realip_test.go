package realip

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for value, want := range map[string]string{
		"":                                   "none",
		"none":                               "none",
		"proxy-protocol=10.0.0.7/24, ::1":    "proxy-protocol=10.0.0.0/24,::1/128",
		"CF-Connecting-IP=::ffff:192.0.2.1":  "CF-Connecting-IP=192.0.2.1/32",
		"X-Forwarded-For=2001:DB8::/32":      "X-Forwarded-For=2001:db8::/32",
		"X-A=::1,10.0.0.2,10.0.0.1,::1":      "X-A=10.0.0.1/32,10.0.0.2/32,::1/128",
		"proxy-protocol":                     "is invalid",
		"proxy-protocol=":                    "is invalid",
		"Proxy-Protocol=10.0.0.0/8":          "is invalid",
		"proxy-protocol-v2=10.0.0.0/8":       "is invalid",
		"proxy=10.0.0.0/8":                   "is invalid",
		"X-A\n bind :22=10.0.0.0/8":          "is invalid",
		"forwarded=10.0.0.0/8":               "use X-Forwarded-For",
		"X-A=10.0.0.0/8,":                    "neither an IP address",
		"X-A=fe80::1%eth0":                   "neither an IP address",
		"X-A=::ffff:10.0.0.0/104":            "neither an IP address",
		"X-A=" + strings.Repeat("::1,", 3e3): "fewer and wider",
	} {
		s, err := Parse(value)
		if err == nil && s.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.50q: got %v, %v; want %s", value, s, err, want)
		}
	}
}

func TestIsWide(t *testing.T) {
	for networks, want := range map[string]bool{"10.0.0.0/8,fc00::/7": false, "10.0.0.0/8,::/0": true, "0.0.0.0/1,128.0.0.0/1": true} {
		s, err := Parse("X-A=" + networks)
		if err != nil || s.IsWide() != want {
			t.Errorf("%s: got %v, %v", networks, s.IsWide(), err)
		}
	}
}
