package publish

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
)

// A change of one service writes one report, and the others are renewed together. One that the registry has lost is written again.
func TestReportsOfManyServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var generation, puts, renewals atomic.Int32
		changed := make(chan struct{})
		r := Reporter{
			Root: "/r", Changed: changed,
			Put: func(context.Context, string, string, time.Duration) error { puts.Add(1); return nil },
			Renew: func(_ context.Context, values map[string]string, _ time.Duration) ([]string, error) {
				renewals.Add(1)
				return slices.Sorted(maps.Keys(values))[:1], nil
			},
			Reports: func() (all []reports.Report) {
				for i := range 100 {
					all = append(all, reports.Report{Prefix: strconv.Itoa(i), Generation: strconv.Itoa(int(generation.Load()))})
				}
				all[7].Hosts = make([]reports.Host, generation.Load())
				return all
			},
		}
		go r.Run(t.Context())
		for _, want := range []int32{100, 1} {
			generation.Add(1)
			changed <- struct{}{}
			if time.Sleep(time.Second); puts.Swap(0) != want {
				t.Errorf("not %d reports", want)
			}
		}
		if time.Sleep(reports.TTL / 3); renewals.Load() != 2 || puts.Load() != 2 {
			t.Errorf("%d renewals, %d writes", renewals.Load(), puts.Load())
		}
	})
}

// A change is seen although the source of the reports overwrites their hosts.
func TestReportsMayBeOverwritten(t *testing.T) {
	puts, all := 0, []reports.Report{{Hosts: []reports.Host{{State: "up"}}}}
	r := Reporter{
		Put:     func(context.Context, string, string, time.Duration) error { puts++; return nil },
		Reports: func() []reports.Report { return all },
	}
	r.init()
	for _, state := range []string{"up", "up", "drain"} {
		all[0].Hosts[0].State = state
		r.report(t.Context(), changedOnly)
	}
	if puts != 2 {
		t.Errorf("%d reports, want 2", puts)
	}
}

// Readers take from a report's time how long its load balancer has been out of sync, also while hosts change.
func TestTimeStaysWhileOutOfSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var now, sent reports.Report
		r := Reporter{
			Put: func(_ context.Context, _, text string, _ time.Duration) (err error) {
				sent, err = reports.Parse(text)
				return err
			},
			Reports: func() []reports.Report { return []reports.Report{now} },
		}
		r.init()
		var ages []time.Duration
		for i, inSync := range []bool{true, true, false, false, false, true} {
			now = reports.Report{Version: 1, InSync: inSync, Rejected: map[string]pool.Reason{strconv.Itoa(i): pool.ReasonRefused}}
			r.report(t.Context(), changedOnly)
			ages = append(ages, time.Since(sent.At))
			time.Sleep(time.Second)
		}
		if want := []time.Duration{0, 0, 0, time.Second, 2 * time.Second, 0}; !slices.Equal(ages, want) {
			t.Errorf("ages %v, want %v", ages, want)
		}
	})
}
