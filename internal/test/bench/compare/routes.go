package compare

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest/ports"
)

const (
	fewRoutes, manyRoutes = 10, 10_000
	// pauseSpread is the random part of the pause before a change, so that changes are in step with no timer.
	pauseSpread = 200 * time.Millisecond
	// idleTime includes one full listing by lbsync.
	idleTime = time.Minute
)

// routeServices have one host each, which answers with the name of its service. All routes lead to the first one at the start.
var routeServices = [2]string{"blue", "green"}

func routeHost(side int) string { return fmt.Sprintf("NET.2.%d:8080", 1+side) }

func routeName(i int) string { return fmt.Sprintf("r%d.example.com", i) }

// A router is a registry of three nodes, and a load balancer that follows its routes at the first one. Writes go to the second.
type router interface {
	// start starts both, with routeServices and n routes.
	start(ctx context.Context, n int) error
	// set has the i-th route lead to a service.
	set(ctx context.Context, i int, service string) error
}

type routerKind struct {
	name string
	of   func(*site) router
}

// routeBench measures how soon a changed route is served.
type routeBench struct {
	*measure.Bench
	systems      *regexp.Regexp
	count        int
	pause, limit time.Duration
}

func (b *routeBench) addFlags(fs *flag.FlagSet) {
	fs.IntVar(&b.count, "route-changes", 30, "`number` of changes for each system and number of routes")
	fs.DurationVar(&b.pause, "route-pause", 50*time.Millisecond, "minimum `time` from a served change to the next one; up to 200ms are added at random")
	fs.DurationVar(&b.limit, "route-limit", 30*time.Second, "`time` after which a system with 10,000 routes gets no further change")
}

// changes returns a row that measures one system after the other.
func (b *routeBench) changes(kinds ...routerKind) func(context.Context, *measure.Report) error {
	return func(ctx context.Context, report *measure.Report) error {
		table := measure.Table{
			Title: "From the start of a route's write to the first answer of its new service",
			Head:  []string{"system", "routes", "changes", "p50, ms", "p99, ms", "CPU per change at the load balancer, ms"},
		}
		defer func() { report.Details = append(report.Details, table) }()
		kinds = slices.DeleteFunc(kinds, func(k routerKind) bool { return !b.systems.MatchString(k.name) })
		for _, n := range []int{fewRoutes, manyRoutes} {
			for _, k := range kinds {
				err := b.withSite(ctx, k, n, func(s *routedSite) error {
					cells, err := b.timeChanges(ctx, s)
					if err == nil {
						table.Add(append([]string{k.name, strconv.Itoa(n)}, cells...)...)
						b.Say("%q", table.Rows[len(table.Rows)-1])
					}
					return err
				})
				if err != nil {
					return err
				}
			}
		}
		return nil
	}
}

func (b *routeBench) timeChanges(ctx context.Context, s *routedSite) (cells []string, err error) {
	var times []time.Duration
	used, err := measure.During(func() error {
		for began := time.Now(); len(times) < b.count && (len(s.sides) == fewRoutes || time.Since(began) < b.limit); {
			if err := measure.Pause(ctx, b.pause+rand.N(pauseSpread)); err != nil {
				return err
			}
			took, err := s.flip(ctx, rand.N(len(s.sides)))
			if err != nil {
				return err
			}
			times = append(times, took)
		}
		return nil
	}, cpuOf(s.processes[len(s.nodes):]...))
	return []string{
		strconv.Itoa(len(times)), measure.Number(measure.Percentile(times, 50)), measure.Number(measure.Percentile(times, 99)),
		measure.Number(1000 * used[0] / float64(len(times))),
	}, err
}

// idle is the row of what routes cost while nothing changes.
func (b *routeBench) idle(ctx context.Context, report *measure.Report) error {
	table := measure.Table{Title: "An idle minute", Head: []string{"routes", "lbsync, % of a core", "HAProxy, % of a core", "lbsync's RSS, MB"}}
	defer func() { report.Details = append(report.Details, table) }()
	for _, n := range []int{fewRoutes, manyRoutes} {
		err := b.withSite(ctx, haproxyRoutes, n, func(s *routedSite) error {
			used, err := measure.During(func() error { return measure.Pause(ctx, idleTime) }, cpuOf(s.beside), cpuOf(s.balancer))
			memory, _, unread := s.beside.Memory()
			table.AddFigures(strconv.Itoa(n), 100*used[0]/idleTime.Seconds(), 100*used[1]/idleTime.Seconds(), memory/1e6)
			return errors.Join(err, unread)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// A routedSite is one router that serves its routes.
type routedSite struct {
	*site
	router router
	client *http.Client
	sides  []int // by route: its index in routeServices
}

// withSite does some work at a new site with n routes.
func (b *routeBench) withSite(ctx context.Context, k routerKind, n int, work func(*routedSite) error) error {
	ctx, cancel := context.WithCancel(ctx)
	s := &routedSite{site: &site{net: "127.20", program: b.Registry}, client: &http.Client{Transport: &http.Transport{}}, sides: make([]int, n)}
	s.router = k.of(s.site)
	defer s.stop()
	defer cancel()
	defer s.client.CloseIdleConnections()
	for side, service := range routeServices {
		host, err := ports.Serve(ctx, s.fill(routeHost(side)), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, service) // The client reports a lost answer.
		}))
		if err != nil {
			return err
		}
		defer host.Close()
	}
	err := s.open(ctx, b.Dir)
	if err == nil {
		err = work(s)
	}
	if err != nil {
		return fmt.Errorf("%s with %d routes: %w", k.name, n, err)
	}
	return nil
}

// open returns when both services have answered through a route.
func (s *routedSite) open(ctx context.Context, parent string) error {
	if err := s.writeConfigs(parent); err != nil {
		return err
	}
	if err := s.router.start(ctx, len(s.sides)); err != nil {
		return err
	}
	last := len(s.sides) - 1
	if err := s.balancer.WaitReady(ctx, func() error { return s.ask(ctx, last, routeServices[0]) }); err != nil {
		return err
	}
	_, err := s.flip(ctx, last)
	return err
}

var errOtherService = errors.New("the other service has answered")

// flip has a route lead to the other service, and returns how long it took until that answered. Requests begin with the write, since a load
// balancer may be faster than the write's response. Any answer but that of the two services is an error.
func (s *routedSite) flip(ctx context.Context, i int) (time.Duration, error) {
	s.sides[i] = 1 - s.sides[i]
	service, began := routeServices[s.sides[i]], time.Now()
	write, asking := errgroup.WithContext(ctx)
	write.Go(func() error { return s.router.set(ctx, i, service) })
	err := s.ask(asking, i, service)
	for ; errors.Is(err, errOtherService) && time.Since(began) < patience; err = s.ask(asking, i, service) {
		time.Sleep(max(time.Millisecond/2, time.Since(began)/50)) // A slow system needs its CPU for the change.
	}
	took := time.Since(began)
	return took, errors.Join(write.Wait(), err)
}

// ask requests the i-th route, and fails unless a service answers.
func (s *routedSite) ask(ctx context.Context, i int, service string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.net+".0.9:8000/", http.NoBody)
	if err != nil {
		return err
	}
	req.Host = routeName(i)
	resp, err := s.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch body, err := io.ReadAll(resp.Body); {
	case err != nil || string(body) == service:
		return err
	case string(body) == routeServices[0] || string(body) == routeServices[1]:
		return errOtherService
	default:
		return fmt.Errorf("GET %s: %s: %.200s", req.Host, resp.Status, body)
	}
}
