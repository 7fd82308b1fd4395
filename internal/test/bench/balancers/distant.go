package balancers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
	"rollcall/internal/test/latency"
)

const (
	// roundTrip is between the clients and each balancer.
	roundTrip = 40 * time.Millisecond
	// distantRate leaves each client idle for longer than a round trip.
	distantRate = 100
	// distantStay is for how many joins a host stays in.
	distantStay = 10
	// awaitEvery says which of the hosts that leave are waited for.
	awaitEvery = 4

	keepAliveMin       = "keepalive_min_timeout 5s;"
	nameNginxKeepAlive = "nginx, lbsync, keepalive_min_timeout 5s"
	nameNginxInFront   = "nginx in front of HAProxy, lbsync"
)

// runDistant is the row of clients on a real network: they POST on kept connections through a relay, while hosts come and go.
func (b *bench) runDistant(ctx context.Context, report *measure.Report) error {
	ctx, stopRelays := context.WithCancel(ctx)
	defer stopRelays()
	r := &rig{dir: filepath.Join(b.Dir, "distant"), witness: newWitness()}
	defer r.stop()
	all, err := r.startDistant(ctx, b)
	if err != nil {
		return err
	}
	posts := kinds()[2]
	posts.rate = distantRate
	b.Say("distant: changes")
	stream := newStream(r, addresses(2, (b.changes+1)/2, r.port))
	results, err := r.underLoad(ctx, b, posts, all, func([]result) error { return stream.run(ctx, func(int) {}) })
	if err != nil {
		return err
	}
	stream.note(results)
	reportDistant(report, b.changes, results)

	b.Say("distant: applied --gone")
	stream = newStream(r, addresses(3, (b.changes+1)/2, r.port))
	if _, err = r.underLoad(ctx, b, posts, all, func([]result) error { return stream.runWithWaits(ctx, b.Registry) }); err != nil {
		return err
	}
	stream.reportWaits(report)
	return nil
}

// startDistant starts the balancers, and returns them with the addresses of their relays.
func (r *rig) startDistant(ctx context.Context, b *bench) (all []balancer, err error) {
	if err := r.startHosts(ctx, b, setting{hosts: joinHosts, crowd: true}); err != nil {
		return nil, err
	}
	if err := r.startOurs(ctx, b); err != nil {
		return nil, err
	}
	front, err := r.addNginx(ctx, b, "front", nginxSetting{hosts: []string{r.haproxy.conf.Bind}})
	if err != nil {
		return nil, err
	}
	conf := r.conf()
	switch n, err := r.addNginx(ctx, b, "keepalive", nginxSetting{hosts: r.addrs, verify: true, directive: keepAliveMin}); {
	case errors.Is(err, errUnknownDirective):
		b.Say("distant: %q needs nginx 1.27.4 or later; name one with -nginx", keepAliveMin)
	case err != nil:
		return nil, err
	default:
		conf += n.yaml()
		r.ours = append(r.ours, balancer{nameNginxKeepAlive, n.addr, n.reloads, n.pool})
	}
	if err := r.startLbsync(ctx, b, conf); err != nil {
		return nil, err
	}
	all = append(slices.Clone(r.ours), balancer{nameNginxInFront, front.addr, front.reloads, nil})
	for i := range all {
		if all[i].addr, err = latency.Relay(ctx, all[i].addr, roundTrip); err != nil {
			return nil, err
		}
	}
	if err := r.converge(ctx); err != nil {
		return nil, err
	}
	return all, measure.Pause(ctx, b.calm) // lbsync reloads once at its start.
}

