package route

import (
	"testing"
)

func TestBusySideKeepsTheLargerShare(t *testing.T) {
	for _, tt := range []struct {
		first, second Readiness
		share, want   int
	}{
		{Busy, Passed, 100, 100},
		{Busy, Passed, 90, 90},
		{Passed, Busy, 0, 0},
		{Passed, Busy, 90, 100},
		{Busy, Passed, 50, 0},
		{Busy, Busy, 90, 90},
		{Busy, FailsOpen, 90, 100},
		{FailsOpen, Busy, 100, 100},
		{Terminating, Busy, 100, 100},
		{FailsOpen, Passed, 100, 0},
	} {
		readiness := map[string]Readiness{"a": tt.first, "b": tt.second}
		got := Target{First: "a", Second: "b", Share: tt.share}.Favor(func(service string) Readiness { return readiness[service] })
		if got.Share != tt.want {
			t.Errorf("%+v: the share is %d", tt, got.Share)
		}
	}
}

// Released commands take an unknown readiness for an outage.
func TestBusyInReports(t *testing.T) {
	r := Report{Name: "lb", Services: []string{"web"}}
	r.SetReadiness(map[string]Readiness{"web": Busy})
	got, err := ParseReport(r.Text())
	if err != nil || got.ReadinessOf("web") != Busy || got.Readiness["web"] != FailsOpen {
		t.Errorf("%s: %v", r.Text(), err)
	}
}
