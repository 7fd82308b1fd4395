package haproxy

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/serving"
)

// A checkedHost is a web server whose health check may fail while it answers everything else.
type checkedHost struct {
	addr   string
	sick   atomic.Bool
	slips  atomic.Bool // whether the next check fails
	visits atomic.Int64
	passed atomic.Int64          // checks
	failed atomic.Int64          // checks
	delay  atomic.Int64          // of a check
	turns  atomic.Pointer[turns] // for its failed checks; nil for none
}

func newCheckedHost(t *testing.T, ip, name string) *checkedHost {
	t.Helper()
	h := &checkedHost{}
	h.addr = lbtest.Serve(t, ip+":"+lbtest.FreePort(t), func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.UserAgent() == "rollcall-lbsync":
		case r.URL.Path != "/healthz":
			h.visits.Add(1)
		case h.sick.Load(), h.slips.Swap(false):
			time.Sleep(time.Duration(h.delay.Load()))
			if turns := h.turns.Load(); turns != nil {
				turns.await(r.Context())
			}
			h.failed.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			time.Sleep(time.Duration(h.delay.Load()))
			h.passed.Add(1)
		}
		_, _ = io.WriteString(w, name)
	})
	return h
}

// turns put one whole poll of the driver between any two failed checks. On an idle machine, their intervals do that.
type turns struct {
	mu    sync.Mutex // held by the check that is next
	polls atomic.Int64
}

func (s *turns) await(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for last := s.polls.Load() + 3; s.polls.Load() < last && ctx.Err() == nil; { // The first may be under way, and the third ends the second.
		time.Sleep(20 * time.Millisecond)
	}
}

// A pollCounter counts the reads of HAProxy's checks.
type pollCounter struct {
	haproxyapi.Sender
	polls *atomic.Int64
}

func (c pollCounter) Send(ctx context.Context, command string, more ...string) (string, error) {
	reply, err := c.Sender.Send(ctx, command, more...)
	if err == nil && strings.HasPrefix(command, haproxyapi.CmdState) {
		c.polls.Add(1)
	}
	return reply, err
}

// newHealthRig starts HAProxy with values, and the look at its checks, which stop ends.
func newHealthRig(t *testing.T, values ...string) (r *liveRig, stop func()) {
	t.Helper()
	r = newPoolsRig(t, "timeout check 30s", config.Balancing{HTTPCheck: &config.HTTPCheck{Path: "/healthz"}}, values...)
	r.mustBring(t, values...)
	return r, r.keepServing(t)
}

func (r *liveRig) keepServing(t *testing.T) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r.driver.health.runtime = through(r.driver.runtime,
		func(next haproxyapi.Sender) haproxyapi.Sender { return pollCounter{next, &r.turns.polls} })
	done := make(chan struct{})
	go func() { defer close(done); r.driver.KeepServing(ctx, slog.New(slog.DiscardHandler)) }()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

// awaitHealth waits until HAProxy finds exactly these hosts good.
func (r *liveRig) awaitHealth(t *testing.T, good ...*checkedHost) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, fmt.Sprintf("%d hosts pass their checks", len(good)), func() bool {
		worker, err := r.readWorker(t)
		if err != nil {
			return false
		}
		n := 0
		for _, s := range worker.backends["frontends"] {
			is := slices.ContainsFunc(good, func(h *checkedHost) bool { return h.addr == s.addr.String() })
			if is != (s.health == "up" && s.checkEnabled) {
				return false
			}
			n++
		}
		return n >= len(good)
	})
}

func (r *liveRig) awaitIgnored(t *testing.T, want bool) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, fmt.Sprintf("the checks are ignored: %v", want), func() bool {
		return len(r.driver.IgnoredChecks()) > 0 == want
	})
}

