package routes_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/serving"
)

// nginx has loaded a.test with blue, and somebody waits for that name.
func TestFileIsConfirmedOnceLoaded(t *testing.T) {
	t.Parallel()
	oldWorkers := func(pids ...int) step {
		return inNginx(func(n *nginx) { n.seen.OldTraffic = &serving.OldTraffic{TakeRequests: pids} })
	}
	workersAreHidden := inNginx(func(n *nginx) { n.seen.OldTraffic = nil })
	nginxStops := inNginx(func(n *nginx) { n.seen = live.Observation{State: live.Stopped} })
	rulesHave := func(err error) step { return inNginx(func(n *nginx) { n.rules = err }) }
	wantBehind := wantAnswer(route.OldWorkers)
	wantWoken := func(is bool) step {
		return func(s *site) { want(s, "the target is woken", takeSignal(s.balancer.(*nginx).changed), is) }
	}
	wantPolled := func(is bool) step {
		return func(s *site) { want(s, "old workers are polled", s.balancer.(*nginx).outlet.AwaitsOldWorkers(), is) }
	}
	stories{
		"only a change wakes the target": {wantWoken(true), wantWoken(false), set("green"), wantWoken(true)},
		"a wait has old workers polled":  {wantPolled(false), set("green"), oldWorkers(1), round, wantPolled(true)},
		"a change needs a reload":        {set("green"), wantAnswer(none), round, wantTo("green"), wantAnswer(confirmed)},
		"a question needs a new look":    {ask, wantAnswer(none), round, wantAnswer(confirmed)},
		"an old worker has the previous route": {
			set("green"), oldWorkers(1), round, wantBehind, reconfigure, round, wantBehind, oldWorkers(), round, wantAnswer(confirmed),
		},
		"an old worker has a removed route":   {remove, oldWorkers(1), round, wantBehind},
		"it lacks only another route":         {setKey("b.test", "green"), oldWorkers(1), round, reconfigure, round, wantAnswer(confirmed)},
		"a later old worker has the route":    {set("green"), oldWorkers(1), round, oldWorkers(2), round, wantAnswer(confirmed)},
		"one from before lbsync may have any": {stop, oldWorkers(1), start, round, wantBehind},
		"hidden workers may have any":         {workersAreHidden, round, wantBehind},
		"a stopped nginx has no workers":      {set("green"), nginxStops, round, wantAnswer(confirmed)},
		"a server block takes the name":       {rulesHave(route.Findings{"a.test": {Reason: route.Shadowed}}), round, wantAnswer(route.Shadowed)},
		"the route rules are missing":         {rulesHave(errors.New("add them")), rounds, wantAnswer(none), wantError("add them")},
	}.run(t, withNginx, set("blue"), ask, start, round)
}

// nginx has loaded a.test with blue. It lacks the module for splits.
func TestRefusedRouteCostsOnlyItself(t *testing.T) {
	t.Parallel()
	other := setKey("b.test", "green")
	wantOther := wantNameTo("b.test", "green")
	getsModule := inNginx(func(n *nginx) { n.check = acceptAll })
	lacksModule := inNginx(func(n *nginx) { n.check = refuseSplits })
	onlyReloadFails := inNginx(func(n *nginx) { n.reload = refuseSplits })
	hasTypo := inNginx(func(n *nginx) { n.check = func(route.Table) error { return refusal("typo") } })
	checkTimesOut := inNginx(func(n *nginx) {
		n.check = func(table route.Table) error {
			if refuseSplits(table) != nil {
				return context.DeadlineExceeded
			}
			return nil
		}
	})
	checksInPlace := inNginx(func(n *nginx) { n.stage = routes.InPlace })
	typoAtThirdCheck := inNginx(func(n *nginx) {
		checks := 0
		n.check = func(table route.Table) error {
			checks++
			if checks >= 3 {
				return refusal("typo")
			}
			return refuseSplits(table)
		}
	})
	wantNoBlame := func(s *site) { want(s, "a route is blamed", s.log.Has("reason=refused", "typo"), false) }
	wantCause := func(s *site) {
		want(s, "the cause", s.report().FaultOf("a.test").Detail, `unknown directive "split_clients"`)
	}
	wantRoutes := func(n int) step { return func(s *site) { want(s, "routes", len(s.balancer.routes()), n) } }
	stories{
		"the previous route stays":    {set(half), other, ask, round, wantTo("blue"), wantOther, wantAnswer(route.Refused), wantCause},
		"a new name has no route":     {remove, round, set(half), other, round, wantTo(noRoute), wantOther},
		"a removal goes through":      {remove, setKey("b.test", half), round, wantRoutes(0)},
		"lbsync tries again":          {set(half), rounds, getsModule, rounds, wantTo(half), wantProblem("")},
		"a correction needs no retry": {set(half), rounds, set("green"), round, wantTo("green"), wantProblem("")},
		"one among many":              {setMany(300, "green"), set(half), round, wantRoutes(301), wantProblem(route.Refused)},
		"many delay the others only briefly": {
			setMany(40, half), set("green"), round, wantProblem(route.NotApplied), rounds, wantTo("green"), wantRoutes(1),
		},
		"nginx loses the module": {getsModule, set(half), round, lacksModule, other, round, wantOther, wantProblem(route.Refused)},
		"only the reload fails":  {getsModule, onlyReloadFails, set(half), other, rounds, wantTo("blue"), wantOther},
		"the file in place never lacks a route that has worked": {
			getsModule, set(half), round, lacksModule, checksInPlace, other, round, wantTo(half),
		},
		"a typo during the search blames no route": {typoAtThirdCheck, set(half), inOneStep(round, lacksModule, round), wantNoBlame},
		"a typo blames no route":                   {hasTypo, set("green"), rounds, wantProblem(""), wantError("typo")},
		"a timeout proves nothing":                 {checkTimesOut, set(half), round, wantProblem(route.NotApplied)},
	}.run(t, withNginx, lacksModule, set("blue"), start, round)
}

