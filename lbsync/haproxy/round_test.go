package haproxy

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

type testConnection struct {
	haproxyapi.Sender
	onClose func()
}

func (c testConnection) Close() { c.onClose() }

// runtimeOf returns an API whose stats socket is a simulation.
func runtimeOf(worker haproxyapi.Sender) *haproxyapi.Client {
	return &haproxyapi.Client{Stats: func() haproxyapi.Connection { return testConnection{oneByOne(worker), func() {}} }}
}

// asOperator sends commands as an operator would.
func asOperator(api *haproxyapi.Client) haproxyapi.Sender {
	return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
		_, replies, err := api.Ask(ctx, append([]string{command}, more...)...)
		return replies, err
	})
}

// through returns an API whose connections to the stats socket are wrapped.
func through(api *haproxyapi.Client, wrap func(next haproxyapi.Sender) haproxyapi.Sender) *haproxyapi.Client {
	return &haproxyapi.Client{Master: api.Master, Stats: func() haproxyapi.Connection {
		conn := api.Stats()
		return testConnection{wrap(conn), conn.Close}
	}}
}

// oneByOne splits batches.
func oneByOne(next haproxyapi.Sender) haproxyapi.Sender {
	return senderFunc(func(ctx context.Context, first string, more ...string) (string, error) {
		var replies strings.Builder
		for _, command := range append([]string{first}, more...) {
			reply, err := next.Send(ctx, command)
			if err != nil {
				return "", err
			}
			replies.WriteString(reply)
		}
		return replies.String(), nil
	})
}

func (r *liveRig) readWorker(t *testing.T) (worker *runningWorker, err error) {
	t.Helper()
	err = r.driver.runtime.Run(t.Context(), func(one *haproxyapi.Round) error {
		worker, err = readWorker(t.Context(), one)
		return err
	})
	return worker, err
}

// reloadAsOperator reloads behind the driver's back, and returns when only the new worker accepts clients.
func (r *liveRig) reloadAsOperator(t *testing.T) {
	t.Helper()
	previous, err := haproxyapi.ReloadByMaster(t.Context(), r.conf.MasterSocket, haproxyapi.MasterTimeout)
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "the previous worker stops", func() bool {
		info, _ := haproxyapi.Worker{Master: r.driver.master, PID: previous}.Send(t.Context(), haproxyapi.CmdInfo)
		return strings.Contains(info, haproxyapi.InfoStopping) || syscall.Kill(previous, 0) != nil
	})
	if r.afterReload != nil {
		r.afterReload()
	}
}

func (r *liveRig) awaitOneWorker(t *testing.T) {
	t.Helper()
	lbtest.Eventually(t, 5*time.Second, "the old workers exit before their idle timeout", func() bool {
		now, err := haproxyapi.ReadProcesses(t.Context(), r.driver.master)
		return err == nil && len(now.Workers)+len(now.Old) == 1
	})
}

// atEveryGap calls try with an API that reloads before its first command, then before its second, and so on.
func (r *liveRig) atEveryGap(t *testing.T, try func(api *haproxyapi.Client, gap int)) {
	t.Helper()
	plain := r.driver.runtime
	for gap := 0; ; gap++ {
		sent := 0
		count := func(next haproxyapi.Sender) haproxyapi.Sender {
			return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
				if command == haproxyapi.CmdProcesses { // A reload after it is the harder case.
					return next.Send(ctx, command)
				}
				if sent == gap {
					r.reloadAsOperator(t) //nolint:contextcheck // The command's deadline is not the operator's.
				}
				sent++
				return next.Send(ctx, command, more...)
			})
		}
		api := through(plain, func(next haproxyapi.Sender) haproxyapi.Sender { return oneByOne(count(next)) })
		if plain.Stats == nil {
			api = &haproxyapi.Client{Master: count(plain.Master)}
		}
		try(api, gap)
		r.awaitOneWorker(t)
		if sent <= gap || t.Failed() {
			t.Logf("%d gaps", gap)
			return
		}
	}
}

