package drains_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/internal/ops/drains"
	"rollcall/internal/ops/machines"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

const (
	fe1, fe2     = "/web/fe1", "/web/fe2"
	addr1, addr2 = "10.0.1.1:80", "10.0.1.2:80"
)

var member = reports.Member{ID: "0a1b2c3d", Name: "lb1", Config: "pools.cfg", Prefixes: []string{"/web"}}

// newNode returns the client of a node that has the hosts fe1 and fe2, and no other node.
func newNode(t *testing.T) *client.Client {
	t.Helper()
	c, _ := nodetest.InMemory(t)
	nodetest.Set(t, c, fe1, addr1)
	nodetest.Set(t, c, fe2, addr2)
	return c
}

// startBalancer plays a balancer that sees the marks and questions of all nodes and reports to all, although they do not see each other.
// adjust may change each report.
func startBalancer(t *testing.T, adjust func(*reports.Report), nodes ...*client.Client) {
	t.Helper()
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	report := func() {
		r := reports.Report{Version: 1, Complete: true, Name: member.Name, Config: member.Config, Member: member.ID, Prefix: "/web"}
		states := map[string]string{"fe1": "up", "fe2": "up"}
		for _, c := range nodes {
			resp, err := c.Get(t.Context(), drain.Key("/web"), client.GetOptions{})
			if err != nil {
				continue
			}
			for _, n := range resp.Node.Nodes {
				_, id, isQuestion := drain.ParseQuestion(n.Key)
				if !isQuestion {
					id, states[path.Base(n.Key)] = drain.Parse(n.Value).ID, "drain"
				}
				r.Confirmed = append(r.Confirmed, id)
			}
		}
		for name, addr := range map[string]string{"fe1": addr1, "fe2": addr2} {
			r.Hosts = append(r.Hosts, lbtest.HostReport(t, fmt.Sprintf("%s %s %s 0 %[2]s", name, addr, states[name])))
		}
		slices.SortFunc(r.Hosts, func(a, b reports.Host) int { return strings.Compare(a.Key, b.Key) })
		if adjust != nil {
			adjust(&r)
		}
		for _, c := range nodes {
			_, _ = c.Set(t.Context(), reports.Dir(dirs.Reports, "/web")+"/"+member.Label(), r.Text(),
				client.SetOptions{}) // It fails at the test's end.
		}
	}
	report()
	group.Go(func() {
		for t.Context().Err() == nil {
			time.Sleep(20 * time.Millisecond)
			report()
		}
	})
}

func operator(c *client.Client, name string) *drains.Operator {
	return &drains.Operator{
		Client: c, Reports: dirs.Reports, Name: name, Progress: io.Discard,
		Done: func(drains.Result) error { return nil },
	}
}

func because(reason string) drains.DrainOptions {
	return drains.DrainOptions{Mark: drain.Mark{Reason: reason}}
}

func deploy(wait time.Duration) drains.DrainOptions {
	return drains.DrainOptions{Mark: drain.Mark{Reason: "deploy"}, MinHealthy: 1, Wait: wait}
}

