package machines_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/ops/machines"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

const (
	id      = "i-0abc"
	patient = 30 * time.Second // More than any step of a test takes.
)

// A site is a node with a balancer that follows /frontends.
type site struct {
	*machines.Machines
	t        *testing.T
	balancer *lbtest.Follower
}

func newSite(t *testing.T) site {
	t.Helper()
	c, _ := nodetest.InMemory(t)
	return site{&machines.Machines{Client: c, Reports: dirs.Reports}, t, lbtest.Follow(t, c, "lb1", "/frontends")}
}

func (s site) set(key, value string) {
	s.t.Helper()
	nodetest.Set(s.t, s.Client, key, value)
}

func (s site) has(key string) bool {
	s.t.Helper()
	_, err := s.Client.Get(s.t.Context(), key, client.GetOptions{})
	if err != nil && !client.IsNotFound(err) {
		s.t.Fatal(err)
	}
	return err == nil
}

func (s site) mark() drain.Mark {
	s.t.Helper()
	mark, _, err := drain.Get(s.t.Context(), s.Client, id)
	if err != nil {
		s.t.Fatal(err)
	}
	return mark
}

func (s site) drain(timeout time.Duration) (users string, err error) {
	return s.Drain(s.t.Context(), id, machines.Departure{By: "test", Timeout: timeout, Stay: time.Hour})
}

// All entries of a machine are removed once no balancer uses them, and no others. Heartbeats that still come do not bring it back.
func TestDrain(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		own := []string{"/frontends/" + id, "/frontends/web", "/api/v2/" + id}
		others := []string{"/frontends/fe2", "/frontends/i-0abcd", "/other/" + id}
		s.set(own[0], "10.0.0.1:80")
		s.set(own[1], `{"addr":"10.0.0.1:81","instance_id":"i-0abc"}`)
		s.set(own[2], `{"addr":"10.0.0.1:82","instance_id":"i-0abc"}`)
		s.balancer.AwaitServing(t, "web")
		s.set(others[0], "10.0.0.2:80")
		s.set(others[1], "10.0.0.3:80")
		s.set(others[2], `{"addr":"10.0.0.4:80","instance_id":"i-1"}`) // Its value counts, not its name.
		s.balancer.Busy.Store(true)
		result := make(chan string, 2)
		for range 2 { // Two at once do no harm.
			go func() {
				users, err := s.drain(patient)
				result <- fmt.Sprint(users, err)
			}()
		}
		lbtest.Eventually(t, patient, "drained", func() bool { return !s.mark().Deadline.IsZero() })
		if !s.has(own[0]) || !s.has(own[1]) || s.mark().Removed {
			t.Error("removed while the balancer uses it")
		}
		s.balancer.Busy.Store(false)
		for range 2 {
			if got := <-result; got != "<nil>" {
				t.Error(got)
			}
		}
		if slices.ContainsFunc(own, s.has) || !s.has(others[0]) || !s.has(others[1]) || !s.has(others[2]) {
			t.Error("wrong entries are removed")
		}
		if m := s.mark(); !m.Removed || m.Users != "" || time.Until(m.Until) > time.Hour+patient || time.Until(m.Until) < time.Hour-time.Minute {
			t.Errorf("%+v", m)
		}
		s.set(own[0], "10.0.0.1:80")
		if problem, err := s.AwaitServed(t.Context(), id, 300*time.Millisecond); err != nil || !strings.Contains(problem, "drained it") {
			t.Errorf("after a heartbeat: %q, %v", problem, err)
		}
		if s.balancer.Up.Load() > 0 {
			t.Error("the machine came back")
		}
		if err := s.Return(t.Context(), id, "somebody else"); err != nil || s.mark().By == "" {
			t.Errorf("another one's departure is ended: %v", err)
		}
		if err := s.Return(t.Context(), id, "test"); err != nil {
			t.Error(err)
		}
		if problem, err := s.AwaitServed(t.Context(), id, patient); err != nil || problem != "" {
			t.Errorf("after the return: %q, %v", problem, err)
		}
	})
}

