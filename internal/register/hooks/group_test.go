package hooks_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/hooks"
	"rollcall/internal/register/hooks/hookstest"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

const patient = time.Minute // More than any step of a test takes.

// A groupSite is an AWS with a group, and a registry with a balancer.
type groupSite struct {
	t        *testing.T
	aws      *hookstest.AWS
	node     http.RoundTripper
	registry *client.Client
	balancer *lbtest.Follower
}

func newGroupSite(t *testing.T) *groupSite {
	t.Helper()
	c, n := nodetest.InMemory(t)
	return &groupSite{t, hookstest.InMemory(nil), n, c, lbtest.Follow(t, c, "lb1", "/frontends")}
}

// A wire counts the looks at the group, and does with changes of marks what a test wants.
type wire struct {
	node  http.RoundTripper
	looks atomic.Int64 // that have written the members
	marks func(r *http.Request) (*http.Response, error)
}

func (w *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	if w.marks != nil && r.Method != http.MethodGet && strings.Contains(r.URL.Path, dirs.Drains+"/") {
		return w.marks(r)
	}
	if r.URL.Path == "/v1/heartbeats" {
		defer w.looks.Add(1)
	}
	return w.node.RoundTrip(r)
}

// awaitLook waits for the end of a look that begins after the call.
func (w *wire) awaitLook(t *testing.T) {
	t.Helper()
	now := w.looks.Load()
	lbtest.Eventually(t, patient, "a look at the group", func() bool { return w.looks.Load() >= now+2 })
}

// run keeps the group until the test ends or stop is called.
func (s *groupSite) run(w *wire, changes ...func(*hooks.Group)) (stop func()) {
	s.t.Helper()
	w.node = s.node
	c, err := client.New([]string{nodetest.MemoryURL}, client.Options{Transport: w})
	if err != nil {
		s.t.Fatal(err)
	}
	g := &hooks.Group{
		Name: "web", Service: "frontends", Machines: &machines.Machines{Client: c, Reports: dirs.Reports},
		DrainTimeout: patient, Log: slog.New(slog.DiscardHandler), Period: 200 * time.Millisecond,
		Source: &hooks.AutoScalingGroup{Name: "web", Port: 8080, AWS: s.aws.Config}, EndsMachines: true,
	}
	for _, change := range changes {
		change(g)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan struct{})
	go func() { defer close(done); g.Run(ctx) }()
	stop = func() { cancel(); <-done }
	s.t.Cleanup(stop)
	return stop
}

func (s *groupSite) entry(id string) func() string {
	return func() string { return nodetest.Get(s.t, s.registry, "/frontends/"+id) }
}

func (s *groupSite) awaitDrained(id string, want bool) {
	s.t.Helper()
	lbtest.Eventually(s.t, patient, "drained, or back in service", func() bool {
		_, drained, err := drain.Get(s.t.Context(), s.registry, id)
		return drained == want && err == nil
	})
}

// value is the entry of i-1 for the number 1.
func value(number string) string {
	return `{"addr":"127.0.0.` + number + `","port":8080,"instance_id":"i-` + number + `","zone":"eu-west-1a","tags":{"autoscaling_group":"web"}}`
}