// wantVisits fails unless ten requests all arrive at a host.
func (r *liveRig) wantVisits(t *testing.T, h *checkedHost) {
	t.Helper()
	before := h.visits.Load()
	answers := lbtest.Answers(t.Context(), r.port, 10)
	if got := h.visits.Load() - before; got < 10 || len(answers) != 1 {
		t.Errorf("%s got %d of 10 requests; answers: %v", h.addr, got, answers)
	}
}

// A service's only host is replaced. No request fails after any command, and all arrive at the successor when Sync returns.
func TestReloadAtEveryGapOfASync(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"stats socket", "master"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
			r := newPoolsRig(t, "", withExtraLines("option httpchk GET /healthz"), old.addr)
			file := readFile(t, r.config)
			plain := r.driver.runtime
			if way == "master" {
				r.driver.runtime = &haproxyapi.Client{Master: r.visiting(t, r.driver.master, func(string) {})}
			} else {
				r.visitAfterEachCommand(t, func(string) {})
			}
			r.atEveryGap(t, func(api *haproxyapi.Client, gap int) {
				r.driver.runtime = plain
				r.mustBring(t, old.addr)
				r.driver.runtime = api
				r.mustBring(t, young.addr)
				r.wantVisits(t, young)
				if pid, _, _ := plain.Ask(t.Context()); pid != r.driver.servingPID {
					t.Errorf("gap %d: the result is that of a replaced worker", gap)
				}
				writeFile(t, r.config, file)
				r.reloadAsOperator(t)
			})
		})
	}
}

// The first worker needs no command. Each later one has loaded a file that lacks the host.
func TestReloadAtEveryGapOfAPlan(t *testing.T) {
	t.Parallel()
	r := newPoolsRig(t, "", config.Balancing{})
	file := r.render(t, newCheckedHost(t, "127.0.0.2", "a").addr)
	plain := r.driver.runtime
	r.atEveryGap(t, func(api *haproxyapi.Client, gap int) {
		r.driver.runtime = plain
		if _, err := r.driver.Sync(t.Context(), file); err != nil {
			t.Fatal(err)
		}
		r.driver.runtime = api
		plan, err := r.driver.Plan(t.Context(), file)
		if err != nil || r.only(t, "a") != (len(plan.Commands) == 0) {
			t.Errorf("gap %d: %+v, %v", gap, plan, err)
		}
	})
}

// A replaced worker accepts "set map". The map's file stays behind, as it does for a reload that has just read it.
func TestReloadAtEveryGapOfARouteChange(t *testing.T) {
	t.Parallel()
	blue, green := newCheckedHost(t, "127.0.0.2", "blue"), newCheckedHost(t, "127.0.0.3", "green")
	r := prepareLiveRig(t)
	r.conf.Services = []string{"blue", "green"}
	r.conf.RoutesMap = filepath.Join(r.dir, "routes.map")
	target, err := NewTarget(r.conf, r.options)
	if err != nil {
		t.Fatal(err)
	}
	r.driver = target.Driver.(*Driver)
	file, err := r.driver.Render([]pool.Pool{poolOf(t, "blue", blue.addr), poolOf(t, "green", green.addr)})
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, r.config, withoutSystemCAs(string(file)))
	writeFile(t, r.conf.RoutesMap, "127.0.0.1/ blue\n")
	r.launch(t)
	routes := target.RouteMap.(*routeMap)
	table := make(route.Table, 1)
	table[0].Name = "127.0.0.1"
	table[0].To = route.To("green")
	r.atEveryGap(t, func(api *haproxyapi.Client, gap int) {
		r.wantVisits(t, blue)
		routes.runtime = api
		routes.Backends(t.Context())
		if _, err := routes.Sync(t.Context(), table, nil, false); err != nil {
			t.Errorf("gap %d: %v", gap, err)
		}
		r.wantVisits(t, green)
		r.reloadAsOperator(t)
	})
}