// The deadline decides if a balancer does not let go. Without balancers and without entries nobody waits for it.
func TestDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		if users, err := s.drain(patient); users != "" || err != nil || !s.mark().Removed {
			t.Errorf("unknown machine: %q, %v", users, err)
		}
		if err := s.Return(t.Context(), id, "test"); err != nil {
			t.Fatal(err)
		}
		s.set("/frontends/"+id, "10.0.0.1:80")
		s.balancer.AwaitServing(t, id)
		s.balancer.Busy.Store(true)
		users, err := s.drain(500 * time.Millisecond)
		if err != nil || !strings.Contains(users, "lb1: still 1 session") || s.mark().Users != users || s.has("/frontends/"+id) {
			t.Errorf("%q, %v, %+v", users, err, s.mark())
		}
	})
}

// A machine without entries does not wait for another one's host, which only has its name.
func TestNamesakeHoldsUpNoDeparture(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/frontends/"+id, `{"addr":"10.0.0.2:80","instance_id":"i-1"}`)
		s.balancer.AwaitServing(t, id)
		if users, err := s.drain(patient); users != "" || err != nil || !s.has("/frontends/"+id) {
			t.Errorf("%q, %v", users, err)
		}
	})
}

// A process that ends in the middle leaves the machine drained. The next one goes on, also if an entry is another machine's by now.
func TestDrainGoesOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/frontends/"+id, "10.0.0.1:80")
		s.set("/frontends/web", `{"addr":"10.0.0.1:81","instance_id":"i-0abc"}`)
		s.balancer.AwaitServing(t, "web")
		s.balancer.Busy.Store(true)
		ctx, end := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() {
			_, err := s.Drain(ctx, id, machines.Departure{Timeout: patient})
			result <- err
		}()
		lbtest.Eventually(t, patient, "drained", func() bool { return !s.mark().Deadline.IsZero() })
		end()
		if err := <-result; !errors.Is(err, context.Canceled) || !s.has("/frontends/"+id) || s.mark().Removed {
			t.Errorf("%v, %+v", err, s.mark())
		}
		s.set("/frontends/web", `{"addr":"10.0.0.2:81","instance_id":"i-1"}`)
		s.balancer.Busy.Store(false)
		if users, err := s.drain(patient); users != "" || err != nil || s.has("/frontends/"+id) || !s.has("/frontends/web") {
			t.Errorf("%q, %v", users, err)
		}
	})
}

// A machine that is back while others wait for its departure stays, also after the deadline.
func TestReturnWhileDraining(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/frontends/"+id, "10.0.0.1:80")
		s.balancer.AwaitServing(t, id)
		s.balancer.Busy.Store(true)
		result := make(chan error, 1)
		go func() {
			_, err := s.drain(2 * time.Second)
			result <- err
		}()
		lbtest.Eventually(t, patient, "drained", func() bool { return !s.mark().Until.IsZero() })
		if err := s.Return(t.Context(), id, "test"); err != nil {
			t.Fatal(err)
		}
		if err := <-result; err != nil || !s.has("/frontends/"+id) || s.mark().By != "" {
			t.Errorf("%v, %+v", err, s.mark())
		}
	})
}

// A departure ends in time, however often it begins again.
func TestDeadlineStays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/frontends/"+id, "10.0.0.1:80")
		s.balancer.AwaitServing(t, id)
		s.balancer.Busy.Store(true)
		ctx, end := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() {
			_, err := s.Drain(ctx, id, machines.Departure{By: "test", Timeout: 2 * time.Second, Stay: time.Hour})
			result <- err
		}()
		lbtest.Eventually(t, patient, "drained", func() bool { return !s.mark().Until.IsZero() })
		end()
		if err := <-result; err == nil {
			t.Error("the wait was not cut short")
		}
		deadline := s.mark().Deadline
		if users, err := s.drain(patient); users == "" || err != nil || !s.mark().Deadline.Equal(deadline) {
			t.Errorf("%q, %v, %+v, want the deadline %v", users, err, s.mark(), deadline)
		}
	})
}

