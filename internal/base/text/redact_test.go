package text

import (
	"strings"
	"testing"
)

func TestRedact(t *testing.T) {
	secret := strings.Repeat("s2", 13)
	thumbprint := strings.Repeat("T_-", 14) + "t"
	for given, want := range map[string]string{
		`open "rc-admin-abcdefgh-` + secret + `": no`:            `open "rc-admin-abcdefgh-REDACTED": no`,
		"https://rc-host-abcdefgh-" + secret + "-pin-nodes:4001": "https://rc-host-abcdefgh-REDACTED:4001",
		"rc-host-abcdefgh-" + secret[:20] + "...":                "rc-host-abcdefgh-REDACTED...",
		"rc-https-" + thumbprint + "." + thumbprint + "\n":       "rc-https-" + thumbprint + ".REDACTED\n",
		"rc-host-frontend-production":                            "rc-host-frontend-production",
		"--token rc-host-...":                                    "--token rc-host-...",
	} {
		var got strings.Builder
		n, err := Redactor{&got}.Write([]byte(given))
		if got.String() != want || n != len(given) || err != nil {
			t.Errorf("%q: %q, %d, %v", given, got.String(), n, err)
		}
	}
}
