package problems

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

// withOutages returns an exporter whose load balancer follows many services without hosts. The first is secret.
func withOutages(t *testing.T, services int, notReady error) *Exporter {
	t.Helper()
	store := registry.New(registry.Options{})
	for i := range services {
		r := reports.Report{Version: 1, Name: "lb1", Prefix: fmt.Sprint("/s", i), Complete: true, InSync: true}
		if _, err := store.Put(registry.Key(reports.Dir(dirs.Reports, r.Prefix)+"/lb1"), registry.PutOptions{Value: r.Text()}); err != nil {
			t.Fatal(err)
		}
	}
	return New(Options{
		Store: store, Secret: []registry.Key{"/s0"}, Ready: func() error { return notReady },
		Elsewhere: func() []string { return nil }, Cluster: func() status.Cluster { return status.Cluster{} },
	})
}

// scrape returns the number of series of problems, their sum, and the services that they name.
func scrape(t *testing.T, c prometheus.Collector) (series, sum int, named map[string]bool) {
	t.Helper()
	gatherer := prometheus.NewPedanticRegistry()
	gatherer.MustRegister(c)
	families, err := gatherer.Gather()
	if err != nil {
		t.Fatal(err)
	}
	named = map[string]bool{}
	for _, family := range families {
		if family.GetName() != "rollcall_problems" {
			continue
		}
		for _, m := range family.GetMetric() {
			series++
			sum += int(m.GetGauge().GetValue())
			named[m.GetLabel()[1].GetValue()] = true // The labels are sorted by name.
		}
	}
	delete(named, "")
	return series, sum, named
}

// Each problem is counted, in a bounded number of series. Only readers see names, and nobody sees a secret one.
func TestLabels(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := withOutages(t, 300, nil)
		for _, withNames := range []bool{true, false} {
			series, sum, named := scrape(t, e.Collector(withNames))
			if series > 50 || sum != 300 || named["/s0"] || (len(named) > 0) != withNames {
				t.Errorf("with names %v: %d series, %d problems, services %v", withNames, series, sum, named)
			}
		}
	})
}

func TestNoVerdictBeforeSync(t *testing.T) {
	t.Parallel()
	if series, _, _ := scrape(t, withOutages(t, 1, errors.New("starting")).Collector(true)); series > 0 {
		t.Errorf("%d series", series)
	}
}

// In a large store, keys that no load balancer follows are not judged, and the others still are.
func TestLargeStore(t *testing.T) {
	t.Parallel()
	e := withOutages(t, 2, nil)
	put := func(key string) {
		if _, err := e.opts.Store.Put(registry.Key(key), registry.PutOptions{Value: `{"addr":"10.0.0.1","state":"down"}`}); err != nil {
			t.Fatal(err)
		}
	}
	put("/s1/h")
	for i := range maxKeys {
		put(fmt.Sprint("/other/h", i))
	}
	got := e.count().problems
	if got[series{status.Degraded, status.OfHost, "/s1"}] != 1 || got[series{status.Degraded, status.OfHost, "/other"}] != 0 {
		t.Error(got)
	}
}