func TestAwaitServed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		if problem, err := s.AwaitServed(t.Context(), id, 0); err != nil || !strings.Contains(problem, "nothing is registered") {
			t.Errorf("nothing: %q, %v", problem, err)
		}
		s.balancer.Stuck.Store(true)
		s.set("/frontends/"+id, "10.0.0.1:80")
		problem, err := s.AwaitServed(t.Context(), id, 300*time.Millisecond)
		if err != nil || !strings.Contains(problem, "lb1: does not have it") {
			t.Errorf("not served: %q, %v", problem, err)
		}
		time.AfterFunc(100*time.Millisecond, func() { s.balancer.Stuck.Store(false) })
		if problem, err := s.AwaitServed(t.Context(), id, patient); err != nil || problem != "" {
			t.Errorf("served: %q, %v", problem, err)
		}
	})
}

func TestAwaitServedWithoutRegistry(t *testing.T) {
	t.Parallel()
	away := &machines.Machines{Client: nodetest.NewClient(t, "http://127.0.0.1:1"), Reports: dirs.Reports}
	if problem, err := away.AwaitServed(t.Context(), id, 0); err == nil || problem != "" {
		t.Errorf("without a registry: %q, %v", problem, err)
	}
}

// Other machines have left only if they are known, and no balancer uses them.
func TestAwaitLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/frontends/"+id, "10.0.0.1:80")
		s.balancer.AwaitServing(t, id)
		since := time.Now()
		soon, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		if err := s.AwaitLeft(soon, []string{id}, since); err == nil {
			t.Error("it has left while it is served")
		}
		nodetest.Remove(t, s.Client, "/frontends/"+id)
		fresh := machines.Machines{Client: s.Client, Reports: s.Reports}
		if err := fresh.AwaitLeft(t.Context(), []string{id, "db"}, since); err == nil || !strings.Contains(err.Error(), "machine db not found") {
			t.Error(err)
		}
	})
}

// The deadline of an earlier departure removes nothing of a machine that was back since.
func TestEarlierDeparture(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/frontends/"+id, "10.0.0.1:80")
		s.balancer.AwaitServing(t, id)
		s.set(drain.Key(id), drain.Mark{Deadline: time.Now().Add(time.Hour)}.Value())
		if _, err := s.Resume(t.Context(), id, drain.Mark{Deadline: time.Now()}); err != nil || !s.has("/frontends/"+id) || s.mark().Removed {
			t.Errorf("%v, %+v", err, s.mark())
		}
	})
}

// What an operator has drained stays so, however long the machine is away.
func TestOrderOutlastsDeparture(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, order := newSite(t), drain.Mark{By: "root", Reason: "broken disk"}
		s.set(drain.Key(id), order.Value())
		for range 2 {
			if _, err := s.drain(patient); err != nil {
				t.Fatal(err)
			}
		}
		if resp, err := s.Client.Get(t.Context(), drain.Key(id), client.GetOptions{}); err != nil || resp.Node.TTL != 0 || !s.mark().Removed {
			t.Errorf("while it is away: %+v, %v", s.mark(), err)
		}
		if err := s.Return(t.Context(), id, ""); err != nil || s.mark() != order {
			t.Errorf("back: %+v, %v", s.mark(), err)
		}
	})
}

// Nobody waits for a setting that has the name of a machine, and it does not stand in for a host that is still booting.
func TestWaitsIgnoreSettings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/config/"+id, "debug=1")
		if problem, err := s.AwaitServed(t.Context(), id, 0); err != nil || problem == "" {
			t.Errorf("a setting counts as registered: %v", err)
		}
		s.set("/database/"+id, "10.0.0.9:5432")
		soon, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := s.AwaitServed(soon, id, patient); err == nil {
			t.Error("a setting with an address ends the wait")
		}
		s.set("/frontends/"+id, "10.0.0.1:80")
		if keys, err := s.Keys(t.Context(), id); err != nil || !slices.Equal(keys, []string{"/frontends/" + id}) {
			t.Errorf("%v, %v", keys, err)
		}
		s.set(drain.Key(id), "")
		ctx, cancel := context.WithTimeout(t.Context(), patient)
		defer cancel()
		if err := s.AwaitLeft(ctx, []string{id}, time.Now()); err != nil {
			t.Error(err)
		}
	})
}

