package routes_test

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/ops"
	"rollcall/internal/ops/routes"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

const root = dirs.Reports

// keys are values by their keys below /_routes.
type keys map[string]string

// A balancer is what a load balancer has written into the registry.
type balancer struct {
	route.Report
	isSilent bool
}

type balancers []balancer

// These are HAProxys that allow all routes, and have the healthy services blue and green. The methods return variants.
var (
	lb1 = newBalancer("1")
	lb2 = newBalancer("2")
)

func newBalancer(digit string) balancer {
	return balancer{
		Name: "lb" + digit, Kind: "haproxy", Config: "/lb.cfg", Member: "0000000" + digit,
		Services: []string{"blue", "green"},
		Limits:   route.Limits{{Domains: []string{"*"}, Services: []string{"*"}, FromHosts: true}},
	}
}

// allowing has one rule, without from_hosts.
func (b balancer) allowing(domain, service string) balancer {
	b.Limits = route.Limits{{Domains: []string{domain}, Services: []string{service}}}
	return b
}

func (b balancer) green(readiness route.Readiness) balancer {
	b.SetReadiness(map[string]route.Readiness{"green": readiness})
	return b
}

func (b balancer) withoutGreen() balancer { return b.with("blue") }

func (b balancer) with(services ...string) balancer {
	b.Services = services
	return b
}

func (b balancer) silent() balancer {
	b.isSilent = true
	return b
}

func (b balancer) stopped() balancer {
	b.Stopped = true
	return b
}

func (b balancer) failing(cause string) balancer {
	b.Error = cause
	return b
}

func (b balancer) kind(kind string) balancer {
	b.Kind = kind
	b.Config = "/" + kind + ".conf"
	return b
}

func (b balancer) feed() balancer {
	b.Kind = reports.KindFeed
	return b
}

// reporting has a problem with a.test, for which it has a target, or none.
func (b balancer) reporting(has string, reason route.Reason) balancer {
	b.Problems = []route.State{stateOf(has, reason)}
	return b
}

// truncated has more problems than fit into its report.
func (b balancer) truncated() balancer {
	b.MoreProblems = 1
	return b
}

func (b balancer) member() reports.Member {
	return reports.Member{ID: b.Member, Name: b.Name, Config: b.Config, Routes: true}
}

func stateOf(has string, reason route.Reason) route.State {
	state := route.State{Name: "a.test", Target: target(has)}
	if reason != "" {
		state.Fault = route.Fault{Reason: reason, Detail: "green"}
	}
	return state
}

// target returns the zero value for the empty string.
func target(text string) route.Target {
	parsed, err := route.ParseTarget(text)
	if err != nil && text != "" {
		panic(err)
	}
	return parsed
}

// A site is a node in memory, with a simulated clock.
type site struct {
	*testing.T
	snapshot.Source
	transport http.RoundTripper
}

func inSite(t *testing.T, name string, test func(*site)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			c, transport := nodetest.InMemory(t)
			test(&site{t, snapshot.Source{Client: c, Reports: root}, transport})
		})
	})
}

func (s *site) set(key, value string) { nodetest.Set(s.T, s.Client, key, value) }

func (s *site) remove(key string) { nodetest.Remove(s.T, s.Client, key) }

func (s *site) setRoutes(routes keys) {
	for key, value := range routes {
		s.set(dirs.Routes+"/"+key, value)
	}
}

func (s *site) routes() keys {
	files, err := s.List(s.Context(), dirs.Routes)
	if err != nil {
		s.Fatal(err)
	}
	all := keys{}
	for _, f := range files {
		all[strings.TrimPrefix(f.Key, dirs.Routes+"/")] = f.Value
	}
	return all
}

func (s *site) wantRoutes(want keys) {
	s.Helper()
	if got := s.routes(); !maps.Equal(got, want) {
		s.Errorf("the registry has %q, want %q", got, want)
	}
}

func (s *site) publish(all ...balancer) {
	for _, b := range all {
		if !b.isSilent {
			s.set(reports.Routes.Key(root, b.Header), b.Text())
		}
		s.set(b.member().Key(root), b.member().Text())
	}
}