var afterDeploy = drains.UndrainOptions{Reason: "deploy"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantMark checks the reason that a key is drained for; "-" is not drained.
func wantMark(t *testing.T, c *client.Client, key, reason string) drain.Mark {
	t.Helper()
	m, drained, err := drain.Get(t.Context(), c, key)
	if err != nil || drained != (reason != "-") || drained && m.Reason != reason {
		t.Fatalf("%s: want %q, got %+v, %v", key, reason, m, err)
	}
	return m
}

// wantNoTurn checks why a drain did not get its turn, and returns whether a balancer did not tell.
func wantNoTurn(t *testing.T, err error, words string) (unknown bool) {
	t.Helper()
	turn, ok := errors.AsType[*wait.Error](err)
	if !ok || !strings.Contains(err.Error(), words) {
		t.Fatalf("want %q, got %v", words, err)
	}
	return turn.Unknown
}

func TestDrainsWithDifferentReasonsEndSeparately(t *testing.T) {
	t.Parallel()
	c, ctx := newNode(t), t.Context()
	anna, bob, ci := operator(c, "anna"), operator(c, "bob"), operator(c, "ci")
	disk := drains.DrainOptions{Mark: drain.Mark{Reason: "bad disk", Down: true}, For: time.Hour}

	must(t, anna.Drain(ctx, fe1, disk))
	until := wantMark(t, c, fe1, "bad disk").Until
	must(t, ci.Drain(ctx, fe1, because("deploy")))
	if m := wantMark(t, c, fe1, "deploy"); !m.Down || !m.Until.IsZero() {
		t.Errorf("not as strict as both: %+v", m)
	}
	if err := bob.Undrain(ctx, fe1, drains.UndrainOptions{}); err == nil || !strings.Contains(err.Error(), "--all") {
		t.Errorf("a third person's undrain: %v", err)
	}
	wantMark(t, c, fe1, "deploy")
	if err := ci.Undrain(ctx, fe1, drains.UndrainOptions{}); err == nil || !strings.Contains(err.Error(), "anna (bad disk)") {
		t.Errorf("the undrain of a script without --reason: %v", err)
	}
	must(t, anna.Undrain(ctx, fe1, drains.UndrainOptions{Reason: "deploy", Wait: time.Hour}))
	if m := wantMark(t, c, fe1, "bad disk"); !m.Down || !m.Until.Equal(until) {
		t.Errorf("changed: %+v", m)
	}
	must(t, bob.Undrain(ctx, fe1, drains.UndrainOptions{}))
	wantMark(t, c, fe1, "-")

	must(t, ci.Drain(ctx, fe1, because("deploy")))
	must(t, anna.Drain(ctx, fe1, disk))
	must(t, anna.Undrain(ctx, fe1, drains.UndrainOptions{Reason: "bad disk"}))
	if m := wantMark(t, c, fe1, "deploy"); m.Down {
		t.Errorf("still down: %+v", m)
	}
	must(t, bob.Drain(ctx, fe1, because("deploy"))) // The rerun of a failed script, on another machine.
	must(t, bob.Undrain(ctx, fe1, drains.UndrainOptions{}))
	wantMark(t, c, fe1, "-")

	var group sync.WaitGroup
	for i := range 8 {
		group.Go(func() {
			if err := ci.Drain(ctx, fe1, because(fmt.Sprint("reason", i))); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	if m, _, _ := drain.Get(ctx, c, fe1); strings.Count(m.Parts, `"reason":`) != 8 {
		t.Errorf("of 8 simultaneous drains: %s", m.Parts)
	}
	must(t, bob.Undrain(ctx, fe1, drains.UndrainOptions{All: true}))
	wantMark(t, c, fe1, "-")
}

func TestDeployBesideMachine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newNode(t), t.Context()
		ci := operator(c, "ci")
		must(t, operator(c, "anna").Drain(ctx, "fe1", because("bad disk")))
		must(t, ci.Drain(ctx, fe1, because("deploy")))
		must(t, ci.Undrain(ctx, fe1, drains.UndrainOptions{Reason: "deploy", Wait: time.Hour}))
		wantMark(t, c, fe1, "-")
		wantMark(t, c, "fe1", "bad disk")

		// The machine leaves during a deploy, and comes back after it.
		all := &machines.Machines{Client: c, Reports: dirs.Reports}
		must(t, ci.Drain(ctx, "fe2", because("deploy")))
		_, err := all.Drain(ctx, "fe2", machines.Departure{By: "cloud", Reason: "ends", Stay: time.Hour})
		must(t, err)
		must(t, ci.Undrain(ctx, "fe2", afterDeploy))
		if m := wantMark(t, c, "fe2", "ends"); m.Until.IsZero() {
			t.Errorf("the departure never ends: %+v", m)
		}
		nodetest.Set(t, c, fe2, `{"addr":"`+addr2+`","instance_id":"fe2"}`)
		startBalancer(t, nil, c)
		wantNoTurn(t, ci.Drain(ctx, "fe2", deploy(time.Millisecond)), "is leaving")
		must(t, all.Return(ctx, "fe2", ""))
		wantMark(t, c, "fe2", "-")
	})
}

// The report of a balancer that is cut off confirms an earlier drain of the key. It says nothing of a new drain of the machine.
func TestMachinesDrainNeedsItsOwnConfirmation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newNode(t), t.Context()
		anna := operator(c, "anna")
		must(t, anna.Drain(ctx, fe1, because("earlier")))
		earlier := wantMark(t, c, fe1, "earlier")
		startBalancer(t, func(r *reports.Report) { r.Confirmed = []string{earlier.ID} }, c)
		wantNoTurn(t, anna.Drain(ctx, "fe1", drains.DrainOptions{Wait: 5 * time.Second}), "has not confirmed")
	})
}

