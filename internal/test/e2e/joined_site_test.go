package e2e

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/test/testsite"
)

// A joinedSite is a cluster whose load balancers and hosts have the settings of "registry join", except for those that a test names.
type joinedSite struct {
	*testsite.Site
	sides []*side
	hosts []joinedHost
}

// A joinedHost is a web server with its agent.
type joinedHost struct {
	*sharedHost
	*testsite.Host
}

var (
	withHAProxy = testsite.BalancerOptions{Name: "haproxy"}
	withNginx   = testsite.BalancerOptions{Name: "nginx", Nginx: true}
)

func newJoinedSite(t *testing.T) *joinedSite {
	t.Helper()
	return &joinedSite{Site: startSite(t, testsite.Options{Services: []string{defaultService, nextService}})}
}

// addBalancer starts a load balancer with more settings in lbsync.yaml.
func (s *joinedSite) addBalancer(t *testing.T, o testsite.BalancerOptions, settings string) *side {
	t.Helper()
	b, err := s.JoinBalancer(t.Context(), o)
	must(t, err)
	must(t, b.Configure(settings), b.Start(t.Context()))
	added := &side{port: b.Port, site: s.Site, balancer: b}
	s.sides = append(s.sides, added)
	return added
}

// addHost starts a healthy host with more settings for its agent.
func (s *joinedSite) addHost(t *testing.T, service, settings string) joinedHost {
	t.Helper()
	return s.addHostIn(t, hostHealthy, service, settings)
}

// addHostIn is addHost for a host that is in a condition from its agent's first check on.
func (s *joinedSite) addHostIn(t *testing.T, c hostCondition, service, settings string) joinedHost {
	t.Helper()
	web := newSharedHost(t, len(s.hosts))
	machine, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: web.name, Service: service, Address: web.addr, Check: "/healthz"})
	must(t, err)
	web.set(t, c)
	must(t, machine.Configure(settings), machine.Agent.Start())
	added := joinedHost{web, machine}
	s.hosts = append(s.hosts, added)
	return added
}

// mustRun runs an administrator's command.
func (s *joinedSite) mustRun(t *testing.T, args ...string) {
	t.Helper()
	_, err := s.Run(t.Context(), args...)
	must(t, err)
}

// awaitPages waits until exactly these hosts answer at each load balancer.
func (s *joinedSite) awaitPages(t *testing.T, hosts ...joinedHost) {
	t.Helper()
	want := map[string]bool{}
	for _, h := range hosts {
		want[h.name] = true
	}
	for _, one := range s.sides {
		pollSlowly(t, time.Minute, fmt.Sprint(one.balancer.Name, " serves ", slices.Sorted(maps.Keys(want))), func() bool {
			got := map[string]bool{}
			for visitor := range 3 * len(s.hosts) {
				got[askAsVisitor(one.port, visitor)] = true
			}
			return maps.Equal(got, want)
		})
	}
}

// visitDuring sends visitors to all load balancers while something happens, and returns their answers.
func (s *joinedSite) visitDuring(ask func(port string, visitor int) string, happen func()) map[*side]sideAnswers {
	got := map[*side]sideAnswers{}
	var mu sync.Mutex // guards got
	var visitors sync.WaitGroup
	defer visitors.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	began := time.Now()
	visitors.Go(func() {
		for visitor := 0; sleep.For(ctx, pageGap/2); visitor++ {
			for _, one := range s.sides {
				visitors.Go(func() {
					answer := sideAnswer{at: time.Since(began).Round(time.Millisecond)}
					answer.text = ask(one.port, visitor)
					mu.Lock()
					defer mu.Unlock()
					got[one] = append(got[one], answer)
				})
			}
		}
	})
	happen()
	return got
}

func askAsVisitor(port string, visitor int) string { return askForPage(port, visitor, splitRoute{}) }