func acceptAll(route.Table) error { return nil }

func refuseSplits(table route.Table) error {
	if slices.ContainsFunc(table, func(r route.Rule) bool { return r.To.IsSplit() }) {
		return refusal(`unknown directive "split_clients"`)
	}
	return nil
}

// errExit is that of a real process, because only an exit code counts as a refusal.
var errExit = exec.CommandContext(context.Background(), "false").Run()

func refusal(cause string) error {
	return fmt.Errorf("%w: %q", errExit, "nginx: [emerg] 7#7: "+cause+" in /etc/nginx/candidate:3")
}

// An nginx is the model of a load balancer that has the routes in its file, together with its target.
type nginx struct {
	outlet           *routes.FileOutlet
	file             *configfile.File
	rendered, loaded route.Table
	check, reload    func(route.Table) error
	stage            routes.Stage // of the check
	changed          chan struct{}
	rules            error
	seen             live.Observation
	failure          atomic.Pointer[string] // The router's goroutine reads it.
}

func withNginx(s *site) {
	n := &nginx{check: acceptAll, reload: acceptAll, changed: make(chan struct{}, 1)}
	n.seen.State = live.Current
	n.seen.OldTraffic = &serving.OldTraffic{}
	n.failure.Store(new(""))
	s.balancer = n
}

func inNginx(change func(*nginx)) step { return func(s *site) { change(s.balancer.(*nginx)) } }

func (n *nginx) routes() route.Table { return n.loaded }

func (n *nginx) newRouter(s *site, o routes.Options) *routes.Router {
	n.file = configfile.Open(configfile.Options{Path: s.path(), Log: o.Log})
	n.file.Read()
	n.outlet = routes.ForFile(o, routes.Target{
		File:           n.file,
		Changed:        n.changed,
		Failure:        func() string { return *n.failure.Load() },
		SetRoutes:      func(table route.Table) { n.rendered = table },
		CheckRules:     func() error { return n.rules },
		DirectServices: func() map[string]bool { return nil },
		NewTrial: func(context.Context, []pool.Pool, routes.Stage) func() error {
			return func() error { return n.check(n.rendered) }
		},
	})
	return n.outlet.Router
}

// round is one of the target: it renders, checks, reloads and observes.
func round(s *site) {
	n := s.balancer.(*nginx)
	n.outlet.RetryRefused(s.Context(), nil)
	if err := n.load(s.Context()); err != nil {
		n.failure.Store(new(err.Error()))
		return
	}
	s.must(os.WriteFile(s.path(), n.loaded.AppendComments(nil), 0o600))
	n.file.Read()
	n.file.Accept()
	n.failure.Store(new(""))
	n.outlet.Confirm(n.seen)
}

// rounds makes one each second for half a minute.
func rounds(s *site) {
	for range 30 {
		after(time.Second)(s)
		round(s)
	}
}

func (n *nginx) load(ctx context.Context) error {
	n.outlet.Take()
	err := n.check(n.rendered)
	if err != nil && n.outlet.FindRefused(ctx, nil, n.stage) {
		n.outlet.Take()
		err = n.check(n.rendered)
	}
	if err != nil {
		return err
	}
	if err := n.reload(n.rendered); err != nil {
		n.outlet.HoldUnloaded(ctx, err)
		return err
	}
	n.loaded = n.rendered
	return nil
}