// A machine's wait has several parts, and its error names the time of all.
func TestTimeoutNamesTheWholeWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newNode(t), t.Context()
		nodetest.Set(t, c, fe1, `{"addr":"`+addr1+`","state":"down"}`)
		startBalancer(t, nil, c)
		err := operator(c, "anna").Undrain(ctx, "fe1", drains.UndrainOptions{Wait: 20 * time.Second})
		wantNoTurn(t, err, "within 20s")
	})
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newNode(t), t.Context()
		for key, value := range map[string]string{
			"/api/a": `{"addr":"10.0.1.1:81","instance_id":"i-1"}`, "/api/b": `{"addr":"[fd00::1]:80","instance_id":"i-2"}`,
			"/api/c": `{"addr":"10.0.1.11:80","instance_id":"10.0.9.9"}`, "/settings/db": addr1, fe2: "fe2.example",
		} {
			nodetest.Set(t, c, key, value)
		}
		startBalancer(t, nil, c)
		var got []string
		o := operator(c, "anna")
		o.Done = func(r drains.Result) error {
			got = append(got, r.Key)
			return nil
		}
		for name, want := range map[string]string{
			"10.0.1.1": "/api/a " + fe1, addr1: fe1, "fd00::1": "/api/b", "[fd00::1]:80": "/api/b", "10.0.1.2": fe2, "10.0.9.9": "/10.0.9.9", "10.0.1.1:82": "",
		} {
			got = nil
			if err := o.Drain(ctx, name, because("")); (err != nil) != (want == "") || strings.Join(got, " ") != want {
				t.Errorf("%s: %q, %v", name, got, err)
			}
			must(t, o.Undrain(ctx, name, drains.UndrainOptions{}))
			for key := range strings.FieldsSeq(want) {
				wantMark(t, c, key, "-")
			}
		}
		must(t, o.Drain(ctx, "fd00::1", because("")))
		nodetest.Remove(t, c, "/api/b") // The host stops.
		must(t, o.Undrain(ctx, "fd00::1", drains.UndrainOptions{}))
		wantMark(t, c, "/api/b", "-")

		nodetest.Set(t, c, fe1, "10.0.1.5:80") // The report is older.
		if err := o.Drain(ctx, addr1, because("")); err == nil {
			t.Error("a host was drained by its previous address")
		}
	})
}

