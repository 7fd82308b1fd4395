package balancers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/config"
)

const (
	// costsGap is the time from one change to the next, so that none is joined with the one before.
	costsGap = time.Second
	// costsTimeout is for lbsync and HAProxy to start with all hosts.
	costsTimeout = 2 * time.Minute
)

// costsTemplate is HAProxy's file, with %s for the options of each server.
const costsTemplate = `global
    stats socket {{.RuntimeSocket}} level admin
    set-var proc.rollcall_gen str({{.Generation}})
defaults
    mode http
    timeout connect 1s
    timeout client 30s
    timeout server 30s
{{- range .Pools}}
backend {{.Name}}
    balance leastconn
{{- range .Servers}}
    server {{.Line}} %s
{{- end}}
{{- end}}
`

// runCosts is the row of the processor time that lbsync takes for each change, with HAProxy alone.
func (b *bench) runCosts(ctx context.Context, report *measure.Report) error {
	for _, size := range []struct {
		hosts   int
		options string  // of each server; for a check, HAProxy wants a file descriptor, and few systems give it 50,000
		target  float64 // ms
	}{{b.large, "check inter 10s", 30}, {b.huge, "", 300}} {
		idle, change, err := b.costs(ctx, size.hosts, size.options)
		if err != nil {
			return err
		}
		work := fmt.Sprintf("one host more or less than %d", size.hosts)
		addFigure(report, work, "lbsync, HAProxy alone", "CPU ms/change", measure.AtMost(size.target), change)
		addFigure(report, work, "lbsync, HAProxy alone", "% of a core when idle", measure.Target{}, idle)
		report.Track(work+": CPU ms/change", change, 0)
		report.Track(work+": % of a core when idle", idle, percentSlack)
	}
	return nil
}

// costs returns the percentage of a processor that lbsync takes without changes, and the milliseconds that each change adds.
func (b *bench) costs(ctx context.Context, hosts int, options string) (idle, change float64, err error) {
	r := &rig{dir: filepath.Join(b.Dir, fmt.Sprintf("costs-%d", hosts)), witness: newWitness()}
	defer r.stop()
	if err := r.startHosts(ctx, b, setting{hosts: hosts, crowd: true, keyOf: halfKey}); err != nil {
		return 0, 0, err
	}
	template := filepath.Join(r.dir, "haproxy.tmpl")
	if err := os.WriteFile(template, fmt.Appendf(nil, costsTemplate, options), 0o644); err != nil {
		return 0, 0, err
	}
	if err := r.startAlone(ctx, b, fmt.Sprintf("template: %q", template), map[string]string{"half0": "/half0", "half1": "/half1"}); err != nil {
		return 0, 0, err
	}
	rest, err := measure.During(func() error { return measure.Pause(ctx, b.rest) }, r.lbsync.CPU)
	if err != nil {
		return 0, 0, err
	}
	began, more := time.Now(), addresses(1, hosts+b.steps, r.port)[hosts:]
	changes, err := measure.During(func() error { return r.joinAndLeave(ctx, more) }, r.lbsync.CPU)
	perSecond := rest[0] / b.rest.Seconds()
	return 100 * perSecond, 1000 * (changes[0] - perSecond*time.Since(began).Seconds()) / float64(2*b.steps), err
}

// halfKey puts half of the hosts into each of two services, as one of HAProxy's backends takes 32,767 of lbsync's servers.
func halfKey(addr string) string {
	lastDigit := addr[strings.IndexByte(addr, ':')-1]
	return strings.Replace(keyOf(addr), prefix, fmt.Sprintf("/half%d", lastDigit%2), 1)
}

// startAlone starts lbsync for some prefixes by their names, and then HAProxy with the file that lbsync has written. The option is one more
// of HAProxy's in lbsync.yaml.
func (r *rig) startAlone(ctx context.Context, b *bench, option string, prefixes map[string]string) error {
	file, master := filepath.Join(r.dir, "haproxy.cfg"), filepath.Join(r.dir, "master.sock")
	var services strings.Builder
	for name, prefix := range prefixes {
		fmt.Fprintf(&services, "  %s: {prefix: %s, max_servers: 30000}\n", name, prefix)
	}
	err := r.startLbsync(ctx, b, fmt.Sprintf("services:\n%s"+
		"haproxy:\n  - {config: %q, %s, runtime_socket: %q, master_socket: %q, services: %s, check: %s}\n",
		&services, file, option, filepath.Join(r.dir, "admin.sock"), master,
		list(slices.Sorted(maps.Keys(prefixes))), list(config.Command{b.haproxy, "-c", "-f", "{file}"})))
	if err != nil {
		return err
	}
	if err := r.lbsync.WaitReady(ctx, func() error { _, err := os.Stat(file); return err }); err != nil {
		return err
	}
	haproxy, err := measure.Start(ctx, "HAProxy", filepath.Join(r.dir, "haproxy.log"), b.haproxy, "-W", "-S", master, "-f", file)
	if err != nil {
		return err
	}
	r.onStop(haproxy.Stop)
	r.haproxy = &HAProxy{Process: haproxy}
	r.haproxy.conf.Config = file
	return r.lbsync.Explain(measure.Until(ctx, time.Second, costsTimeout, "HAProxy with all hosts", func() error { return r.inSync(ctx) }))
}

// inSync returns an error until HAProxy is as lbsync wants it.
func (r *rig) inSync(ctx context.Context) error {
	text, err := measure.Get(ctx, http.DefaultClient, "http://"+r.listen+"/metrics")
	if err != nil {
		return err
	}
	if is, err := measure.Metric(text, "rollcall_lbsync_target_in_sync"); err != nil || is != 1 {
		return errors.Join(errors.New("it is not in sync"), err)
	}
	return nil
}

// joinAndLeave has hosts join one by one, and leave again.
func (r *rig) joinAndLeave(ctx context.Context, addrs []string) error {
	join := func(ctx context.Context, addr string) error { return r.registry.put(ctx, addr, 0) }
	for _, change := range []func(context.Context, string) error{join, r.registry.remove} {
		for _, addr := range addrs {
			if err := errors.Join(change(ctx, addr), measure.Pause(ctx, costsGap)); err != nil {
				return err
			}
		}
	}
	return nil
}
