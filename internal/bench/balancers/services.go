package balancers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/bench/measure"
)

// runServices is the row of one change while lbsync follows many services.
func (b *bench) runServices(ctx context.Context, report *measure.Report) error {
	r := &rig{dir: filepath.Join(b.Dir, "services"), witness: newWitness()}
	defer r.stop()
	serviceOf := func(addr string) string {
		ip := netip.MustParseAddrPort(addr).Addr().As4()
		return "s" + strconv.Itoa((250*int(ip[2])+int(ip[3]))%b.services)
	}
	key := func(addr string) string { return strings.Replace(keyOf(addr), prefix, "/services/"+serviceOf(addr), 1) }
	if err := r.startHosts(ctx, b, setting{hosts: 5 * b.services, crowd: true, keyOf: key}); err != nil {
		return err
	}
	if err := errors.Join(r.startAlone(ctx, b, "check inter 10s", map[string]string{"all": "/services/*"}), measure.Pause(ctx, b.warmUp)); err != nil {
		return err
	}
	writes := func() (float64, error) {
		text, err := measure.Get(ctx, http.DefaultClient, r.registry.url+"/metrics")
		n, unread := measure.Metric(text, `rollcall_http_requests_total{code="200",method="PUT"`)
		return n, errors.Join(err, unread)
	}
	rest, err := measure.During(func() error { return measure.Pause(ctx, b.rest) }, r.lbsync.CPU, writes)
	if err != nil {
		return err
	}
	began, times := time.Now(), []time.Duration(nil)
	changes, err := measure.During(func() error {
		for _, addr := range addresses(2, b.steps, r.port) {
			took, err := r.timeJoin(ctx, serviceOf(addr), addr)
			if times = append(times, took); err != nil {
				return err
			}
		}
		return nil
	}, r.lbsync.CPU, writes)
	if err != nil {
		return err
	}
	share := time.Since(began).Seconds() / b.rest.Seconds()
	metrics, err := measure.Get(ctx, http.DefaultClient, "http://"+r.listen+"/metrics")
	work, of := fmt.Sprintf("one host more in one of %d services", b.services), "lbsync, HAProxy alone"
	addFigure(report, work, of, "CPU ms/change", measure.AtMost(50), 1000*(changes[0]-share*rest[0])/float64(b.steps))
	addFigure(report, work, of, "writes to the node/change", measure.AtMost(2), (changes[1]-share*rest[1])/float64(b.steps))
	addFigure(report, work, of, "until HAProxy has it, p50 ms", measure.AtMost(50), measure.Percentile(times, 50))
	addFigure(report, work, of, "% of a core when idle", measure.AtMost(2), 100*rest[0]/b.rest.Seconds())
	addFigure(report, work, of, "kB of /metrics", measure.Target{}, float64(len(metrics))/1000)
	return err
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
