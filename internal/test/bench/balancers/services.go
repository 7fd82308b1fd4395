package balancers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest/ports"
)

const (
	// fewServices is the size with which that of -services is compared.
	fewServices = 10
	// streamRate is the number of changes per second in a stream.
	streamRate = 5
)

// serviceCosts are what one lbsync costs with some number of services.
type serviceCosts struct {
	idle           float64 // percent of a core
	single, stream usage   // per change, without what is used when idle
	streamLoad     float64 // percent of a core, with children and with what is used when idle
	delay          float64 // ms until HAProxy has a single new host, p50
	metrics        float64 // kB
}

// usage is what lbsync has used during some work.
type usage struct {
	own, children  float64 // ms of CPU
	checks, writes float64 // of the file, and to the node
	seconds        float64
}

// perChange subtracts what is used when idle, and divides the rest.
func (u usage) perChange(idle usage, changes int) usage {
	each := func(used, whenIdle float64) float64 {
		return (used - whenIdle*u.seconds/idle.seconds) / float64(changes)
	}
	return usage{own: each(u.own, idle.own), children: each(u.children, idle.children), checks: each(u.checks, idle.checks), writes: each(u.writes, idle.writes)}
}

// runServices is the row of what a change costs while lbsync follows few services, and many.
func (b *bench) runServices(ctx context.Context, report *measure.Report) error {
	programs := []string{b.Registry}
	if b.baseline != "" {
		programs = append(programs, b.baseline)
	}
	var few, many [2]serviceCosts // of each program
	for i, program := range programs {
		var err error
		if few[i], err = b.serviceCosts(ctx, fmt.Sprint("few-", i), program, fewServices, b.rest/3); err != nil {
			return err
		}
		if many[i], err = b.serviceCosts(ctx, fmt.Sprint("many-", i), program, b.services, b.rest); err != nil {
			return err
		}
	}
	work, of := fmt.Sprintf("one host more in one of %d services", b.services), "lbsync, HAProxy alone"
	addFigure(report, work, of, fmt.Sprintf("CPU/change, relative to %d services", fewServices), measure.AtMost(2), many[0].single.own/few[0].single.own)
	addFigure(report, work, of, "writes to the node/change", measure.AtMost(2), many[0].single.writes)
	addFigure(report, work, of, "until HAProxy has it, p50 ms", measure.AtMost(50), many[0].delay)
	addFigure(report, work, of, "% of a core when idle", measure.AtMost(1), many[0].idle)
	report.Track("CPU ms/change", many[0].single.own, 0)
	report.Track("until HAProxy has a host, p50 ms", many[0].delay, delaySlack)
	report.Track("% of a core when idle", many[0].idle, percentSlack)
	report.Track("% of a core in a stream, with children", many[0].streamLoad, percentSlack)
	if b.baseline != "" {
		addFigure(report, work, of, "CPU with children in a stream, relative to the baseline", measure.AtMost(0.25), many[0].streamLoad/many[1].streamLoad)
	}
	report.Details = append(report.Details, b.costsTable(fewServices, few), b.costsTable(b.services, many))
	return nil
}

// costsTable puts the costs of this lbsync beside those of the baseline.
func (b *bench) costsTable(services int, costs [2]serviceCosts) measure.Table {
	table := measure.Table{
		Title: fmt.Sprintf("%d services of five hosts; idle cost is subtracted from figures per change", services),
		Head:  []string{"figure", "lbsync", "baseline", "ratio"},
	}
	add := func(name string, ours, baseline float64) {
		if b.baseline == "" {
			baseline = math.NaN()
		}
		table.AddFigures(name, ours, baseline, ours/baseline)
	}
	addUsage := func(work string, ours, baseline usage) {
		add(work+": own CPU ms/change", ours.own, baseline.own)
		add(work+": children's CPU ms/change", ours.children, baseline.children)
		add(work+": checks/change", ours.checks, baseline.checks)
	}
	ours, baseline, stream := costs[0], costs[1], fmt.Sprintf("%d changes/s", streamRate)
	add("idle: % of a core", ours.idle, baseline.idle)
	addUsage("single changes", ours.single, baseline.single)
	add("single changes: until HAProxy has the host, p50 ms", ours.delay, baseline.delay)
	addUsage(stream, ours.stream, baseline.stream)
	add(stream+": % of a core, with children and idle cost", ours.streamLoad, baseline.streamLoad)
	add("kB of /metrics", ours.metrics, baseline.metrics)
	return table
}

