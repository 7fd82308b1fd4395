package routes_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/publish"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
)

// The tables of this package are stories about the route a.test, and the services blue and green with one healthy host each.
// A step is an event, or an expectation whose name begins with "want". Half a second of simulated time passes after each.
type (
	step    func(*site)
	stories map[string][]step
)

// A site is a registry, a follower, a router, and the model of a load balancer.
type site struct {
	*testing.T
	step      int
	dir       string
	registry  lbtest.Registry
	services  map[string]config.Service
	hosts     map[string]netip.AddrPort // by service
	listener  net.Listener              // of green's host, if that is probed
	clashes   map[string]string
	saved     map[string]configfile.SavedPool
	isNew     bool
	isLoading bool
	// directories are those of the wildcard that are no services yet.
	directories []string
	isUnlisted  bool

	balancer   balancer
	follower   *follow.Follower
	router     *routes.Router
	log        *lbtest.Log
	stop       func(cause error)
	asked      int
	tookEffect chan struct{}
}

// A balancer is the model of a load balancer.
type balancer interface {
	newRouter(s *site, o routes.Options) *routes.Router
	// routes returns those that requests follow.
	routes() route.Table
}

// run tells each story after the same first steps.
func (all stories) run(t *testing.T, first ...step) {
	t.Helper()
	for name, story := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				defer stop(s)
				for i, next := range slices.Concat(first, story) {
					s.step = i + 1 - len(first)
					next(s)
					after(time.Second / 2)(s)
				}
			})
		})
	}
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{T: t, dir: t.TempDir(), services: map[string]config.Service{}, hosts: map[string]netip.AddrPort{}, stop: func(error) {}}
	for i, name := range []string{"blue", "green"} {
		s.services[name] = config.Service{Prefix: "/" + name, Probe: config.ProbeNone}
		s.hosts[name] = netip.MustParseAddrPort(fmt.Sprintf("127.0.0.%d:80", i+2))
		agentSays(name, "up")(s)
	}
	return s
}

// newOptions makes the follower, and returns what a router gets from it.
func (s *site) newOptions() routes.Options {
	limits := route.Limits{{Domains: []string{"*.test"}, Services: []string{"*"}, FromHosts: true}}
	var err error
	s.follower, err = follow.New(&config.Config{Services: maps.Clone(s.services), Routes: limits}, follow.Options{Source: &s.registry})
	s.must(err)
	expected := func() ([]string, bool) { return slices.Clone(s.directories), s.isUnlisted }
	o := routes.Options{Routes: s.follower.Routes, Expected: expected, Delays: timing.Delays{}.WithDefaults()}
	o.Report = route.Report{Name: "lb1", Limits: limits}
	s.tookEffect = make(chan struct{}, 1)
	o.TookEffect = s.tookEffect
	o.IsLoaded = func() bool { return !s.isLoading }
	s.log, o.Log = lbtest.NewLog(s.T)
	return o
}

func (s *site) newRouter() {
	s.router = s.balancer.newRouter(s, s.newOptions())
	s.router.SetServices(s.follower.All(), s.clashes)
}

func (s *site) runRouter() {
	s.router.SetNew(s.isNew)
	release, err := s.router.Start()
	s.must(err)
	ctx, cancel := context.WithCancelCause(s.Context())
	var group sync.WaitGroup
	group.Go(func() { s.follower.Run(ctx) })
	group.Go(func() { s.router.Run(ctx, &publish.Reporter{Put: s.registry.Put}) })
	s.stop = func(cause error) {
		cancel(cause)
		group.Wait()
		release()
		s.stop = func(error) {}
	}
}

func (s *site) path() string { return filepath.Join(s.dir, "routes") }

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatalf("step %d: %v", s.step, err)
	}
}

func want[T comparable](s *site, what string, got, want T) {
	s.Helper()
	if got != want {
		s.Fatalf("step %d: %s: got %#v, want %#v", s.step, what, got, want)
	}
}

// Events of lbsync.

func start(s *site) {
	s.newRouter()
	for _, service := range s.follower.All() {
		service.UseSaved(s.saved)
	}
	s.runRouter()
}

func stop(s *site) { s.stop(nil) }