// The members of a group in service are entries, whoever reads the group. One that leaves is drained first. Others stay, also while AWS is
// away.
func TestGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGroupSite(t)
		nodetest.Set(t, s.registry, "/frontends/other", `{"addr":"127.0.0.9:80","instance_id":"i-9"}`)
		s.aws.SetMember("i-1", "InService")
		s.aws.SetMember("i-2", "InService")
		s.aws.SetMember("i-3", "Pending")
		stop := s.run(&wire{})
		s.run(&wire{})
		nodetest.Eventually(t, value("1"), s.entry("i-1"))
		nodetest.Eventually(t, value("2"), s.entry("i-2"))
		if got := s.entry("i-3")(); got != "404" {
			t.Errorf("a member that starts: %s", got)
		}

		s.balancer.AwaitServing(t, "i-1")
		s.balancer.Busy.Store(true)
		s.aws.SetMember("i-1", "Terminating")
		s.awaitDrained("i-1", true)
		s.aws.SetAway(true)
		stop()
		s.run(&wire{}) // It has never seen the group.
		if got := s.entry("i-1")(); got != value("1") {
			t.Errorf("removed while a balancer uses it: %s", got)
		}
		s.balancer.Busy.Store(false)
		nodetest.Eventually(t, "404", s.entry("i-1"))
		if got := s.entry("i-2")(); got != value("2") {
			t.Errorf("without AWS a member is gone: %s", got)
		}

		s.aws.SetMember("i-2", "Standby")
		s.aws.SetAway(false)
		nodetest.Eventually(t, "404", s.entry("i-2"))
		s.aws.SetMember("i-2", "InService")
		nodetest.Eventually(t, value("2"), s.entry("i-2"))
		s.awaitDrained("i-2", false)
		if got := s.entry("other")(); got == "404" {
			t.Error("an entry of somebody else is gone")
		}
	})
}

// A process that has never seen the group goes on with what the registry says while AWS is away: it finishes a departure, and keeps the
// other members.
func TestGroupStartsWithoutAWS(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGroupSite(t)
		s.aws.SetMember("i-1", "InService")
		s.aws.SetMember("i-2", "InService")
		stop := s.run(&wire{})
		nodetest.Eventually(t, value("2"), s.entry("i-2"))
		s.balancer.AwaitServing(t, "i-1")
		s.balancer.Busy.Store(true)
		s.aws.SetMember("i-1", "Terminating")
		s.awaitDrained("i-1", true)
		s.aws.SetAway(true)
		stop()
		if _, err := s.registry.Set(t.Context(), "/frontends/i-2", value("2"), client.SetOptions{TTL: patient}); err != nil {
			t.Fatal(err)
		}

		s.run(&wire{})
		s.balancer.Busy.Store(false)
		nodetest.Eventually(t, "404", s.entry("i-1"))
		lbtest.Eventually(t, patient, "the entry of i-2 has a new term", func() bool {
			resp, err := s.registry.Get(t.Context(), "/frontends/i-2", client.GetOptions{})
			return err == nil && time.Until(resp.Node.Expiration) > 2*patient
		})
	})
}

// A process that AWS no longer answers does not bring back a member that left without it.
func TestGroupHasLeftElsewhere(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := newGroupSite(t)
		s.aws.SetMember("i-1", "InService")
		s.aws.SetMember("i-2", "InService")
		var w wire
		s.run(&w)
		nodetest.Eventually(t, value("1"), s.entry("i-1"))
		s.aws.SetAway(true)
		w.awaitLook(t)
		others := machines.Machines{Client: s.registry, Reports: dirs.Reports}
		if _, err := others.Drain(t.Context(), "i-1", machines.Departure{By: "another process", Timeout: patient, Stay: time.Hour}); err != nil {
			t.Fatal(err)
		}
		w.awaitLook(t)
		nodetest.Eventually(t, "404", s.entry("i-1"))
	})
}

// A member is back before the registry has taken the mark of its departure.
func TestGroupReturnsBeforeMark(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGroupSite(t)
		s.aws.SetMember("i-1", "InService")
		s.aws.SetMember("i-2", "InService")
		asked, goOn, written := make(chan bool, 100), make(chan bool), make(chan bool, 100)
		w := wire{marks: func(r *http.Request) (*http.Response, error) {
			asked <- true
			<-goOn
			defer func() { written <- true }()
			return s.node.RoundTrip(r.WithContext(context.WithoutCancel(r.Context()))) // The registry has the request.
		}}
		s.run(&w)
		release := sync.OnceFunc(func() { close(goOn) })
		defer release()
		nodetest.Eventually(t, value("1"), s.entry("i-1"))
		s.aws.SetMember("i-1", "Standby")
		<-asked
		s.aws.SetMember("i-1", "InService")
		w.awaitLook(t)
		release()
		<-written
		s.awaitDrained("i-1", false)
	})
}

