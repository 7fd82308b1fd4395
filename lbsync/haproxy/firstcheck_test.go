package haproxy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/base/sleep"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

func withExtraLines(lines string) config.Balancing {
	return config.Balancing{Extra: map[string]string{extraKey: lines}}
}

// A host that fails a check of the operator's own gets no request, however it joins.
func TestJoiningHostPassesTheRealCheck(t *testing.T) {
	t.Parallel()
	primary, other := newCheckedHost(t, "127.0.0.2", "primary"), newCheckedHost(t, "127.0.0.3", "other")
	r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz\ndefault-server inter 1h"), primary.addr)
	for _, state := range []string{"", "drain", "down"} {
		for _, healthy := range []bool{false, true} {
			if state == "" {
				other = newCheckedHost(t, "127.0.0.3", "other")
			} else {
				r.mustBring(t, primary.addr, fmt.Sprintf(`{"addr":%q,"state":%q}`, other.addr, state))
			}
			other.sick.Store(!healthy)
			r.mustBring(t, primary.addr, other.addr)
			if seen := lbtest.Answers(t.Context(), r.port, 20); seen["other"] > 0 != healthy {
				t.Errorf("from %q, healthy %t: %v", state, healthy, seen)
			}
		}
	}
	if state, _ := asOperator(r.driver.runtime).Send(t.Context(), haproxyapi.CmdState); strings.Contains(state, copySuffix) {
		t.Errorf("a copy is left:\n%s", state)
	}
}

// The wait for a slow first check does not leave the backend without a server, also if it does not fail open.
func TestLastHostWaitsForASlowFirstCheck(t *testing.T) {
	t.Parallel()
	old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
	r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz\nhttp-check disable-on-404"), old.addr)
	r.slowDown(young)
	r.mustBring(t, old.addr)
	load := lbtest.StartLoad(t, r.port, 200)
	r.mustBring(t, old.addr, young.addr)
	r.mustBring(t, young.addr)
	lbtest.Eventually(t, waitLimit, "the new host serves", func() bool { return young.visits.Load() > 20 })
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
	}
}

// With an external check, new hosts come by reloads. These give no request to a replica, neither to a new one nor to a known one.
func TestExternalCheck(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	script := filepath.Join(r.dir, "is-primary")
	childtest.WriteScript(t, script, "#!/bin/sh\ntest \"$3\" = 127.0.0.2\n")
	writeFile(t, r.conf.Template, strings.Replace(readFile(t, r.conf.Template), "\nglobal\n", "\nglobal\n external-check\n insecure-fork-wanted\n", 1))
	r.options.Services = map[string]config.Service{"frontends": {Balancing: withExtraLines("option external-check\nexternal-check command " + script)}}
	r.register("one")
	stop := r.start(t)
	r.converged(t, "one")
	load := lbtest.StartLoad(t, r.port, 500)
	replicas := []*checkedHost{newCheckedHost(t, "127.0.0.3", "replica"), newCheckedHost(t, "127.0.0.4", "replica")}
	for i, h := range replicas {
		r.registry.Set(prefix, fmt.Sprint("replica", i), h.addr)
		lbtest.Eventually(t, waitLimit, "the file has the replica as it is", func() bool {
			file := readFile(t, r.config)
			return strings.Contains(file, h.addr) && !strings.Contains(file, "disabled")
		})
	}
	r.register("two")
	r.serves(t, "one", "two")
	r.register("three")
	for began := time.Now(); !strings.Contains(readFile(t, r.config), r.backends["three"].Addr) && time.Since(began) < waitLimit; {
		time.Sleep(time.Millisecond)
	}
	stop() // in the middle of the reload
	if strings.Contains(readFile(t, r.config), "disabled") {
		t.Error("servers stay disabled in the file")
	}
	load.Stop()
	if n := replicas[0].visits.Load() + replicas[1].visits.Load(); n > 0 {
		t.Errorf("replicas got %d requests", n)
	}
	if commands := strings.Join(r.relay.Commands(), ""); strings.Contains(commands, "add server") {
		t.Error("a server was added by command")
	}
}