// addNginx starts an nginx in a directory of its own.
func (r *rig) addNginx(ctx context.Context, b *bench, name string, s nginxSetting) (*nginx, error) {
	dir := filepath.Join(r.dir, name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	n, err := b.startNginx(ctx, dir, s)
	if err == nil {
		r.onStop(n.Stop)
	}
	return n, err
}

func reportDistant(report *measure.Report, changes int, results []result) {
	work := fmt.Sprintf("%d changes, 5/s: POST, keep-alive, round trip %s", changes, roundTrip)
	details := measure.Table{
		Title: work,
		Head:  []string{"balancer", "requests", "failed", "why", "reloads", "join p50, ms", "p99", "leave p50, ms", "p99"},
	}
	for _, one := range results {
		if one.name == nameNginx {
			reportLostPosts(report, work, one, distantPostFailures)
		} else {
			requireNone(report, work, one.name, "failed requests", float64(one.outcome.failures()))
		}
		details.Add(slices.Concat([]string{
			one.name, strconv.Itoa(one.outcome.requests), strconv.Itoa(one.outcome.failures()), reasons(one.outcome.failed),
		}, one.changeCells())...)
	}
	report.Details = append(report.Details, details)
}

// A stream has a host join and another one leave in turn. No address is used twice, so that each request can be attributed.
type stream struct {
	*rig
	guests []guest
}

// A guest is a host of a stream.
type guest struct {
	addr         string
	joined, left time.Time
	gone         time.Time // when "applied --gone" returned; zero: nobody has waited
}

func newStream(r *rig, addrs []string) *stream {
	s := &stream{rig: r}
	for _, addr := range addrs {
		s.guests = append(s.guests, guest{addr: addr})
	}
	return s
}

// run makes the changes, and calls a function after each removal.
func (s *stream) run(ctx context.Context, removed func(i int)) error {
	start, stay := time.Now(), min(distantStay, len(s.guests))
	for step := range 2 * (len(s.guests) + stay) {
		err := measure.Pause(ctx, time.Until(start.Add(time.Duration(step)*changePeriod)))
		switch i := step / 2; {
		case err != nil:
		case step%2 == 0 && i < len(s.guests):
			s.guests[i].joined = time.Now()
			err = s.registry.put(ctx, s.guests[i].addr, 0)
		case step%2 == 1 && i >= stay:
			s.guests[i-stay].left = time.Now()
			err = s.registry.remove(ctx, s.guests[i-stay].addr)
			removed(i - stay)
		}
		if err != nil {
			return err
		}
	}
	return s.converge(ctx)
}

// note adds the times from the changes to their effects.
func (s *stream) note(results []result) {
	for _, g := range s.guests {
		visits := s.witness.turn(g.addr)
		note(results, lastChange{g.joined, true}, visits)
		note(results, lastChange{g.left, false}, visits)
	}
}

// runWithWaits is run with "applied --gone" for some hosts of the first half. The changes continue during the waits.
func (s *stream) runWithWaits(ctx context.Context, program string) error {
	var waits errgroup.Group
	err := s.run(ctx, func(i int) {
		if i%awaitEvery != 0 || i > len(s.guests)/2 {
			return
		}
		waits.Go(func() error {
			key := s.registry.keyOf(s.guests[i].addr)
			out, err := exec.CommandContext(ctx, program, "applied", key, "--gone", "--timeout", "15s", "--endpoints", s.registry.url).CombinedOutput()
			if err != nil {
				return fmt.Errorf("applied %s --gone: %w: %s", key, err, out)
			}
			s.guests[i].gone = time.Now()
			return nil
		})
	})
	return errors.Join(err, waits.Wait())
}

// reportWaits reports how long the waits for all balancers took, and whether they were true.
func (s *stream) reportWaits(report *measure.Report) {
	var took []time.Duration
	late := 0
	for _, g := range s.guests {
		if g.gone.IsZero() {
			continue
		}
		took = append(took, g.gone.Sub(g.left))
		if slices.ContainsFunc(slices.Collect(maps.Values(s.witness.turn(g.addr))), func(v visit) bool { return v.last.After(g.gone) }) {
			late++
		}
	}
	const work, of = "applied --gone during 5 changes/s", "all of them"
	addFigure(report, work, of, fmt.Sprintf("p50 of %d, ms", len(took)), measure.Target{}, measure.Percentile(took, 50))
	addFigure(report, work, of, "longest, ms", measure.Target{}, measure.Percentile(took, 100))
	requireNone(report, work, of, "hosts with a request afterwards", float64(late))
}