// A member returns while the registry does not take that.
func TestGroupReturnsWithoutRegistry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGroupSite(t)
		s.aws.SetMember("i-1", "InService")
		s.aws.SetMember("i-2", "InService")
		var away atomic.Bool
		w := wire{marks: func(r *http.Request) (*http.Response, error) {
			if away.Load() {
				return nil, errors.New("away")
			}
			return s.node.RoundTrip(r)
		}}
		s.run(&w)
		nodetest.Eventually(t, value("1"), s.entry("i-1"))
		s.aws.SetMember("i-1", "Standby")
		nodetest.Eventually(t, "404", s.entry("i-1"))
		away.Store(true)
		s.aws.SetMember("i-1", "InService")
		w.awaitLook(t)
		away.Store(false)
		s.awaitDrained("i-1", false)
	})
}

// A member that is back from a standby stays, also when the deadline of its departure comes with a request open.
func TestGroupReturnEndsDrain(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := newGroupSite(t)
		s.aws.SetMember("i-1", "InService")
		s.run(&wire{}, func(g *hooks.Group) { g.DrainTimeout = 3 * time.Second })
		s.balancer.AwaitServing(t, "i-1")
		s.balancer.Busy.Store(true)
		s.aws.SetMember("i-1", "Standby")
		s.awaitDrained("i-1", true)
		s.aws.SetMember("i-1", "InService")
		s.awaitDrained("i-1", false)
		nodetest.Eventually(t, value("1"), s.entry("i-1"))
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		if change, err := s.registry.Watch("/frontends/i-1", client.WatchOptions{}).Next(ctx); err == nil {
			t.Errorf("%s", change.Raw)
		}
	})
}

// The examples of the document work. A machine that leaves a list is waited for, and goes on in other services.
func TestGroupOfCommand(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "git")
	document, err := os.ReadFile("../../../docs/guides/cloud-hooks.md")
	examples := regexp.MustCompile(`--command '(.*)'`).FindAllSubmatch(document, -1)
	if err != nil || len(examples) != 2 {
		t.Fatalf("%d examples, %v", len(examples), err)
	}
	for _, example := range examples {
		s, dir := newGroupSite(t), t.TempDir()
		sh := func(script string) {
			t.Helper()
			if out, err := exec.Command("sh", "-ec", "cd "+dir+"\n"+script).CombinedOutput(); err != nil {
				t.Fatalf("%s: %s", script, out)
			}
		}
		list := func(text string) {
			sh(`printf '` + text + `' >new; mv new origin/web.txt; cd origin; git add .; git -c user.name=a -c user.email=a@localhost commit -qm list`)
		}
		sh(`git init -q origin; printf '#!/bin/sh\ncat origin/web.txt' >hcloud; chmod +x hcloud`)
		list(`web1   127.0.0.1\nweb2   127.0.0.2\n`)
		sh(`git clone -q origin hosts`)
		nodetest.Set(t, s.registry, "/mail/web1", "127.0.0.1:25")
		stop := s.run(&wire{}, func(g *hooks.Group) {
			line := "cd " + dir + "; PATH=.:$PATH; " + strings.ReplaceAll(string(example[1]), "/srv/", "")
			g.Source, g.EndsMachines = &hooks.Command{Line: line, Port: 8080, Log: g.Log}, false
		})
		s.balancer.AwaitServing(t, "web1")
		s.balancer.Busy.Store(true)
		list(`web2   127.0.0.2\n`)
		s.awaitDrained("/frontends/web1", true)
		if s.entry("web1")() == "404" {
			t.Error("removed while a balancer uses it")
		}
		s.balancer.Busy.Store(false)
		nodetest.Eventually(t, "404", s.entry("web1"))
		if nodetest.Get(t, s.registry, "/mail/web1") == "404" {
			t.Error("the machine has left another service")
		}
		list(`web1   127.0.0.1\nweb2   127.0.0.2\n`)
		s.awaitDrained("/frontends/web1", false)
		stop()
	}
}