// When the checks of all hosts fail, no request does, also after a restart of lbsync and after a reload. A host that refuses connections
// gets none. When the checks pass again, they count again.
func TestChecksDoNotTakeOutAll(t *testing.T) {
	t.Parallel()
	hosts := []*checkedHost{newCheckedHost(t, "127.0.0.2", "a"), newCheckedHost(t, "127.0.0.3", "b"), newCheckedHost(t, "127.0.0.4", "c")}
	dead := "127.0.0.5:" + lbtest.FreePort(t)
	values := []string{hosts[0].addr, hosts[1].addr, hosts[2].addr, dead}
	r, stop := newHealthRig(t, values...)
	r.awaitHealth(t, hosts...)
	load := lbtest.StartLoad(t, r.port, 50)
	for _, h := range hosts {
		h.turns.Store(&r.turns)
		h.sick.Store(true)
	}
	r.awaitIgnored(t, true)
	stop()
	r.driver = r.newDriver(t)
	r.mustBring(t, values...)
	r.keepServing(t)
	r.awaitIgnored(t, true)
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	r.mustBring(t, values...)
	for _, h := range hosts {
		seen, checks := h.visits.Load(), h.failed.Load()
		lbtest.Eventually(t, waitLimit, "each host gets requests and fails another check", func() bool { return h.visits.Load() > seen+10 && h.failed.Load() > checks })
	}
	for _, h := range hosts {
		h.sick.Store(false)
	}
	r.awaitIgnored(t, false)
	r.awaitHealth(t, hosts...)
	hosts[0].sick.Store(true)
	r.awaitHealth(t, hosts[1:]...)
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
	}
}

// A poll reads, overrides and checks its worker in one batch each. It reports failing open only when HAProxy has the overrides.
func TestFailingOpenIsReportedOnceItIsTrue(t *testing.T) {
	t.Parallel()
	a, b := newCheckedHost(t, "127.0.0.2", "a"), newCheckedHost(t, "127.0.0.3", "b")
	r, stop := newHealthRig(t, a.addr, b.addr)
	r.awaitHealth(t, a, b)
	stop()
	a.sick.Store(true)
	b.sick.Store(true)
	r.awaitHealth(t)

	k, names := r.driver.health, []string{"missing", "frontends"}
	r.driver.HealthChanged()
	var batches []int
	k.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender {
		return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
			if batches = append(batches, 1+len(more)); len(r.driver.IgnoredChecks()) > 0 || r.driver.HealthChanged() {
				t.Errorf("failing open is reported before %q", command)
			}
			return next.Send(ctx, command, more...)
		})
	})
	k.poll(t.Context(), names)
	if ignored := r.driver.IgnoredChecks(); len(ignored) == 0 || !r.driver.HealthChanged() || !slices.Equal(batches, []int{3, 2, 1}) {
		t.Errorf("commands in each batch: %v, ignored checks: %v", batches, ignored)
	}
}

// The checks of several backends are read through either socket, also after one that HAProxy does not have.
func TestChecksAreReadInOneConnection(t *testing.T) {
	t.Parallel()
	r, _ := newHealthRig(t, newCheckedHost(t, "127.0.0.2", "a").addr)
	for _, sender := range []haproxyapi.Sender{asOperator(r.driver.runtime), asOperator(&haproxyapi.Client{Master: r.driver.master})} {
		for _, names := range [][]string{{"missing", "frontends"}, {"frontends", "missing"}, {"frontends", "frontends"}} {
			queries := checkQueries(names, len(names))
			replies, err := sender.Send(t.Context(), queries[0], queries[1:]...)
			if got := parseBackends(replies); len(got) != 1 || len(got["frontends"]) != 1 {
				t.Errorf("%q: %v, %v", names, got, err)
			}
		}
	}
}

// When HAProxy finds all hosts dead, a look is due, and it shows them as they are.
func TestDeadHostsAreSeen(t *testing.T) {
	t.Parallel()
	host := newCheckedHost(t, "127.0.0.2", "a")
	dead := "127.0.0.3:" + lbtest.FreePort(t)
	r, _ := newHealthRig(t, host.addr, dead)
	lbtest.Eventually(t, waitLimit, "HAProxy finds a host dead, and the driver tells", r.driver.HealthChanged)
	lbtest.Eventually(t, waitLimit, "a look shows it", func() bool {
		servers := slices.DeleteFunc(r.mustBring(t, host.addr, dead).Servers, func(s serving.Server) bool { return s.Health != "down" })
		return len(servers) == 1 && servers[0].Addr.String() == dead
	})
	if r.driver.HealthChanged(); r.driver.HealthChanged() {
		t.Error("a look is due all the time")
	}
}

