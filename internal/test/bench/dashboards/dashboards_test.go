package dashboards

import (
	"encoding/json"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/common/model"

	"rollcall/internal/test/bench/measure"
)

func committed(t *testing.T) []*dashboard {
	t.Helper()
	boards, err := readDashboards("../../../../charts/rollcall/dashboards")
	if err != nil {
		t.Fatal(err)
	}
	return boards
}

func TestPanelsAreRead(t *testing.T) {
	panels := 0
	for _, d := range committed(t) {
		panels += len(d.panels())
	}
	if panels < 75 {
		t.Errorf("read only %d panels", panels)
	}
}

func TestSeriesWithoutFiniteValueIsNoData(t *testing.T) {
	nan, inf := model.SamplePair{Value: model.SampleValue(math.NaN())}, model.SamplePair{Value: model.SampleValue(math.Inf(1))}
	if n := countWithData(model.Matrix{{}, {Values: []model.SamplePair{nan, inf}}, {Values: []model.SamplePair{nan, {}}}}); n != 1 {
		t.Errorf("%d series with data, want 1", n)
	}
}

// Variables are asked for in an order in which each knows those that it needs, and queries need no others.
func TestVariables(t *testing.T) {
	for _, d := range committed(t) {
		d.values["__rate_interval"] = "8s"
		for _, v := range d.Templating.List {
			if v.Type == "datasource" {
				continue
			}
			selector, _, err := v.asks()
			if err == nil {
				_, err = d.expand(selector)
			}
			if err != nil {
				t.Errorf("%s: %v", d.Title, err)
			}
			d.values[v.Name] = ".*"
		}
		for _, p := range d.panels() {
			for _, target := range p.Targets {
				if expr, err := d.expand(target.Expr); err != nil || strings.Contains(expr, "$") {
					t.Errorf("%s: %s: %q, error %v", d.Title, p.Title, expr, err)
				}
			}
		}
	}
	if _, err := committed(t)[0].expand("$nothing"); err == nil {
		t.Error("an unknown variable is no error")
	}
	if _, _, err := (variable{Query: json.RawMessage(`{"query":"metrics(a)"}`)}).asks(); err == nil {
		t.Error("a query that is not understood is no error")
	}
}

func TestReportFailsForAnEmptyPanel(t *testing.T) {
	d := &dashboard{Title: "D", Panels: []panel{{Title: "full", series: 1}, {Type: "row", Title: "row"}}}
	if err := count(&measure.Report{}, []*dashboard{d}); err != nil {
		t.Error(err)
	}
	d.Panels = append(d.Panels, panel{Title: "empty"})
	if err := count(&measure.Report{}, []*dashboard{d}); err == nil || !strings.Contains(err.Error(), "empty") {
		t.Errorf("error %v for an empty panel", err)
	}
}