// Each new worker has taken the sick host out when the poll continues.
func TestReloadAtEveryGapOfAHealthPoll(t *testing.T) {
	t.Parallel()
	host := newCheckedHost(t, "127.0.0.2", "host")
	host.sick.Store(true)
	r := newPoolsRig(t, "default-server inter 50ms fall 1000", config.Balancing{HTTPCheck: &config.HTTPCheck{Path: "/healthz"}}, host.addr)
	r.mustBring(t, host.addr)
	r.afterReload = func() { r.awaitHealth(t) }
	r.atEveryGap(t, func(api *haproxyapi.Client, _ int) {
		r.reloadAsOperator(t)
		r.driver.health.runtime = api
		r.driver.health.poll(t.Context(), []string{"frontends"})
		r.wantVisits(t, host)
	})
}

// Sync gives up with an error that leads to a reload with the new file, and reports no server.
func TestReloadInEveryRound(t *testing.T) {
	t.Parallel()
	host := newCheckedHost(t, "127.0.0.2", "host")
	r := newPoolsRig(t, "", config.Balancing{}, host.addr)
	r.driver.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender {
		return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
			if command == haproxyapi.CmdStat {
				r.reloadAsOperator(t) //nolint:contextcheck // The command's deadline is not the operator's.
			}
			return next.Send(ctx, command, more...)
		})
	})
	result, err := r.driver.Sync(t.Context(), r.render(t, host.addr))
	if !errors.Is(err, haproxyapi.ErrReplaced) || result.Servers != nil || r.driver.lastSeen.worker != nil ||
		r.reloads(t) != haproxyapi.MaxRounds {
		t.Errorf("%+v, %v after %d reloads", result, err, r.reloads(t))
	}
	r.awaitOneWorker(t)
	r.wantVisits(t, host)
}

// The operator allows one connection, and hardly any idle time. Others get their turn while a Sync waits for a slow first check.
func TestStrictStatsSettings(t *testing.T) {
	t.Parallel()
	old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
	r := newPoolsRig(t, "timeout check 30s", withExtraLines("option httpchk GET /healthz"), old.addr)
	writeFile(t, r.own, readFile(t, r.own)+"global\n stats maxconn 1\n stats timeout 300ms\n")
	r.reloadAsOperator(t)
	r.mustBring(t, old.addr)
	rounds := 0
	err := r.driver.runtime.Run(t.Context(), func(one *haproxyapi.Round) error {
		rounds++
		time.Sleep(500 * time.Millisecond)
		_, err := readWorker(t.Context(), one)
		return err
	})
	if err != nil || rounds != 1 {
		t.Errorf("%d rounds with a pause: %v", rounds, err)
	}
	r.slowDown(young)
	young.delay.Store(int64(successorTimeout / 2))
	r.keepServing(t)
	visits := lbtest.StartVisits(t, r.port)
	r.mustBring(t, young.addr)
	if polls := r.turns.polls.Load(); polls < 3 {
		t.Errorf("%d health polls during the wait", polls)
	}
	r.wantVisits(t, young)
	visits.Check(t)
}

func (r *liveRig) openRound(t *testing.T) *haproxyapi.Round {
	t.Helper()
	one, _, err := r.driver.runtime.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(one.Disconnect)
	return one
}

func signal(t *testing.T, pid int, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		t.Fatal(err)
	}
}

// A late reply is not taken for that of the next command, and a new connection does not lead to another worker.
func TestRoundAfterATimeout(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, nil, "127.0.0.2:1")
	one := r.openRound(t)
	signal(t, one.PID, syscall.SIGSTOP)
	lbtest.Eventually(t, waitLimit, "a command times out", func() bool {
		brief, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := one.Send(brief, haproxyapi.CmdStat)
		return errors.Is(err, os.ErrDeadlineExceeded)
	})
	signal(t, one.PID, syscall.SIGCONT)
	if reply, err := one.Send(t.Context(), cmdBackendNames); !strings.HasPrefix(reply, "# name\n") {
		t.Errorf("got %q, %v", reply, err)
	}
	one.Disconnect()
	r.reloadAsOperator(t)
	if reply, err := one.Send(t.Context(), cmdBackendNames); !errors.Is(err, haproxyapi.ErrReplaced) {
		t.Errorf("after a reload: %q, %v", reply, err)
	}
}

