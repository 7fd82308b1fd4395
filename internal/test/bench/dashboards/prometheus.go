package dashboards

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
)

const (
	// scrapeInterval is short, so that a run of minutes has enough to show.
	scrapeInterval = 2 * time.Second
	// rateInterval is what Grafana puts for $__rate_interval: four scrapes.
	rateInterval = 4 * scrapeInterval
)

// open fills in the variables, as Grafana does.
func (d *dashboard) open(ctx context.Context, prometheus v1.API) error {
	d.values["__rate_interval"] = rateInterval.String()
	for _, v := range d.Templating.List {
		if v.Type == "datasource" {
			continue
		}
		value, err := d.value(ctx, prometheus, v)
		if err != nil {
			return err
		}
		d.values[v.Name] = value
	}
	return nil
}

// ask has Prometheus answer all panels of a dashboard.
func (d *dashboard) ask(ctx context.Context, prometheus v1.API, past v1.Range) error {
	if err := d.open(ctx, prometheus); err != nil {
		return err
	}
	for _, p := range d.panels() {
		for _, t := range p.Targets {
			series, err := d.answer(ctx, prometheus, t, past)
			if err != nil {
				return fmt.Errorf("%s: %w", p.Title, err)
			}
			p.series += countWithData(series)
		}
	}
	return nil
}

// value is all for a variable that can be all, else the first of its values. One without values is an error, except for the
// namespace, which only Kubernetes has. Grafana offers "All" even then.
func (d *dashboard) value(ctx context.Context, prometheus v1.API, v variable) (string, error) {
	selector, label, err := v.asks()
	if err != nil {
		return "", err
	}
	if selector, err = d.expand(selector); err != nil {
		return "", err
	}
	values, _, _, err := prometheus.LabelValues(ctx, label, []string{selector}, time.Time{}, time.Time{})
	if err != nil {
		return "", err
	}
	isOptional := v.Name == "namespace" && v.AllValue != ""
	if len(values) == 0 && !isOptional {
		return "", fmt.Errorf("variable %s has no values: %s", v.Name, selector)
	}
	if v.AllValue != "" {
		return v.AllValue, nil
	}
	return string(values[0]), nil
}

func (d *dashboard) answer(ctx context.Context, prometheus v1.API, t target, past v1.Range) (model.Matrix, error) {
	expr, err := d.expand(t.Expr)
	if err != nil {
		return nil, err
	}
	if t.Instant {
		past.Start = past.End // A range of one step is evaluated as an instant query is.
	}
	value, _, _, err := prometheus.QueryRange(ctx, expr, past)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", expr, err)
	}
	series, ok := value.(model.Matrix)
	if !ok {
		return nil, fmt.Errorf("%s: the answer is a %s", expr, value.Type())
	}
	return series, nil
}

// countWithData counts the series that have a finite value. Grafana draws nothing for the others.
func countWithData(series model.Matrix) (n int) {
	finite := func(v model.SamplePair) bool {
		return !math.IsNaN(float64(v.Value)) && !math.IsInf(float64(v.Value), 0)
	}
	for _, s := range series {
		if slices.ContainsFunc(s.Values, finite) {
			n++
		}
	}
	return n
}
