package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/registry"
)

func (e *Exporter) put(t *testing.T, key, value string) {
	t.Helper()
	_, err := e.opts.Store.Put(registry.Key(key), registry.PutOptions{Value: value})
	if err != nil {
		t.Fatal(err)
	}
}

// values returns all series. Each key is a name, followed by the values of the labels.
func values(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	gatherer := prometheus.NewPedanticRegistry()
	gatherer.MustRegister(c)
	families, err := gatherer.Gather()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			words := []string{family.GetName()}
			for _, label := range m.GetLabel() {
				words = append(words, label.GetValue())
			}
			all[strings.Join(words, " ")] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return all
}

func TestCensusOfLargeClusterIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := withOutages(t, 0, nil)
		for i := range 5000 {
			e.put(t, fmt.Sprintf("/services/s%d/h%d", i%1000, i), fmt.Sprintf("10.0.%d.%d:80", i/250, 1+i%250))
		}
		for i := range 9999 {
			e.put(t, route.Name(fmt.Sprintf("r%d.test", i)).Key(), fmt.Sprint("s", i%1000))
		}
		e.put(t, route.Name("z.test").Key(), "s1=90 s2=10")

		got := values(t, e.Collector(true))
		for series, want := range map[string]float64{
			"rollcall_hosts up": 5000, "rollcall_healthy_hosts": 0, "rollcall_routes no_balancer": 10000, "rollcall_split_routes": 1,
			"rollcall_route_share z.test s2": 0.1,
		} {
			if got[series] != want {
				t.Errorf("%s is %v, want %v", series, got[series], want)
			}
		}
		if len(got) > 125 {
			t.Errorf("%d series", len(got))
		}
	})
}

func TestRoutesRevealNoSecret(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		secret    registry.Key
		withNames bool
		want      string
	}{
		{"/other", true, "a.test web, b.test vault, b.test web, c.test alias"},
		{"/other", false, ""},
		{"/services/vault", true, "a.test web, c.test alias"},
		{"/hidden", true, "a.test web, b.test vault, b.test web"},
		{dirs.Routes, true, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := withOutages(t, 0, nil)
			e.opts.Secret = []registry.Key{c.secret}
			r := reports.Report{Version: 1, Name: "lb1", Service: "alias", Prefix: "/hidden/db", Complete: true, InSync: true}
			e.put(t, reports.Dir(dirs.Reports, r.Prefix)+"/lb1", r.Text())
			e.put(t, route.Name("a.test").Key(), "web")
			e.put(t, route.Name("b.test").Key(), "web=90 vault=10")
			e.put(t, route.Name("c.test").Key(), "alias")

			var named []string
			for _, series := range slices.Sorted(maps.Keys(values(t, e.Collector(c.withNames)))) {
				if labels, isShare := strings.CutPrefix(series, "rollcall_route_share "); isShare {
					named = append(named, labels)
				}
			}
			if got := strings.Join(named, ", "); got != c.want {
				t.Errorf("secret %s, with names %v: %q, want %q", c.secret, c.withNames, got, c.want)
			}
		})
	}
}

func TestRouteChanges(t *testing.T) {
	t.Parallel()
	e := withOutages(t, 0, nil)
	wantTotal := func(when string, want int) {
		t.Helper()
		if got := e.count().census.routeChanges; got != want {
			t.Errorf("%s: %d changes, want %d", when, got, want)
		}
	}
	a := route.Name("a.test").Key()
	e.put(t, a, "web")
	wantTotal("at the start", 0)
	e.put(t, a, "web")
	wantTotal("after the same value", 0)
	e.put(t, a, "web=90 next=10")
	e.put(t, route.Name("b.test").Key(), "web")
	wantTotal("after a split and a new route", 2)
	_, err := e.opts.Store.Delete(registry.Key(a), registry.DeleteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	wantTotal("after a removal", 3)
}