// A setting that has replaced a member of a group does not leave with it.
func TestDrainOfKeyKeepsSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/config/web", "10.0.0.9:5432")
		if _, err := s.Drain(t.Context(), "/config/web", machines.Departure{Stay: time.Hour}); err != nil || !s.has("/config/web") {
			t.Errorf("the setting is removed: %v", err)
		}
	})
}

// A host without a TTL behind balancers that do not report looks like a setting. Its machine is not given up at launch, and the balancers
// get time to follow the drain mark.
func TestHostWithoutEvidence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.set("/mail/"+id, "10.0.0.1:25")
		if problem, err := s.AwaitServed(t.Context(), id, 0); err != nil || problem != "" {
			t.Errorf("with reports on other services: %q, %v", problem, err)
		}
		s.Reports = "/_empty"
		ctx, cancel := context.WithTimeout(t.Context(), patient)
		defer cancel()
		if problem, err := s.AwaitServed(ctx, id, time.Hour); err != nil || problem != "" {
			t.Errorf("without any reports: %q, %v", problem, err)
		}
		log, logger := lbtest.NewLog(t)
		s.Log = logger
		began := time.Now()
		if _, err := s.drain(2 * time.Second); err != nil || time.Since(began) < time.Second || !s.mark().Removed {
			t.Errorf("after %v: %+v, %v", time.Since(began), s.mark(), err)
		}
		if !s.has("/mail/"+id) || len(log.Lines("key not removed", "/mail/"+id)) != 1 {
			t.Error("the key should stay, with a warning")
		}
	})
}

// A balancer sends requests to its last host until it has another one, and those of clients with a cookie until the host is down. Neither
// machine is called gone before.
func TestDrainOfAMachineInUse(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const value = "10.0.0.1:80"
		for still, letsGo := range map[reports.UnwantedTraffic]bool{reports.FromFailOpen: false, reports.FromStickyClients: true} {
			s := newSite(t)
			s.set("/api/"+id, value)
			report := func(lines ...string) {
				r := reports.Report{Version: 1, Complete: true, Name: "lb2", Config: "/lb.cfg", Prefix: "/api"}
				for _, line := range lines {
					r.Hosts = append(r.Hosts, lbtest.HostReport(t, id+" "+value+" "+line))
				}
				s.set(dirs.Reports+"/api/lb2", r.Text())
			}
			report("drain 0 "+value, string(still)+" 0 -")
			result := make(chan string)
			go func() {
				users, err := s.drain(8 * time.Second)
				result <- fmt.Sprint(users, err)
			}()
			lbtest.Eventually(t, patient, "it is down", func() bool { return s.mark().Down })
			if letsGo {
				report("down 0 " + value)
			}
			if got := <-result; (got == "<nil>") != letsGo || !letsGo && !strings.Contains(got, still.Describe()) {
				t.Errorf("%s: %s", still, got)
			}
		}
	})
}

// The handler of a duplicate message may continue from any version of the mark. None of them shortens the drain.
func TestResumeKeepsTheEndOfTheDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const stay = 48 * time.Hour
		s := newSite(t)
		before, err := s.Client.Set(t.Context(), "/other", "", client.SetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Drain(t.Context(), id, machines.Departure{Timeout: patient, Stay: stay}); err != nil {
			t.Fatal(err)
		}
		versions := s.Client.Watch(drain.Key(id), client.WatchOptions{AfterIndex: before.Index})
		for mark := (drain.Mark{}); !mark.Removed; {
			event, err := versions.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			mark = drain.Parse(event.Node.Value)
			s.set(drain.Key(id), event.Node.Value)
			if _, err := s.Resume(t.Context(), id, mark); err != nil || s.mark().Life() < stay {
				t.Errorf("after %s: %s, %v", event.Node.Value, s.mark(), err)
			}
		}
	})
}

// A listing that began before a change is not shared with a later call, even if the clock has not advanced since.
func TestKeysFollowChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for i := range 3 {
			s.set(fmt.Sprint("/frontends/web", i), fmt.Sprintf(`{"addr":"10.0.0.1:%d","instance_id":%q}`, 80+i, id))
			if keys, err := s.Keys(t.Context(), id); err != nil || len(keys) != i+1 {
				t.Errorf("with %d entries: %q, %v", i+1, keys, err)
			}
		}
	})
}