// Backups that pass their checks serve when all other hosts fail theirs. When the backups fail, too, the others serve again.
func TestBackupsServeBeforeChecksAreIgnored(t *testing.T) {
	t.Parallel()
	own, backup := newCheckedHost(t, "127.0.0.2", "own"), newCheckedHost(t, "127.0.0.3", "backup")
	r, _ := newHealthRig(t, own.addr, fmt.Sprintf(`{"addr":%q,"backup":true}`, backup.addr))
	r.awaitHealth(t, own, backup)
	own.sick.Store(true)
	r.awaitHealth(t, backup)
	if !r.only(t, "backup") || len(r.driver.IgnoredChecks()) > 0 {
		t.Error("the backup does not serve alone")
	}
	backup.sick.Store(true)
	r.awaitIgnored(t, true)
	lbtest.Eventually(t, waitLimit, "the host that is no backup serves", func() bool { return r.only(t, "own") })
}

// New hosts that do not work yet get no requests, however many they are.
func TestNewHostsAreNotTakenForFailedOnes(t *testing.T) {
	t.Parallel()
	old := newCheckedHost(t, "127.0.0.2", "old")
	r, _ := newHealthRig(t, old.addr)
	values, hosts := []string{old.addr}, []*checkedHost{old}
	for i := range 4 {
		h := newCheckedHost(t, fmt.Sprintf("127.0.0.%d", i+3), "new")
		h.sick.Store(true)
		hosts, values = append(hosts, h), append(values, h.addr)
	}
	r.mustBring(t, values...)
	r.awaitHealth(t, old)
	load := lbtest.StartLoad(t, r.port, 30)
	lbtest.Eventually(t, waitLimit, "requests come, and checks fail", func() bool { return load.Done() > 30 && hosts[1].failed.Load() > 3 })
	for _, h := range hosts[1:] {
		if n := h.visits.Load(); n > 0 {
			t.Errorf("%d requests to a new host that does not work", n)
		}
		h.sick.Store(false)
	}
	r.awaitHealth(t, hosts...)
}

// A last host that serves although it fails HAProxy's check does so until the first check of its successor has ended.
func TestLastHostFailsOpenUntilItsSuccessorIsChecked(t *testing.T) {
	t.Parallel()
	old := newCheckedHost(t, "127.0.0.2", "old")
	young := newCheckedHost(t, "127.0.0.3", "young")
	r, _ := newHealthRig(t, old.addr)
	lbtest.Eventually(t, waitLimit, "HAProxy has checked the host", func() bool { return old.passed.Load() > 1 })
	load := lbtest.StartLoad(t, r.port, 200)
	old.turns.Store(&r.turns)
	old.sick.Store(true)
	r.awaitIgnored(t, true)
	r.slowDown(young)
	young.delay.Store(int64(successorTimeout * 2 / 3))
	r.mustBring(t, young.addr)
	lbtest.Eventually(t, waitLimit, "the new host serves", func() bool { return young.visits.Load() > 100 })
	wantNoFailures(t, load)
}

// A host that fails its checks takes over before the last good one leaves, also if checks have changed since the previous Sync.
func TestFailingHostTakesOverFromTheLastGoodOne(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ hasSwapped, drains bool }{
		"leaves":              {},
		"drains":              {drains: true},
		"recovers and leaves": {hasSwapped: true},
		"recovers and drains": {hasSwapped: true, drains: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			good := newCheckedHost(t, "127.0.0.2", "good")
			sick := newCheckedHost(t, "127.0.0.3", "sick")
			r, stop := newHealthRig(t, good.addr, sick.addr)
			r.awaitHealth(t, good, sick)
			stop() // A later poll would end the gap before the test sees it.
			if tt.hasSwapped {
				good.sick.Store(true)
				r.awaitHealth(t, sick)
			}
			r.mustBring(t, good.addr, sick.addr)
			good.sick.Store(false)
			sick.sick.Store(true)
			r.awaitHealth(t, good)
			r.driver.health.poll(t.Context(), []string{"frontends"})

			values := []string{sick.addr}
			if tt.drains {
				values = append(values, fmt.Sprintf(`{"addr":%q,"state":"drain"}`, good.addr))
			}
			sick.turns.Store(&r.turns)
			r.mustBring(t, values...)
			if !r.only(t, "sick") {
				t.Error("the host that remains does not serve")
			}
		})
	}
}