// The last worker is read through the master while it finishes its requests, and the reload that started it has not failed.
func TestSoftStopWithoutSuccessor(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, nil, "127.0.0.2:1")
	verify, err := r.driver.Reload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r.awaitOneWorker(t)
	client := r.openRound(t)
	signal(t, r.daemon.PID, syscall.SIGUSR1)
	lbtest.Eventually(t, waitLimit, "the worker is stopping", func() bool {
		info, _ := client.Send(t.Context(), haproxyapi.CmdInfo)
		return strings.Contains(info, haproxyapi.InfoStopping)
	})
	if err := verify(t.Context()); err != nil {
		t.Error(err)
	}
	result := r.bring(t, "127.0.0.2:1")
	if !result.Running || len(result.Servers) != 1 {
		t.Errorf("%+v", result)
	}
	if _, err := r.driver.Reload(t.Context()); !errors.Is(err, errStopping) {
		t.Errorf("a reload during the soft stop: %v", err)
	}
}

// The master outlives its last worker for a moment. A reload in that moment would start HAProxy again.
func TestReloadsWhileTheLastWorkerExits(t *testing.T) {
	t.Parallel()
	for round := range 6 {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			t.Parallel()
			r := newLiveRig(t, nil, "127.0.0.2:1")
			client := r.openRound(t)
			signal(t, r.daemon.PID, syscall.SIGUSR1)
			lbtest.Eventually(t, waitLimit, "the worker is stopping", func() bool {
				info, _ := client.Send(t.Context(), haproxyapi.CmdInfo)
				return strings.Contains(info, haproxyapi.InfoStopping)
			})
			time.AfterFunc(20*time.Millisecond, client.Disconnect)
			err := errStopping
			for errors.Is(err, errStopping) {
				_, err = r.driver.Reload(t.Context())
			}
			if err == nil {
				t.Error("HAProxy runs again")
			}
		})
	}
}

// With "grace", a worker that is stopping still accepts visitors. It gets the changes until it has a successor.
func TestSoftStopWithGrace(t *testing.T) {
	t.Parallel()
	old := newCheckedHost(t, "127.0.0.2", "old")
	young := newCheckedHost(t, "127.0.0.3", "young")
	r := newPoolsRig(t, "", config.Balancing{}, old.addr)
	writeFile(t, r.own, readFile(t, r.own)+"global\n grace 5m\n")
	r.reloadAsOperator(t)
	r.awaitOneWorker(t)
	r.mustBring(t, old.addr)
	witness := r.openRound(t)
	signal(t, r.daemon.PID, syscall.SIGUSR1)
	lbtest.Eventually(t, waitLimit, "the worker is stopping", func() bool {
		info, _ := witness.Send(t.Context(), haproxyapi.CmdInfo)
		return strings.Contains(info, haproxyapi.InfoStopping)
	})
	r.bring(t, young.addr)
	r.wantVisits(t, young)
	withoutMaster := &haproxyapi.Client{Stats: r.driver.runtime.Stats}
	if err := withoutMaster.Run(t.Context(), func(*haproxyapi.Round) error { return nil }); err != nil {
		t.Errorf("a round without the master's socket: %v", err)
	}

	inGrace := r.openRound(t)
	r.reloadAsOperator(t)
	if err := inGrace.Finish(t.Context(), nil); !errors.Is(err, haproxyapi.ErrReplaced) {
		t.Errorf("a round across the reload: %v", err)
	}
	for range 10 {
		if pid, _, err := r.driver.runtime.Ask(t.Context()); err != nil || pid == witness.PID {
			t.Fatalf("after the reload of worker %d: got %d, %v", witness.PID, pid, err)
		}
	}
}

