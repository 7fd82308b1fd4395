// Package dashboards checks that each panel of the chart's dashboards has data: it runs three nodes, an agent, lbsync and a
// HAProxy under some load, has a Prometheus scrape them, kills a node and starts it again, and then asks Prometheus what
// every panel asks, with the variables filled in as Grafana does. A panel without data is a failure.
//
// [Tiles] tells tests what Grafana would show in the stat panels.
package dashboards

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"time"

	"rollcall/internal/test/bench/measure"
)

type bench struct {
	*measure.Bench
	haproxy    string // path or name
	prometheus string // path or name
	dashboards string // directory
	lasts      time.Duration
}

// Suite has one row, which looks at all dashboards.
func Suite(run *measure.Bench) measure.Suite {
	b := &bench{Bench: run}
	return measure.Suite{
		Flags: b.flags, Check: b.check, Programs: []*string{&b.haproxy, &b.prometheus},
		Head: []string{"dashboard", "panels", "series"},
		Rows: []measure.Row{{Name: "dashboards", Run: b.run}},
	}
}

func (b *bench) flags(fs *flag.FlagSet) {
	b.Others = 100
	fs.StringVar(&b.haproxy, "haproxy", "haproxy", "`path` of HAProxy")
	fs.StringVar(&b.prometheus, "prometheus", "prometheus", "`path` of Prometheus")
	fs.StringVar(&b.dashboards, "dashboards", "charts/rollcall/dashboards", "`directory` of the dashboards")
	fs.DurationVar(&b.lasts, "for", 3*time.Minute, "how long it all runs")
}

func (b *bench) check() error {
	if b.lasts < time.Minute {
		return fmt.Errorf("-for %v: a minute at least", b.lasts)
	}
	return nil
}

func (b *bench) run(ctx context.Context, report *measure.Report) error {
	boards, err := readDashboards(b.dashboards)
	if err != nil {
		return err
	}
	r := &rig{bench: b}
	defer r.stop()
	if err := r.start(ctx); err != nil {
		return err
	}
	past, err := r.play(ctx, b.lasts)
	if err != nil {
		return err
	}
	for _, d := range boards {
		if err := d.ask(ctx, r.prometheus, past); err != nil {
			return fmt.Errorf("%s: %w", d.Title, err)
		}
	}
	return count(report, boards)
}

// count lists what the panels have, and fails if one has nothing.
func count(report *measure.Report, boards []*dashboard) error {
	var empty []error
	for _, d := range boards {
		panels, series := 0, 0
		for _, p := range d.panels() {
			panels, series = panels+1, series+p.series
			if p.series == 0 {
				empty = append(empty, fmt.Errorf("%s: %q has no data", d.Title, p.Title))
			}
		}
		report.Figures.Add(d.Title, strconv.Itoa(panels), strconv.Itoa(series))
	}
	return errors.Join(empty...)
}