// hostAddr is that of all hosts. Nothing connects to it.
const hostAddr = "127.0.0.2:80"

// serve writes the report of a load balancer about a service, with hosts that are up.
func (s *site) serve(b balancer, service, prefix string, hosts ...string) {
	r := reports.Report{Version: 1, Complete: true, Name: b.Name, Config: b.Config, Member: b.Member, Service: service, Prefix: prefix}
	for _, name := range hosts {
		r.Hosts = append(r.Hosts, lbtest.HostReport(s.T, name+" "+hostAddr+" up 0 "+hostAddr))
	}
	s.set(reports.Dir(root, prefix)+"/"+b.member().Label(), r.Text())
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// observed returns a source that calls a function before each request.
func (s *site) observed(before func(method, key string)) snapshot.Source {
	transport := roundTripper(func(r *http.Request) (*http.Response, error) {
		before(r.Method, strings.TrimPrefix(r.URL.Path, "/v2/keys"))
		return s.transport.RoundTrip(r)
	})
	c, err := client.New([]string{nodetest.MemoryURL}, client.Options{Transport: transport})
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(c.Close)
	return snapshot.Source{Client: c, Reports: root}
}

// An exit is how a command ends.
type exit string

const (
	succeeds exit = "exit code 0"
	refuses  exit = "exit code 4"
	fails    exit = "exit code 5"
	unknown  exit = "exit code 7"
)

func exitOf(err error) exit {
	_, isRefused := errors.AsType[*ops.RefusedError](err)
	unmet, isUnmet := errors.AsType[*wait.Error](err)
	switch {
	case err == nil:
		return succeeds
	case isRefused:
		return refuses
	case isUnmet && unmet.Unknown:
		return unknown
	case isUnmet:
		return fails
	}
	return exit(err.Error())
}

// limit is the time of --wait.
const limit = 30 * time.Second

// A command is a run of "registry route". Its results are valid once done is closed.
type command struct {
	*site
	done   chan struct{}
	output strings.Builder
	err    error
	took   time.Duration
}

// start runs "set NAME TARGET" or "rm NAME", with --wait or --force, until it ends or waits.
func (s *site) start(line string) *command {
	c := &command{site: s, done: make(chan struct{})}
	o := routes.Operator{Source: s.Source, Progress: &c.output, Done: func(change routes.Change) error {
		c.output.WriteString(change.String() + "\n")
		return nil
	}}
	if strings.Contains(line, "--wait") {
		o.Wait = limit
	}
	args := slices.DeleteFunc(strings.Fields(line), func(arg string) bool { return strings.HasPrefix(arg, "--") })
	began := time.Now()
	go func() {
		defer close(c.done)
		switch name := args[1]; {
		case args[0] == "set":
			c.err = o.Set(s.Context(), route.Name(name), target(strings.Join(args[2:], " ")), strings.Contains(line, "--force"))
		case routes.IsKey(name):
			c.err = o.RemoveKey(s.Context(), name)
		default:
			c.err = o.Remove(s.Context(), route.Name(name))
		}
		c.took = time.Since(began)
	}()
	synctest.Wait()
	return c
}

// ends waits for the command. Its output or its error must contain a text.
func (c *command) ends(want exit, text string) {
	c.Helper()
	<-c.done
	said := c.output.String()
	if c.err != nil {
		said += c.err.Error()
	}
	if got := exitOf(c.err); got != want || !strings.Contains(said, text) {
		c.Errorf("want %s and %q, got %s:\n%s", want, text, got, said)
	}
}

// question returns the id of the open one, or the empty string.
func (s *site) question() string {
	synctest.Wait()
	for key := range s.routes() {
		if _, id, _ := route.ParseMark(key); id != "" {
			return id
		}
	}
	return ""
}

// answer has a load balancer say which target it has for a.test.
func (s *site) answer(b balancer, has string, reason route.Reason) {
	b.Answers = map[string]route.State{s.question(): stateOf(has, reason)}
	s.publish(b)
}