func TestWhoCountsAsHealthy(t *testing.T) {
	t.Parallel()
	one, two := []netip.AddrPort{netip.MustParseAddrPort(addr1)}, []netip.AddrPort{netip.MustParseAddrPort(addr2)}
	const tooFew = "would keep 0 healthy hosts"
	for name, tt := range map[string]struct {
		adjust func(*reports.Report)
		writes map[string]string
		want   string // empty: fe1 is drained
	}{
		"no checks":           {},
		"backup":              {adjust: func(r *reports.Report) { r.Standby = two }},
		"older lbsync":        {adjust: func(r *reports.Report) { r.Member, r.Confirmed = "", nil }},
		"all are down":        {adjust: func(r *reports.Report) { r.Failing = slices.Concat(one, two) }},
		"is a replica":        {adjust: func(r *reports.Report) { r.Failing, r.Replicas = one, one }},
		"other is down":       {adjust: func(r *reports.Report) { r.Failing = two }, want: tooFew},
		"other begins to":     {adjust: func(r *reports.Report) { r.CheckFailed = two }, want: tooFew},
		"other is a replica":  {adjust: func(r *reports.Report) { r.Failing, r.Replicas = two, two }, want: tooFew},
		"only host":           {adjust: func(r *reports.Report) { r.Hosts = r.Hosts[:1] }, want: tooFew},
		"same address":        {adjust: func(r *reports.Report) { r.Hosts[1].Addr = one[0] }, want: tooFew},
		"other's machine":     {writes: map[string]string{drain.Key("fe2"): ""}, want: tooFew},
		"other says drain":    {writes: map[string]string{fe2: `{"addr":"` + addr2 + `","state":"drain"}`}, want: tooFew},
		"a silent balancer":   {writes: map[string]string{silent.Key(dirs.Reports): silent.Text()}, want: "--forget lb2."},
		"is drained, as both": {writes: map[string]string{drain.Key(fe1): drain.Mark{ID: "a", Reason: "deploy"}.Value(), drain.Key(fe2): `{"id":"b"}`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newNode(t)
				for key, value := range tt.writes {
					nodetest.Set(t, c, key, value)
				}
				startBalancer(t, tt.adjust, c)
				if tt.want == "" {
					must(t, operator(c, "ci").Drain(t.Context(), fe1, deploy(time.Minute)))
					wantMark(t, c, fe1, "deploy")
					return
				}
				if unknown := wantNoTurn(t, operator(c, "ci").Drain(t.Context(), fe1, deploy(time.Millisecond)), tt.want); unknown != (tt.want != tooFew) {
					t.Errorf("unknown: %v", unknown)
				}
				wantMark(t, c, fe1, "-")
			})
		})
	}
}

var silent = reports.Member{ID: "0a1b2c3e", Name: "lb2", Prefixes: []string{"/web"}}

// Neither node ever sees the other's writes. Both deploys finish, and the balancer always has a host.
func TestDeploysAtDifferentNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes := map[string]*client.Client{fe1: newNode(t), fe2: newNode(t)}
		startBalancer(t, func(r *reports.Report) {
			if !slices.ContainsFunc(r.Hosts, reports.Host.Serves) {
				t.Error("both hosts are drained")
			}
		}, nodes[fe1], nodes[fe2])
		for range 5 {
			var group sync.WaitGroup
			for key, c := range nodes {
				group.Go(func() {
					o := operator(c, "ci")
					if err := errors.Join(o.Drain(t.Context(), key, deploy(time.Minute)), o.Undrain(t.Context(), key, afterDeploy)); err != nil {
						t.Error(err)
					}
				})
			}
			group.Wait()
		}
	})
}

func TestTwoDeploysOfOneHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, lagging, ctx := newNode(t), newNode(t), t.Context()
		startBalancer(t, nil, c, lagging)
		ci := operator(c, "ci")
		must(t, ci.Drain(ctx, fe1, deploy(time.Hour)))
		first := wantMark(t, c, fe1, "deploy")
		wantNoTurn(t, ci.Drain(ctx, fe1, deploy(time.Millisecond)), `registry drain /web/fe1 --reason "deploy"`)
		wantNoTurn(t, operator(lagging, "ci").Drain(ctx, fe1, deploy(time.Millisecond)), "has not replicated to this node")
		if m := wantMark(t, c, fe1, "deploy"); m != first {
			t.Errorf("changed: %+v", m)
		}

		must(t, ci.Drain(ctx, fe1, because("deploy"))) // As the error says.
		must(t, ci.Drain(ctx, fe1, deploy(time.Minute)))

		failed := drain.Mark{Reason: "deploy", Run: "failed", Turn: time.Now().Add(time.Second)}
		_, err := drain.Set(ctx, c, fe1, failed, 0)
		must(t, err)
		must(t, ci.Drain(ctx, fe1, deploy(time.Minute)))
		if time.Now().Before(failed.Turn) {
			t.Error("the host was taken over too early")
		}
		must(t, ci.Undrain(ctx, fe1, afterDeploy))
		wantMark(t, c, fe1, "-")
	})
}

func TestClaimOfKilledDeployExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newNode(t)
		startBalancer(t, nil, c)
		key, value := drain.Question("/web", "turn-killed")
		nodetest.Set(t, c, key, value)
		wantNoTurn(t, operator(c, "ci").Drain(t.Context(), fe1, deploy(time.Millisecond)), "another drain")
		_, err := c.Set(t.Context(), key, value, client.SetOptions{TTL: time.Second})
		must(t, err)
		must(t, operator(c, "ci").Drain(t.Context(), fe1, deploy(time.Minute)))
	})
}

// The host keeps a session, so that the drain cannot succeed.
func TestFailedDrainLeavesHostAsItWas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newNode(t)
		var onDrain atomic.Pointer[context.CancelFunc]
		startBalancer(t, func(r *reports.Report) {
			r.Hosts[0].Sessions = 1
			if cancel := onDrain.Load(); cancel != nil && !r.Hosts[0].Serves() {
				(*cancel)()
			}
		}, c)
		ci := operator(c, "ci")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		onDrain.Store(&cancel)
		if err := ci.Drain(ctx, fe1, deploy(time.Hour)); !errors.Is(err, context.Canceled) {
			t.Errorf("interrupted: %v", err)
		}
		wantMark(t, c, fe1, "-")
		for _, before := range []string{"-", "deploy"} {
			if before != "-" { // A failed deploy has left a broken host.
				must(t, ci.Drain(t.Context(), fe1, because(before)))
			}
			err := ci.Drain(t.Context(), fe1, deploy(time.Second))
			_, isLate := errors.AsType[*wait.Error](err)
			if _, hadNoTurn := errors.AsType[*wait.Error](err); !isLate && !hadNoTurn {
				t.Errorf("timed out: %v", err)
			}
			if m := wantMark(t, c, fe1, before); m.Run != "" {
				t.Errorf("not taken back: %+v", m)
			}
		}
	})
}

// After a restore, the registry has two drains that a load balancer knows to have ended. The operator may lack access to the other's.
func TestUndrainAfterRestoreWritesOnlyItsOwn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newNode(t), t.Context()
		const other = "/web/fe3"
		nodetest.Set(t, c, other, "10.0.1.1:81")
		startBalancer(t, nil, c)
		o := operator(c, "anna")
		keeper := member
		for key, reason := range map[string]string{fe1: "deploy", other: "repair"} {
			must(t, o.Drain(ctx, key, because(reason)))
			mark, err := c.Get(ctx, drain.Key(key), client.GetOptions{Versions: true})
			must(t, err)
			keeper.Newer = append(keeper.Newer, reports.Change{Key: drain.Key(key), Deleted: true, Version: mark.Node.Version})
		}
		nodetest.Set(t, c, keeper.Key(dirs.Reports), keeper.Text())
		must(t, o.Undrain(ctx, "10.0.1.1", afterDeploy))
		wantMark(t, c, fe1, "-")
		wantMark(t, c, other, "repair")
	})
}

// Load balancers keep a drain that the node has missed, until they see it deleted.
func TestUndrainAtAnOutdatedNode(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	start := nodetest.SetIndex(t, n.URL())
	c := nodetest.NewClient(t, nodetest.Outdated(t, n, start))
	must(t, operator(c, "anna").Undrain(t.Context(), fe1, drains.UndrainOptions{}))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for watch := c.Watch(drain.Key(fe1), client.WatchOptions{AfterIndex: start}); ; {
		change, err := watch.Next(ctx)
		must(t, err)
		if change.Action == client.ActionCompareAndDelete {
			return
		}
		if !drain.Parse(change.Node.Value).Over(time.Now()) {
			t.Errorf("the host was drained on the way: %s", change.Raw)
		}
	}
}

