package lbtest

import (
	"strings"
	"testing"

	"rollcall/internal/model/reports"
)

// HostReport returns a host of a balancer's report from the text KEY ADDRESS STATE SESSIONS VALUE. The report has the hash of the
// value, or "-" if that is the value.
func HostReport(t *testing.T, text string) reports.Host {
	t.Helper()
	at := strings.LastIndex(text, " ") + 1
	hash := text[at:]
	if hash != "-" {
		hash = reports.ValueHash(hash)
	}
	var h reports.Host
	if err := h.UnmarshalText([]byte(text[:at] + hash)); err != nil {
		t.Fatal(err)
	}
	return h
}