// A new host that fails HAProxy's check takes over before the last old one leaves, or drains.
func TestNewHostTakesOverWhenChecksFail(t *testing.T) {
	t.Parallel()
	for name, last := range map[string]string{"leaves": "", "drains": `{"addr":%q,"state":"drain"}`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
			r, _ := newHealthRig(t, old.addr)
			// Of a server that has never passed one, a single failed check is enough.
			lbtest.Eventually(t, waitLimit, "HAProxy has checked the host", func() bool { return old.passed.Load() > 1 })
			load := lbtest.StartLoad(t, r.port, 200)
			young.sick.Store(true)
			old.turns.Store(&r.turns)
			young.turns.Store(&r.turns)
			old.sick.Store(true)
			r.awaitIgnored(t, true)
			values := []string{young.addr}
			if last != "" {
				values = append(values, fmt.Sprintf(last, old.addr))
			}
			r.mustBring(t, values...)
			lbtest.Eventually(t, waitLimit, "the new host serves", func() bool { return young.visits.Load() > 100 })
			if failures := load.Stop(); len(failures) > 0 {
				t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
			}
		})
	}
}

// A host that comes back when its earlier server has just been deleted serves before the last other one leaves.
func TestHostThatComesBackTakesOver(t *testing.T) {
	t.Parallel()
	one, two := newCheckedHost(t, "127.0.0.2", "one"), newCheckedHost(t, "127.0.0.3", "two")
	r, _ := newHealthRig(t, one.addr, two.addr)
	r.awaitHealth(t, one, two)
	r.mustBring(t, one.addr)
	r.driver.lastSeen.at = time.Now()
	r.tell(t, "del server "+nameOf(t, two.addr))
	load := lbtest.StartLoad(t, r.port, 500)
	lbtest.Eventually(t, waitLimit, "clients come", func() bool { return load.Done() > 100 })
	r.mustBring(t, two.addr)
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
	}
}

// One failed check does not take out a host that is new, or that has come back.
func TestNewHostSurvivesOneFailedCheck(t *testing.T) {
	t.Parallel()
	one, two := newCheckedHost(t, "127.0.0.2", "one"), newCheckedHost(t, "127.0.0.3", "two")
	r, stop := newHealthRig(t, one.addr)
	stop() // HAProxy is alone with its checks.
	load := lbtest.StartLoad(t, r.port, 60)
	for _, h := range []*checkedHost{two, one} {
		r.mustBring(t, one.addr, two.addr)
		r.mustBring(t, h.addr)
		h.slips.Store(true)
		lbtest.Eventually(t, waitLimit, "a check fails", func() bool { return h.failed.Load() > 0 })
		seen := h.visits.Load()
		lbtest.Eventually(t, waitLimit, "requests come", func() bool { return h.visits.Load() > seen+30 })
	}
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
	}
}

// A check that an operator or an earlier release has switched off is switched on again.
func TestChecksThatAreOffComeBack(t *testing.T) {
	t.Parallel()
	one, two := newCheckedHost(t, "127.0.0.2", "one"), newCheckedHost(t, "127.0.0.3", "two")
	r, _ := newHealthRig(t, one.addr, two.addr)
	r.tell(t, "disable health "+nameOf(t, one.addr))
	r.driver = r.newDriver(t)
	r.mustBring(t, one.addr, two.addr)
	r.awaitHealth(t, one, two)
}

// Without lbsync, HAProxy is back to its own results.
func TestChecksWorkWhenLbsyncDies(t *testing.T) {
	t.Parallel()
	one, two := newCheckedHost(t, "127.0.0.2", "one"), newCheckedHost(t, "127.0.0.3", "two")
	r, stop := newHealthRig(t, one.addr, two.addr)
	one.sick.Store(true)
	two.sick.Store(true)
	r.awaitIgnored(t, true)
	stop()
	two.sick.Store(false)
	r.awaitHealth(t, two)
}
