package haproxycerts

import (
	"strings"
	"testing"
)

func TestRefusalQuotesNoPayload(t *testing.T) {
	got := refusalOf("set ssl cert a.pem <<\nSECRET\n", "+ + Unknown command: 'SECRET', but maybe\n'SECRET'").Error()
	if strings.Contains(got, "SECRET") || !strings.Contains(got, "a.pem") {
		t.Error(got)
	}
}