// Without "prompt", all that a client sends is one command. Some versions of HAProxy need its last line feed.
func TestRelayPassesPlainCommands(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, nil, "127.0.0.2:1")
	path := filepath.Join(r.dir, "relay")
	relay := lbtest.NewRelay(t, path, r.conf.RuntimeSocket)
	texts := []string{"show info\n", "show info", "show info <<\npayload\n\n"}
	for _, text := range texts {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, text)
		_ = conn.CloseWrite()
		reply, err := io.ReadAll(conn)
		conn.Close()
		if strings.HasSuffix(text, "\n") && !strings.Contains(string(reply), "Name: HAProxy\n") {
			t.Errorf("%q: got %q, %v", text, reply, err)
		}
	}
	if got := relay.Commands(); !slices.Equal(got, texts) {
		t.Errorf("got %q, want %q", got, texts)
	}
}

func TestReloadWithoutAMasterDuringASync(t *testing.T) {
	t.Parallel()
	old, young := newCheckedHost(t, "127.0.0.2", "old"), newCheckedHost(t, "127.0.0.3", "young")
	r := prepareLiveRig(t)
	r.conf.MasterSocket = ""
	r.driver = r.newDriver(t)
	writeFile(t, r.config, withoutSystemCAs(string(r.render(t, old.addr))))
	program := lbtest.Program(t, "haproxy")
	first := lbtest.Start(t, program, "-f", r.config)
	lbtest.Eventually(t, waitLimit, "HAProxy serves", func() bool { return r.only(t, "old") })
	witness := r.openRound(t)
	reload := sync.OnceFunc(func() {
		lbtest.Start(t, program, "-f", r.config, "-sf", strconv.Itoa(first.PID))
		lbtest.Eventually(t, waitLimit, "the first process stops", func() bool { return witness.CheckServing(t.Context()) != nil })
	})
	r.visitAfterEachCommand(t, func(string) { reload() })
	r.mustBring(t, young.addr)
	r.wantVisits(t, young)
}

func TestBatchThatFillsBothBuffers(t *testing.T) {
	t.Parallel()
	one := newLiveRig(t, nil, "127.0.0.2:1").openRound(t)
	commands := slices.Repeat([]string{haproxyapi.CmdInfo + strings.Repeat(" ", 1000)}, 1000)
	replies, err := one.Send(t.Context(), commands[0], commands[1:]...)
	if n := strings.Count(replies, "Name: HAProxy\n"); n != len(commands) {
		t.Errorf("%d replies, %v", n, err)
	}
}

// After lbsync's reload, the previous worker answers at the stats socket for a while, and does not say that it is stopping.
func TestRoundSkipsThePreviousWorker(t *testing.T) {
	t.Parallel()
	for delay, wantPID := range map[time.Duration]int{0: 2, haproxyapi.HandoverTimeout / 2: 2, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			d := &Driver{runtime: runtimeOf(senderFunc(func(ctx context.Context, command string, _ ...string) (string, error) {
				if time.Since(began) < delay {
					return (&simulatedWorker{pid: 1}).Send(ctx, command)
				}
				return (&simulatedWorker{pid: 2}).Send(ctx, command)
			}))}
			if err := d.verifyGeneration(runtimeOf(&simulatedWorker{pid: 2}), "", 1)(t.Context()); err != nil {
				t.Fatal(err)
			}
			pid, _, err := d.runtime.Ask(t.Context())
			if err != nil || pid != wantPID || time.Since(began) != min(delay, haproxyapi.HandoverTimeout) {
				t.Errorf("it answers for %v: got %d, %v after %v", delay, pid, err, time.Since(began))
			}
		})
	}
}

// Polls that follow each other closely must not keep an old answer fresh.
func TestFrequentPollsNoticeAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		worker := &simulatedWorker{pid: 1}
		d := &Driver{runtime: runtimeOf(worker)}
		d.Restarted(t.Context())
		worker.pid++
		for began := time.Now(); !d.Restarted(t.Context()); time.Sleep(time.Millisecond) {
			if time.Since(began) > haproxyapi.FreshOpening {
				t.Fatal("the reload is not noticed")
			}
		}
	})
}
