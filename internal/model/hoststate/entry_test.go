package hoststate

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/reports"
)

func TestFailedCheck(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`10.0.1.1:80`: "",
		`{"addr":"10.0.1.1","check":"connection refused"}`: "connection refused",
		`{"check":{"http":"/healthz"}}`:                    "",
		`{"tags":{"check":"a"},"Check":"b"}`:               "",
		`{"check":"a"`:                                     "",
		`{"check":"a\n\u001b[2J"}`:                         `a\n\x1b[2J`,
		`{"check":"x` + strings.Repeat("ü", 100) + `"}`:    "x" + strings.Repeat("ü", 59),
	} {
		if got := FailedCheck(value); got != want {
			t.Errorf("%s: %q, want %q", value, got, want)
		}
	}
}

// A load balancer may still have the previous address of a host, under the same key.
func TestSummaryHasPresentAddress(t *testing.T) {
	t.Parallel()
	report := reports.Report{Version: 2, Hosts: []reports.Host{
		{Key: "a", Addr: netip.MustParseAddrPort("10.0.0.4:80")}, {Key: "a", Addr: netip.MustParseAddrPort("10.0.0.9:80")},
	}}
	for value, want := range map[string]string{
		"10.0.0.4:80": "10.0.0.4:80", "10.0.0.5:80": "10.0.0.5:80", "10.0.0.4": "10.0.0.4:80", "a.example:80": "10.0.0.9:80",
	} {
		s := Service{Prefix: "/web", Entries: map[string]Entry{"a": {Value: value}}, Balancers: []Balancer{NewBalancer(report)}}
		if got := s.Summarize(time.Now())[0].Addr; got != want {
			t.Errorf("%s: %s, want %s", value, got, want)
		}
	}
}