// A host that broke while it drained gets no request, although its check is slow and HAProxy's latest result is good.
func TestUndrainWaitsForASlowCheck(t *testing.T) {
	t.Parallel()
	one, two := newCheckedHost(t, "127.0.0.2", "one"), newCheckedHost(t, "127.0.0.3", "two")
	r, _ := newHealthRig(t, one.addr, two.addr)
	r.mustBring(t, one.addr, fmt.Sprintf(`{"addr":%q,"state":"drain"}`, two.addr))
	r.awaitHealth(t, one, two)
	r.slowDown(two)
	two.sick.Store(true)
	r.mustBring(t, one.addr, two.addr)
	if seen := lbtest.Answers(t.Context(), r.port, 20); seen["two"] > 0 {
		t.Errorf("answers: %v", seen)
	}
	two.sick.Store(false)
	lbtest.Eventually(t, waitLimit, "both serve", func() bool { return r.only(t, "one", "two") })
}

// Of two successors with slow checks, only the one that passes takes over from the last host.
func TestSuccessorsPassTheirChecks(t *testing.T) {
	t.Parallel()
	old, good, bad := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "good"), newCheckedHost(t, "127.0.0.4", "bad")
	r, _ := newHealthRig(t, old.addr)
	r.awaitHealth(t, old)
	r.slowDown(good)
	r.slowDown(bad)
	bad.sick.Store(true)
	load := lbtest.StartLoad(t, r.port, 200)
	r.mustBring(t, good.addr, bad.addr)
	lbtest.Eventually(t, waitLimit, "the good host serves", func() bool { return good.visits.Load() > 100 })
	if failures := load.Stop(); len(failures) > 0 || bad.visits.Load() > 0 {
		t.Errorf("%d requests failed, and %d reached the bad host", len(failures), bad.visits.Load())
	}
}

// With slow and rare checks, the last host cannot stay until its successor's next one. An undrained successor takes over by its previous
// result, and a new one if the service fails open.
func TestSuccessorWithRareChecks(t *testing.T) {
	t.Parallel()
	drained := func(h *checkedHost) string { return fmt.Sprintf(`{"addr":%q,"state":"drain"}`, h.addr) }
	for successor, extra := range map[string]string{"new": "", "undrained": "http-check disable-on-404"} {
		one, two := newCheckedHost(t, "127.0.0.2", "undrained"), newCheckedHost(t, "127.0.0.3", "last")
		r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz\ndefault-server inter 1h\n"+extra), one.addr)
		lbtest.Eventually(t, waitLimit, "HAProxy has checked the host", func() bool { return one.passed.Load() > 0 })
		r.mustBring(t, drained(one), two.addr)
		load := lbtest.StartLoad(t, r.port, 200)
		if successor == "new" {
			one = newCheckedHost(t, "127.0.0.4", "new")
		}
		r.slowDown(one)
		r.mustBring(t, one.addr, two.addr)
		r.mustBring(t, one.addr, drained(two))
		if !r.only(t, successor) {
			t.Errorf("the %s host does not serve", successor)
		}
		if failures := load.Stop(); len(failures) > 0 {
			t.Errorf("%s: %d of %d requests failed: %q", successor, len(failures), load.Done(), failures[0])
		}
	}
}

// A busy host is late with its first check. If the only other one dies, a service that fails open does not wait for that check. Any other
// service does, even for a host that passed before it was drained.
func TestLastHostDiesBeforeAFirstCheck(t *testing.T) {
	t.Parallel()
	for extra, failsOpen := range map[string]bool{"": true, "http-check disable-on-404": false} {
		old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "old") }))
		t.Cleanup(old.Close)
		oldAddr, young := old.Listener.Addr().String(), newCheckedHost(t, "127.0.0.3", "young")
		lines := withExtraLines("option httpchk GET /healthz\ndefault-server inter 1h observe layer4 error-limit 1 on-error mark-down\n" + extra)
		var r *liveRig
		if failsOpen {
			r = newPoolsRig(t, "", lines, oldAddr)
			r.mustBring(t, oldAddr)
		} else {
			r = newPoolsRig(t, "", lines, young.addr)
			r.awaitHealth(t, young)
			r.mustBring(t, oldAddr, fmt.Sprintf(`{"addr":%q,"state":"drain"}`, young.addr))
		}
		r.keepServing(t)
		r.slowDown(young)
		r.mustBring(t, oldAddr, young.addr)
		if !r.only(t, "old") {
			t.Fatal("the host gets requests before its first check")
		}
		old.Close()
		polls := r.turns.polls.Load()
		lbtest.Eventually(t, waitLimit, "the host serves, or lbsync has polled often", func() bool {
			return r.only(t, "young") || r.turns.polls.Load() > polls+10
		})
		if serves := young.visits.Load() > 0; serves != failsOpen {
			t.Errorf("with %q, the host gets requests: %t", extra, serves)
		}
	}
}