// A member does not replace a setting, and does not hold up the other members. It joins when its key is free.
func TestGroupKeepsSettings(t *testing.T) {
	t.Parallel()
	s, w := newGroupSite(t), &wire{}
	settings := map[string]string{"/config/a": "debug=1", "/config/b": "10.0.0.9:5432", "/config/c/d": "1"}
	for key, value := range settings {
		nodetest.Set(t, s.registry, key, value)
	}
	log, logger := lbtest.NewLog(t)
	s.run(w, func(g *hooks.Group) {
		g.Service, g.EndsMachines, g.Log = "config", false, logger
		g.Source = &hooks.Command{Line: `printf 'a 127.0.0.1\nb 127.0.0.2\nc 127.0.0.3\nd 127.0.0.4\n'`, Port: 8080, Log: logger}
	})
	w.awaitLook(t)
	w.awaitLook(t)
	for key, value := range settings {
		if got := nodetest.Get(t, s.registry, key); got != value {
			t.Errorf("%s is %s", key, got)
		}
	}
	if nodetest.Get(t, s.registry, "/config/d") == "404" || len(log.Lines("/config/a", "not a host")) != 1 {
		t.Fatal("the other member should join, and the log should warn once")
	}
	nodetest.Remove(t, s.registry, "/config/a")
	lbtest.Eventually(t, patient, "a joins", func() bool { return nodetest.Get(t, s.registry, "/config/a") != "404" })
}

// A member has ended when EC2 says so, also after its entry has gone, and not while it shuts down. Its departure leaves that word in place.
func TestMemberEnds(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s, w := newGroupSite(t), &wire{}
		ended := func(id string) bool { return strings.Contains(s.entry(id)(), `"ended":true`) }
		for _, id := range []string{"i-1", "i-2", "i-3"} {
			s.aws.SetMember(id, "InService")
		}
		s.run(w)
		s.balancer.AwaitServing(t, "i-1")
		s.aws.SetMember("i-1", "Terminating")
		lbtest.Eventually(t, patient, "i-1 leaves", func() bool { return s.entry("i-1")() != value("1") })
		if w.awaitLook(t); ended("i-1") {
			t.Error("ended while it shuts down")
		}
		for _, id := range []string{"i-1", "i-2"} {
			s.aws.SetMember(id, "Terminated")
			lbtest.Eventually(t, patient, id+" has ended", func() bool { return ended(id) })
		}
		lbtest.Eventually(t, patient, "the departure is over", func() bool {
			mark, _, _ := drain.Get(t.Context(), s.registry, "i-2")
			return mark.Removed
		})
		if !ended("i-2") {
			t.Error("the departure has removed the entry")
		}
		s.aws.SetMember("i-2", "InService")
		nodetest.Eventually(t, value("2"), s.entry("i-2"))
	})
}

// A hook removes the entry of a member between two polls. The group still reports its end.
func TestMemberEndsAfterItsHook(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, w, poll := newGroupSite(t), &wire{}, make(chan struct{})
		s.aws.SetMember("i-1", "InService")
		s.run(w, func(g *hooks.Group) { g.Period, g.Changed = time.Hour, poll })
		s.balancer.AwaitServing(t, "i-1")
		s.aws.SetMember("i-1", "Terminated")
		nodetest.Remove(t, s.registry, "/frontends/i-1")
		poll <- struct{}{}
		lbtest.Eventually(t, patient, "i-1 has ended", func() bool { return strings.Contains(s.entry("i-1")(), `"ended":true`) })
	})
}
