// Package balancers measures from outside how fast and how smoothly lbsync changes a running HAProxy and a running nginx.
//
// All of them are processes of their own on one machine, over the loopback: a registry node, lbsync, HAProxy, nginx. The
// benchmark itself is the hosts, which register, serve and disappear, and the clients, who count every answer that is
// not the right one. A host that has been out of the registry for two seconds gives its address to somebody else, who
// answers with an error: a balancer that still sends requests there is found out.
//
// Beside lbsync, in the same run with the same changes, a second HAProxy and a second nginx are kept as confd does it: the
// registry is polled, a whole file is written, checked and reloaded.
//
// To add a row, write a function like those in deaths.go, and name it in the list of rows below.
package balancers

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"time"

	"rollcall/internal/test/bench/measure"
)

// The slack of figures in the comparison with the release; see measure.Figure.
const (
	delaySlack   = 10  // ms; a change is seen only by the next poll or request
	percentSlack = 0.5 // of a core, or of all requests
)

// bench is one run of the suite.
type bench struct {
	*measure.Bench
	haproxy  string // path or name of HAProxy
	nginx    string // path or name of nginx
	baseline string // path of another registry binary; empty for none
	short    bool   // a run of seconds, to see that everything works
	sizes
}

// sizes are how much is done.
type sizes struct {
	changes  int // in the row "changes", for each kind of client, and in the row "distant"
	joins    int // in the row "joins", after calm and in a stream each
	deaths   int // in the row "deaths"
	idle     int // seconds of heartbeats in the row "heartbeats"
	beating  int // hosts in the row "heartbeats"
	large    int // hosts in the row "large"
	steps    int // single changes in the rows "large", "costs" and "services"
	huge     int // hosts in the second part of the row "costs"
	services int // in the row "services"
	kinds    int // of clients in the row "changes"
	stay     int // for how many joins of the stream a host stays in

	warmUp time.Duration // how long clients ask before the first change, and after the last one
	calm   time.Duration // how long nothing changes before what is measured after calm
	rest   time.Duration // how long lbsync is watched without changes in the rows "costs" and "services"
}

// Suite is all rows about lbsync.
func Suite(run *measure.Bench) measure.Suite {
	b := &bench{Bench: run}
	// Calm is longer than the pause between two reloads of nginx, and than two polls of confd's way may take.
	b.kinds, b.stay, b.warmUp, b.calm, b.rest = len(kinds()), 6, 3*time.Second, 2500*time.Millisecond, 30*time.Second
	return measure.Suite{
		Flags: b.flags, Check: b.check, Programs: []*string{&b.haproxy, &b.nginx}, Facts: b.facts,
		Head:            []string{"work", "of", "figure", "target", "found", "verdict"},
		ComparesRelease: true,
		Rows: []measure.Row{
			{Name: "changes", Run: b.runChanges},
			{Name: "distant", Run: b.runDistant},
			{Name: "joins", Run: b.runJoins},
			{Name: "deaths", Run: b.runDeaths},
			{Name: "heartbeats", Run: b.runHeartbeats},
			{Name: "large", Run: b.runLarge},
			{Name: "costs", Run: b.runCosts},
			{Name: "services", Run: b.runServices},
		},
	}
}

func (b *bench) flags(fs *flag.FlagSet) {
	b.Others = 15
	fs.StringVar(&b.haproxy, "haproxy", "haproxy", "`path` of HAProxy")
	fs.StringVar(&b.nginx, "nginx", "nginx", "`path` of nginx")
	fs.StringVar(&b.baseline, "baseline", "", "`path` of another registry binary, whose lbsync the row services measures too")
	fs.BoolVar(&b.short, "short", false, "do a little of everything, to see that it works")
	fs.IntVar(&b.changes, "changes", 200, "changes under load, for each kind of client")
	fs.IntVar(&b.joins, "joins", 100, "hosts that join after calm, and as many in a stream of changes")
	fs.IntVar(&b.deaths, "deaths", 12, "hosts that die, of a hundred")
	fs.IntVar(&b.idle, "idle", 60, "seconds of heartbeats without a change")
	fs.IntVar(&b.beating, "beating", 500, "hosts that heartbeat without a change")
	fs.IntVar(&b.large, "large", 4000, "hosts in a large pool")
	fs.IntVar(&b.huge, "huge", 50000, "hosts in a huge pool")
	fs.IntVar(&b.services, "services", 1000, "services below one prefix, with five hosts each")
	fs.IntVar(&b.steps, "steps", 20, "single changes in the rows large, costs and services")
}

func (b *bench) check() error {
	if b.short {
		b.Others = 100
		b.sizes = sizes{
			changes: min(b.changes, 5), joins: 1, deaths: 1, idle: 1, beating: 50, large: min(b.large, 200), huge: min(b.huge, 400), steps: 1,
			services: 20, kinds: 1, stay: b.stay,
			warmUp: 300 * time.Millisecond, calm: 1100 * time.Millisecond, rest: time.Second,
		}
	}
	switch {
	case min(b.changes, b.joins, b.deaths, b.idle, b.beating, b.large, b.huge, b.steps, b.services) < 1:
		return errors.New("all sizes must be at least 1")
	case b.deaths >= deathHosts:
		return fmt.Errorf("-deaths must be below %d", deathHosts)
	case b.large+2*b.steps > maxLarge:
		return fmt.Errorf("-large and twice -steps together must be at most %d, the limit of HAProxy's round robin", maxLarge)
	}
	return nil
}

func (b *bench) facts(ctx context.Context) []string {
	return []string{
		fmt.Sprintf("software: %s, %s, %s, %s", runtime.Version(), measure.FirstLine(ctx, b.Registry, "version"),
			measure.FirstLine(ctx, b.haproxy, "-v"), measure.FirstLine(ctx, b.nginx, "-v")),
		fmt.Sprintf("%d requests/s to each balancer; a host answers after %s", requestRate, answerTime),
	}
}

// requireNone reports a figure that must be zero, and fails the run if it is not.
func requireNone(report *measure.Report, work, of, what string, found float64) {
	verdict := "passed"
	if found != 0 {
		verdict = "FAILED"
		report.Fail(fmt.Errorf("%s: %s: %s: got %g, want 0", work, of, what, found))
	}
	report.Figures.Add(work, of, what, "must be 0", measure.Number(found), verdict)
}

// trackDelay has the median of some delays compared with the release's.
func trackDelay(report *measure.Report, of, what string, delays []time.Duration) {
	report.Track(of+": "+what+", p50 ms", measure.Percentile(delays, 50), delaySlack)
}

// addFigure reports one figure; of is the balancer, or whose it is.
func addFigure(report *measure.Report, work, of, what string, target measure.Target, found float64) {
	report.Figures.Add(work, of, what, target.String(), measure.Number(found), target.Verdict(found))
}