// The load balancer has lowered the weight of fe2.
func TestMinHealthyWithOutlier(t *testing.T) {
	t.Parallel()
	counted := traffic.Summary{Name: member.Name, Config: member.Config, Member: member.ID, Services: map[string]traffic.Service{
		"web": {Verdict: traffic.Answering, Hosts: map[netip.AddrPort]traffic.Host{netip.MustParseAddrPort(addr2): {Outlier: traffic.Errors}}},
	}}
	for name, tt := range map[string]struct {
		drained, target string
		minimum         int
		refusal         string
	}{
		"the other host":          {"", fe1, 1, fe2 + " does not count"},
		"the outlier":             {"", fe2, 1, ""},
		"below the minimum":       {"", fe2, 2, ""},
		"far below the minimum":   {"", fe2, 3, "would keep 1 healthy host"},
		"the outlier is the last": {fe1, fe2, 1, "would keep 0 healthy hosts"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newNode(t)
				nodetest.Set(t, c, counted.Key(dirs.Reports), counted.Text())
				startBalancer(t, func(r *reports.Report) { r.Service = "web" }, c)
				if tt.drained != "" {
					must(t, operator(c, "anna").Drain(t.Context(), tt.drained, because("disk")))
				}
				opts := deploy(5 * time.Second)
				opts.MinHealthy = tt.minimum
				err := operator(c, "ci").Drain(t.Context(), tt.target, opts)
				if tt.refusal == "" {
					must(t, err)
				} else {
					wantNoTurn(t, err, tt.refusal)
				}
			})
		})
	}
}

// The probation of fe2 never ends.
func TestMinHealthyWithProbation(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		target      string
		wait, takes time.Duration
	}{
		"the other host":  {fe1, 6 * time.Second, 3 * time.Second},
		"a short wait":    {fe1, 400 * time.Millisecond, 0},
		"the host itself": {fe2, time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newNode(t)
				startBalancer(t, func(r *reports.Report) { r.Probation = []netip.AddrPort{netip.MustParseAddrPort(addr2)} }, c)
				start := time.Now()
				must(t, operator(c, "ci").Drain(t.Context(), tt.target, deploy(tt.wait)))
				if took := time.Since(start); took < tt.takes || took > tt.takes+2*time.Second {
					t.Errorf("it took %v, want %v", took, tt.takes)
				}
			})
		})
	}
}

func TestMinHealthyNeedsEvidence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newNode(t)
		startBalancer(t, func(r *reports.Report) {
			r.Probation = []netip.AddrPort{netip.MustParseAddrPort(addr2)}
			r.Unproven = r.Probation
		}, c)
		wantNoTurn(t, operator(c, "ci").Drain(t.Context(), fe1, deploy(6*time.Second)), "too few good answers from "+fe2)
		must(t, operator(c, "ci").Drain(t.Context(), fe2, deploy(time.Second)))
	})
}

func TestMinHealthyInAnOutageNamesTheWayOut(t *testing.T) {
	t.Parallel()
	counted := traffic.Summary{Name: member.Name, Config: member.Config, Member: member.ID}
	counted.Services = map[string]traffic.Service{"web": {Verdict: traffic.Failing}}
	synctest.Test(t, func(t *testing.T) {
		c := newNode(t)
		nodetest.Set(t, c, counted.Key(dirs.Reports), counted.Text())
		startBalancer(t, func(r *reports.Report) { r.Service = "web" }, c)
		must(t, operator(c, "ci").Drain(t.Context(), fe1, deploy(time.Second)))
		wantNoTurn(t, operator(c, "ci").Drain(t.Context(), fe2, deploy(time.Second)), "without --min-healthy")
	})
}
