package lbsync_test

import (
	"encoding/json"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/reports"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

func (r *rig) report(t *testing.T, service string) (reports.Report, bool) {
	t.Helper()
	for key, value := range r.registry.Reports() {
		if path.Dir(key) != "/_lbsync/"+service {
			continue
		}
		var report reports.Report
		if err := json.Unmarshal([]byte(value), &report); err != nil {
			t.Fatal(err)
		}
		return report, true
	}
	return reports.Report{}, false
}

func TestReports(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "a", "b")
		r.registry.Set("/a", "fe1", "10.0.1.1")
		r.registry.Set("/a", "fe2", `{"addr":"10.0.1.2","state":"drain"}`)
		r.start(t)
		want := []reports.Host{
			{Key: "fe1", Addr: netip.MustParseAddrPort("10.0.1.1:80"), State: "up", Hash: reports.ValueHash("10.0.1.1")},
			{Key: "fe2", Addr: netip.MustParseAddrPort("10.0.1.2:80"), State: "drain", Hash: reports.ValueHash(`{"addr":"10.0.1.2","state":"drain"}`)},
		}
		lbtest.Eventually(t, waitLimit, "the pool is reported", func() bool {
			report, ok := r.report(t, "a")
			return ok && report.InSync && cmp.Equal(report.Hosts, want, cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b }))
		})
		report, _ := r.report(t, "a")
		if report.Version != 1 || report.Service != "a" || report.Prefix != "/a" || report.Config != r.path || len(report.Generation) != 16 {
			t.Errorf("got %+v", report)
		}
		if age := time.Since(report.At); age < 0 || age > time.Minute {
			t.Errorf("it is %v old", age)
		}
		lbtest.Eventually(t, waitLimit, "the settings are reported", func() bool { return r.settingsReport().Member == report.Member })
		same := r.registry.Reports()
		puts := r.registry.Puts()
		lbtest.Eventually(t, 10*time.Second, "the reports are renewed", func() bool { return r.registry.Puts() >= puts+3 })
		if again := r.registry.Reports(); !maps.Equal(again, same) {
			t.Errorf("a renewal says something else: %v, then %v", same, again)
		}
		if b, ok := r.report(t, "b"); !ok || len(b.Hosts) != 0 {
			t.Errorf("the empty service: %+v", b)
		}

		// Another value for the same server is a change, too: somebody may wait for it.
		const sameServer = `{"addr":"10.0.1.1"}`
		r.registry.Set("/a", "fe1", sameServer)
		lbtest.Eventually(t, waitLimit, "the new value is reported", func() bool {
			report, _ := r.report(t, "a")
			return slices.ContainsFunc(report.Hosts, func(h reports.Host) bool { return h.Hash == reports.ValueHash(sameServer) })
		})

		// While old workers may have sessions a removed host is leaving, a drained one has sessions.
		r.setOldWorkers(2)
		r.registry.Set("/a", "fe3", "10.0.1.3")
		r.registry.Delete("/a", "fe1")
		lbtest.Eventually(t, waitLimit, "fe1 is leaving", func() bool {
			report, _ := r.report(t, "a")
			return len(report.Hosts) == 3 && slices.ContainsFunc(report.Hosts, func(h reports.Host) bool {
				return h.Key == "fe1" && h.State == reports.Leaving && h.Sessions > 0
			}) && slices.ContainsFunc(report.Hosts, func(h reports.Host) bool { return h.Key == "fe2" && h.Sessions > 0 })
		})
		r.setOldWorkers(0)
		lbtest.Eventually(t, waitLimit, "fe1 is gone", func() bool {
			report, _ := r.report(t, "a")
			return len(report.Hosts) == 2 && !slices.ContainsFunc(report.Hosts, func(h reports.Host) bool { return h.Key == "fe1" || h.Sessions > 0 })
		})
	})
}

// A balancer that ignores its checks is seen in the status, in the metrics and in the registry.
func TestIgnoredChecksAreTold(t *testing.T) {
	t.Parallel()
	const why = "2 of 3 fail HAProxy's checks"
	r := newRig(t, "a", "b")
	r.ignored = map[string]string{"a": why}
	r.registry.Set("/a", "fe1", "10.0.1.1")
	r.start(t)
	for service, want := range map[string]string{"a": why, "b": ""} {
		lbtest.Eventually(t, waitLimit, "the pool is reported", func() bool {
			report, ok := r.report(t, service)
			return ok && report.IgnoredChecks == want
		})
	}
	status, stats := r.syncer.Status().Services, r.syncer.Stats().Services
	if status[0].Preserving != why || status[1].Preserving != "" || !stats[0].Preserving || stats[1].Preserving {
		t.Errorf("got %+v and %+v", status, stats)
	}
}

// When the registry is back, all is reported again: it may have been started with an earlier state.
func TestReportsWhenTheRegistryIsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "a")
		r.registry.Set("/a", "fe1", "10.0.1.1")
		r.start(t)
		lbtest.Eventually(t, waitLimit, "the pool is reported", func() bool { _, ok := r.report(t, "a"); return ok })
		r.registry.Fail("/a", errBroken)
		lbtest.Eventually(t, waitLimit, "the registry is away", func() bool { return !r.syncer.Stats().Registry.Reachable })
		puts := r.registry.Puts()
		r.registry.Fail("/a", nil)
		lbtest.Eventually(t, reports.TTL/5, "the pool is reported again", func() bool { return r.registry.Puts() > puts })
	})
}

func TestReportOfTooManyHosts(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	r := newRig(t, "a")
	r.timing.Relist, r.timing.Drift = time.Hour, time.Hour
	dir := strings.Repeat("long/", 20)
	for i := range 9000 {
		addr := netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}).String()
		r.registry.Set("/a", dir+addr, addr)
	}
	r.start(t)
	lbtest.Eventually(t, waitLimit, "the report says why it has no hosts", func() bool {
		report, ok := r.report(t, "a")
		return ok && report.Version == 2 && !report.Complete && len(report.Hosts) == 0 && report.IncompleteReason == "too many hosts for a report (9000)"
	})
}
