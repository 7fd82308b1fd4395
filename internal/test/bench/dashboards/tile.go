package dashboards

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
)

// Tiles returns what the stat panels of a directory's dashboards show now, with the time range of the last hour.
// A key is such as "Fleet/Nodes", and its text such as "down 1 (red), ready 2 (green)". Numbers have no unit.
func Tiles(ctx context.Context, prometheus v1.API, dir string) (map[string]string, error) {
	boards, err := readDashboards(dir)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	hour := v1.Range{Start: now.Add(-time.Hour), End: now, Step: scrapeInterval}
	tiles := map[string]string{}
	for _, d := range boards {
		if err := d.open(ctx, prometheus); err != nil {
			return nil, fmt.Errorf("%s: %w", d.Title, err)
		}
		for _, p := range d.tiles() {
			name := strings.TrimPrefix(d.Title, "Rollcall / ") + "/" + p.Title
			tiles[name], err = d.show(ctx, prometheus, p, hour)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return tiles, nil
}

func (d *dashboard) tiles() []*panel {
	return slices.DeleteFunc(d.panels(), func(p *panel) bool { return p.Type != "stat" })
}

func (d *dashboard) show(ctx context.Context, prometheus v1.API, p *panel, past v1.Range) (string, error) {
	var lines []string
	for _, t := range p.Targets {
		all, err := d.answer(ctx, prometheus, t, past)
		if err != nil {
			return "", err
		}
		for _, series := range all {
			value, err := p.reduce(series.Values)
			if err != nil {
				return "", err
			}
			lines = append(lines, p.line(Legend(t.LegendFormat, series.Metric), value))
		}
	}
	if lines == nil {
		return p.FieldConfig.Defaults.display(math.NaN()).String(), nil
	}
	slices.Sort(lines)
	return strings.Join(lines, ", "), nil
}

// reduce returns the one value of a series that a tile shows. Prometheus returns no empty series, and no nulls.
func (p *panel) reduce(samples []model.SamplePair) (float64, error) {
	reducer := strings.Join(p.Options.ReduceOptions.Calcs, ",")
	if reducer != "last" && reducer != "lastNotNull" {
		return 0, fmt.Errorf("the reducer %q is not understood", reducer)
	}
	return float64(samples[len(samples)-1].Value), nil
}

// line returns what a tile shows of one series.
func (p *panel) line(name string, value float64) string {
	config := p.FieldConfig.Defaults
	for _, o := range p.FieldConfig.Overrides {
		config.fixedColor = cmp.Or(o.colorOf(name), config.fixedColor)
	}
	shown := config.display(value).String()
	if p.Options.TextMode == "value_and_name" {
		return name + " " + shown
	}
	return shown
}

var legendLabel = regexp.MustCompile(`\{\{\w+\}\}`)

// Legend returns the name that Grafana gives to a series.
func Legend(format string, labels model.Metric) string {
	name := legendLabel.ReplaceAllStringFunc(format, func(label string) string {
		return string(labels[model.LabelName(strings.Trim(label, "{}"))])
	})
	return strings.Join(strings.Fields(name), " ")
}

// An override gives a fixed color to the series whose names match a regular expression.
type override struct {
	Matcher    struct{ ID, Options string }
	Properties []struct{ Value struct{ FixedColor string } }
}

// colorOf is empty for a series that the override leaves alone.
func (o override) colorOf(name string) string {
	if o.Matcher.ID != "byRegexp" || !regexp.MustCompile(strings.Trim(o.Matcher.Options, "/")).MatchString(name) {
		return ""
	}
	return o.Properties[0].Value.FixedColor
}

// A fieldConfig says how Grafana turns a value into a text and a color.
type fieldConfig struct {
	NoValue    string
	Mappings   []mapping
	Thresholds struct {
		// Steps begin with the base, which has no value.
		Steps []struct {
			Color string
			Value float64
		}
	}

	fixedColor string
}

type display struct{ Text, Color string }

func (d display) String() string { return d.Text + " (" + d.Color + ")" }

// display takes NaN for missing data. As in Grafana, that has the color of the base threshold unless a mapping gives it another.
func (c fieldConfig) display(value float64) display {
	shown := display{Text: strconv.FormatFloat(value, 'f', -1, 64)}
	if math.IsNaN(value) {
		shown.Text = cmp.Or(c.NoValue, "No data")
	}
	for i, step := range c.Thresholds.Steps {
		if i == 0 || value >= step.Value {
			shown.Color = cmp.Or(c.fixedColor, step.Color)
		}
	}
	for _, m := range c.Mappings {
		if result, matches := m.resultFor(value); matches {
			return display{Text: cmp.Or(result.Text, shown.Text), Color: cmp.Or(result.Color, shown.Color)}
		}
	}
	return shown
}