// All checks are slow and rare. One change replaces the last host by a new one, and later the previous host returns.
func TestRollingDeployWithRareChecks(t *testing.T) {
	t.Parallel()
	one, two := newCheckedHost(t, "127.0.0.2", "one"), newCheckedHost(t, "127.0.0.3", "two")
	drained := func(h *checkedHost) string { return fmt.Sprintf(`{"addr":%q,"state":"drain"}`, h.addr) }
	r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz\ndefault-server inter 1h"), one.addr)
	r.slowDown(one)
	r.slowDown(two)
	r.mustBring(t, one.addr)
	r.keepServing(t)
	lbtest.Eventually(t, waitLimit, "HAProxy has checked the host", func() bool { return one.passed.Load() > 0 })
	load := lbtest.StartLoad(t, r.port, 200)
	r.mustBring(t, drained(one), two.addr) // It is new.
	r.mustBring(t, one.addr, two.addr)
	r.mustBring(t, one.addr, drained(two)) // It has passed before.
	if !r.only(t, "one") {
		t.Error("the undrained host does not serve")
	}
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
	}
}

// A poll reads HAProxy just before the last passing host leaves, and then loses the CPU. It must not take out the successor for that host.
func TestLatePollKeepsTheSuccessor(t *testing.T) {
	t.Parallel()
	for _, leaves := range []string{"drain", "down"} {
		old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
		young.sick.Store(true)
		r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz\ndefault-server inter 1h"), old.addr)
		r.mustBring(t, old.addr)
		r.awaitHealth(t, old)
		health, direct := r.driver.health, r.driver.runtime
		hasRead := make(chan struct{})
		noteRead := sync.OnceFunc(func() { close(hasRead) })
		stall, endStall := context.WithCancel(t.Context())
		health.runtime = through(direct, func(next haproxyapi.Sender) haproxyapi.Sender {
			return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
				reply, err := next.Send(ctx, command, more...)
				noteRead()
				sleep.For(stall, time.Second) // A Sync may wait for it.
				return reply, err
			})
		})
		var poll sync.WaitGroup
		r.driver.runtime = through(direct, func(next haproxyapi.Sender) haproxyapi.Sender {
			return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
				if strings.HasSuffix(command, " weight 0") || strings.HasSuffix(command, " state maint") {
					poll.Go(func() { health.poll(context.WithoutCancel(ctx), []string{"frontends"}) })
					<-hasRead
				}
				return next.Send(ctx, command, more...)
			})
		})
		r.mustBring(t, fmt.Sprintf(`{"addr":%q,"state":%q}`, old.addr, leaves), young.addr)
		endStall()
		poll.Wait()
		select {
		case <-hasRead:
		default:
			t.Fatalf("%s: no poll has run", leaves)
		}
		if !r.only(t, "young") {
			t.Errorf("%s: the successor does not serve", leaves)
		}
	}
}

// A postponer is a HAProxy that does not begin the check of the first copy, as when it loses the CPU before "enable health".
type postponer struct {
	haproxyapi.Sender
	done bool
}

func (p *postponer) Send(ctx context.Context, command string, more ...string) (string, error) {
	if strings.HasPrefix(command, "add server") && !p.done {
		p.done, command = true, command+" downinter 1h inter 1h"
	}
	return p.Sender.Send(ctx, command, more...)
}

func TestPostponedFirstCheckStartsAgain(t *testing.T) {
	t.Parallel()
	host := newCheckedHost(t, "127.0.0.2", "host")
	r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz\ndefault-server inter 1h"))
	r.driver.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender { return &postponer{Sender: next} })
	r.mustBring(t, host.addr)
	if !r.only(t, "host") {
		t.Error("the host does not serve")
	}
}

// While no host passes, as during an election, a reload does not bring a new one in unchecked.
func TestReloadHoldsNewHostWhileNonePasses(t *testing.T) {
	t.Parallel()
	known, young := newCheckedHost(t, "127.0.0.2", "known"), newCheckedHost(t, "127.0.0.3", "young")
	known.sick.Store(true)
	young.sick.Store(true)
	r := newPoolsRig(t, "", withExtraLines("balance static-rr\noption httpchk GET /healthz\ndefault-server inter 1h"), known.addr)
	r.awaitHealth(t)
	r.bring(t, known.addr, young.addr)
	writeFile(t, r.config, string(r.driver.forReload(r.render(t, known.addr, young.addr))))
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	r.bring(t, known.addr, young.addr)
	if seen := lbtest.Answers(t.Context(), r.port, 20); seen["young"]+seen["known"] > 0 {
		t.Errorf("answers: %v", seen)
	}
}