// reconfigure is a reload of lbsync.
func reconfigure(s *site) {
	s.stop(publish.ErrSucceeded)
	previousFollower := s.follower
	previousRouter := s.router
	s.newRouter()
	s.follower.Succeed(previousFollower)
	s.router.Succeed(previousRouter)
	s.runRouter()
}

func after(d time.Duration) step {
	return func(*site) {
		time.Sleep(d)
		synctest.Wait()
	}
}

// inOneStep lets no time pass between some steps.
func inOneStep(steps ...step) step {
	return func(s *site) {
		for _, next := range steps {
			next(s)
		}
	}
}

// diskFails puts a directory in the place of the file, so that not even root can write it.
func diskFails(s *site) {
	s.must(os.Remove(s.path()))
	s.must(os.MkdirAll(filepath.Join(s.path(), "x"), 0o700))
}

func diskRecovers(s *site) { s.must(os.RemoveAll(s.path())) }

// Events of the registry.

func set(target string) step { return setKey("a.test", target) }

func setKey(key, target string) step {
	return func(s *site) { s.registry.Set(dirs.Routes, key, target) }
}

// setMany sets the routes 0.test, 1.test and so on.
func setMany(n int, target string) step {
	return func(s *site) {
		for i := range n {
			s.registry.Set(dirs.Routes, fmt.Sprintf("%d.test", i), target)
		}
	}
}

func remove(s *site) { s.registry.Delete(dirs.Routes, "a.test") }

func registryLosesRoutes(s *site) { s.registry.Forget(dirs.Routes) }

func routesAreUnreadable(s *site) { s.registry.Fail(dirs.Routes, errors.New("no node answers")) }

func agentSays(service, state string) step {
	return func(s *site) {
		s.registry.Set("/"+service, "one", fmt.Sprintf(`{"addr":%q,"state":%q}`, s.hosts[service], state))
	}
}

func greenDeregisters(s *site) { s.registry.Delete("/green", "one") }

// ask begins a wait for a.test.
func ask(s *site) {
	s.asked++
	s.registry.Set(dirs.Routes, fmt.Sprint("a.test@", s.asked), "")
}

// Expectations.

// Where requests go, besides a service.
const (
	noRoute     = "no route"
	unavailable = "503"
	half        = "blue=50 green=50"
	allBlue     = "blue=100 green=0"
	allGreen    = "blue=0 green=100"
)

func destination(table route.Table, name route.Name) string {
	rule, found := table.Find(name)
	if !found {
		return noRoute
	}
	return cmp.Or(rule.To.String(), unavailable)
}

func wantTo(to string) step { return wantNameTo("a.test", to) }

func wantNameTo(name route.Name, to string) step {
	return func(s *site) { want(s, "requests for "+string(name), destination(s.balancer.routes(), name), to) }
}

func wantInFile(to string) step {
	return func(s *site) {
		text, err := os.ReadFile(s.path())
		s.must(err)
		want(s, "the file", destination(route.ReadComments(text), "a.test"), to)
	}
}

// report returns the one in the registry, or the zero value.
func (s *site) report() route.Report {
	r, _ := route.ParseReport(s.registry.Reports()[reports.Routes.Key("", reports.Header{Name: "lb1"})])
	return r
}

// Answers, besides a fault.
const (
	confirmed route.Reason = ""
	none      route.Reason = "no answer"
)

// wantAnswer is about the latest question.
func wantAnswer(reason route.Reason) step {
	return func(s *site) {
		answer, found := s.report().Answers[strconv.Itoa(s.asked)]
		if !found {
			answer.Reason = none
		}
		want(s, "the answer", answer.Reason, reason)
		if reason == confirmed {
			rule, _ := s.balancer.routes().Find("a.test")
			want(s, "the confirmed target", answer.Target, rule.Target)
		}
	}
}

func wantProblem(reason route.Reason) step {
	return func(s *site) { want(s, "the problem", s.report().FaultOf("a.test").Reason, reason) }
}

func wantError(text string) step {
	return func(s *site) {
		if got := s.report().Error; text == "" || !strings.Contains(got, text) {
			want(s, "the error", got, text)
		}
	}
}

// wantLogged counts the lines since the latest start or reload of lbsync.
func wantLogged(n int, text string) step {
	return func(s *site) { want(s, "lines with "+text, len(s.log.Lines(text)), n) }
}

// takeSignal reports whether a channel had one.
func takeSignal(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