// serviceCosts watches the lbsync of a program while it is idle, during single changes, and during a stream of them.
func (b *bench) serviceCosts(ctx context.Context, name, program string, services int, rest time.Duration) (c serviceCosts, err error) {
	r := &rig{dir: filepath.Join(b.Dir, name), program: program, witness: newWitness()}
	defer r.stop()
	serviceOf := func(addr string) string {
		ip := netip.MustParseAddrPort(addr).Addr().As4()
		return "s" + strconv.Itoa((250*int(ip[2])+int(ip[3]))%services)
	}
	if err := r.startServices(ctx, b, services, serviceOf); err != nil {
		return c, err
	}
	if err := measure.Pause(ctx, b.warmUp+rest/5); err != nil { // Until the first health checks are reported.
		return c, err
	}
	idle, err := r.usage(ctx, func() error { return measure.Pause(ctx, rest) })
	if err != nil {
		return c, err
	}
	var times []time.Duration
	single, err := r.usage(ctx, func() error {
		for _, addr := range addresses(2, b.steps, r.port) {
			took, err := r.timeJoin(ctx, serviceOf(addr), addr)
			if times = append(times, took); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return c, err
	}
	addrs := addresses(3, b.steps*streamRate/2, r.port)
	stream, err := r.usage(ctx, func() error { return errors.Join(r.putInStream(ctx, addrs), measure.Pause(ctx, costsGap)) })
	if err != nil {
		return c, err
	}
	metrics, err := measure.Get(ctx, http.DefaultClient, "http://"+r.listen+"/metrics")
	c = serviceCosts{
		idle: idle.own / idle.seconds / 10, single: single.perChange(idle, b.steps), stream: stream.perChange(idle, len(addrs)),
		delay: measure.Percentile(times, 50), metrics: float64(len(metrics)) / 1000,
	}
	c.streamLoad = c.idle + (c.stream.own+c.stream.children)*streamRate/10
	return c, errors.Join(err, r.inSync(ctx))
}

// startServices starts five hosts for each service below /services/*, and an HAProxy with the built-in template.
func (r *rig) startServices(ctx context.Context, b *bench, services int, serviceOf func(addr string) string) error {
	key := func(addr string) string { return strings.Replace(keyOf(addr), prefix, "/services/"+serviceOf(addr), 1) }
	if err := r.startHosts(ctx, b, setting{hosts: 5 * services, crowd: true, keyOf: key}); err != nil {
		return err
	}
	bind, err := ports.FreeAddr(ctx)
	if err != nil {
		return err
	}
	return r.startAlone(ctx, b, fmt.Sprintf("bind: %q", bind), map[string]string{"all": "/services/*"})
}

// usage returns what lbsync uses during some work.
func (r *rig) usage(ctx context.Context, work func() error) (usage, error) {
	checks := func() (float64, error) {
		log, err := os.ReadFile(filepath.Join(r.dir, "lbsync.log"))
		return float64(bytes.Count(log, []byte("candidate accepted"))), err
	}
	writes := func() (float64, error) {
		text, err := measure.Get(ctx, http.DefaultClient, r.registry.url+"/metrics")
		n, unread := measure.Metric(text, `rollcall_http_requests_total{code="200",method="PUT"`)
		return n, errors.Join(err, unread)
	}
	began := time.Now()
	used, err := measure.During(work, r.lbsync.CPU, r.lbsync.ChildrenCPU, checks, writes)
	return usage{1000 * used[0], 1000 * used[1], used[2], used[3], time.Since(began).Seconds()}, err
}

// putInStream registers hosts at the rate of a stream, and returns when the file has the last one.
func (r *rig) putInStream(ctx context.Context, addrs []string) error {
	began := time.Now()
	for i, addr := range addrs {
		due := began.Add(time.Duration(i) * time.Second / streamRate)
		if err := errors.Join(measure.Pause(ctx, time.Until(due)), r.registry.put(ctx, addr, 0)); err != nil {
			return err
		}
	}
	return measure.Until(ctx, 100*time.Millisecond, costsTimeout, "the last host in the file", func() error {
		if text, err := os.ReadFile(r.haproxy.conf.Config); !bytes.Contains(text, []byte(addrs[len(addrs)-1])) {
			return errors.Join(err, errors.New("not yet"))
		}
		return nil
	})
}

// timeJoin registers a host, and returns when HAProxy had it. It pauses for the next change.
func (r *rig) timeJoin(ctx context.Context, backend, addr string) (time.Duration, error) {
	began := time.Now()
	if err := r.registry.put(ctx, addr, 0); err != nil {
		return 0, err
	}
	err := measure.Until(ctx, 2*time.Millisecond, convergeTimeout, addr+" in HAProxy", func() error {
		if has, err := r.haproxy.serves(ctx, backend, addr); !has {
			return errors.Join(err, errors.New("not yet"))
		}
		return nil
	})
	return time.Since(began), errors.Join(err, measure.Pause(ctx, costsGap))
}
