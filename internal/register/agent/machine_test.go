package agent

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A fakeMachine has to leave when a test says so.
type fakeMachine struct {
	mu     sync.Mutex // guards what follows
	notice string
	err    error
	asked  int
}

func (*fakeMachine) Describe(context.Context) (id, zone string, err error) { return "i-1", "z1", nil }

func (m *fakeMachine) Notice(context.Context) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asked++
	return m.notice, m.err
}

func (m *fakeMachine) say(notice string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notice, m.err, m.asked = notice, err, 0
}

// A machineTest is a host with two services on a machine. A balancer uses the first of them.
type machineTest struct {
	*fakeSite
	fakeMachine
	log  *lbtest.Log
	left atomic.Int32 // calls of Left
	end  func()
}

func newMachineTest(t *testing.T, notice string, err error) *machineTest {
	t.Helper()
	m := &machineTest{fakeSite: newFakeSite(t)}
	m.say(notice, err)
	m.report(t, "up 0", 0)
	log, logger := lbtest.NewLog(t)
	first, second := newSettings(), newSettings()
	second.Cloud, second.Key, second.Value = "aws", "/frontends/{instance_id}", `{"addr":"10.0.1.2","zone":"{zone}"}`
	h := &Host{
		Load: func() ([]Settings, error) { return []Settings{first, second}, nil }, Log: logger, Transport: m, departureID: "x",
		Machine: &m.fakeMachine,
		Left:    func(context.Context) error { m.left.Add(1); return errors.New("not permitted") },
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx, context.WithoutCancel(ctx)) }()
	m.log, m.end = log, func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	return m
}

// want waits some time, and fails if the registry then has other entries, or if Left was called more or less often.
func (m *machineTest) want(t *testing.T, after time.Duration, entries string, left int32) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var got []string
	resp, err := m.Get(t.Context(), "/frontends", client.GetOptions{Sorted: true})
	if err == nil {
		for _, n := range resp.Node.Nodes {
			got = append(got, n.Value)
		}
	}
	if text := strings.Join(got, " "); text != entries || m.left.Load() != left {
		t.Errorf("the entries are %q, want %q; %d calls of Left, want %d", text, entries, m.left.Load(), left)
	}
}

const (
	firstEntry  = "10.0.1.1:8080"
	secondEntry = `{"addr":"10.0.1.2","zone":"z1"}`
)

// A notice takes all services out once, however often it is read. Only when the last one has left may the cloud end the machine. The
// program goes on, and the services return with the end of the notice.
func TestMachineLeavesAndReturns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMachineTest(t, "", nil)
		m.want(t, time.Second, firstEntry+" "+secondEntry, 0)
		m.say("Terminated", nil)
		m.want(t, 10*time.Second, drained, 0)
		m.report(t, "drain 0", 0)
		m.want(t, 150*noticePause, "", 1)
		if m.asked < 150 {
			t.Errorf("the notice was read %d times", m.asked)
		}
		for line, want := range map[string]int{"msg=deregistered": 2, "cloud notice received; draining all services": 1, "not permitted": 1} {
			if n := strings.Count(m.log.String(), line); n != want {
				t.Errorf("%d log lines with %q, want %d", n, line, want)
			}
		}

		m.say("Standby", nil) // Another reason to leave: the cloud may wait for the machine again.
		m.want(t, 10*time.Second, "", 2)
		m.say("", nil)
		m.want(t, 10*time.Second, firstEntry+" "+secondEntry, 2)

		m.report(t, "up 0", 0)
		m.say("Terminated", nil)
		m.want(t, 10*time.Second, drained, 2)
		m.say("", nil)
		m.want(t, 10*time.Second, firstEntry+" "+secondEntry, 2)
		m.report(t, "drain 0", 0)
		m.want(t, time.Minute, firstEntry+" "+secondEntry, 2)
		m.end()
	})
}

// A machine that its group has given up, and keeps, does not register itself after a restart. It has nothing to complete.
func TestMachineThatHasToLeaveAtBoot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMachineTest(t, "Terminated", nil)
		m.want(t, time.Hour, "", 0)
		m.say("", nil)
		m.want(t, 10*time.Second, firstEntry+" "+secondEntry, 0)
		m.report(t, "drain 0", 0)
		m.end()
	})
}

// A metadata service that does not answer changes nothing, neither at boot nor later, and the log says so once.
func TestMetadataAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		away := errors.New("no answer")
		m := newMachineTest(t, "", away)
		m.want(t, time.Hour, firstEntry+" "+secondEntry, 0)
		m.report(t, "drain 0", 0)
		m.say("Terminated", nil)
		m.want(t, 10*time.Second, "", 1)
		m.say("", away)
		m.want(t, time.Hour, "", 1)
		if n := strings.Count(m.log.String(), "no answer"); n != 2 {
			t.Errorf("%d log lines for two times without answers", n)
		}
		m.end()
	})
}

// A machine that starts for a warm pool says that it is ready, and asks for requests only when it is in service.
func TestMachineForWarmPool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMachineTest(t, "Warmed:Stopped", nil)
		const warm = `{"addr":"10.0.1.1:8080","state":"drain"}`
		m.want(t, time.Minute, warm+` {"addr":"10.0.1.2","state":"drain","zone":"z1"}`, 0)
		if _, err := drain.Set(t.Context(), m.Client, "i-1", drain.Mark{}, 0); err != nil {
			t.Fatal(err)
		}
		m.want(t, time.Minute, warm, 0)
		m.say("", nil)
		m.want(t, 10*time.Second, firstEntry+" "+secondEntry, 0)
		m.report(t, "drain 0", 0)
		m.end()
	})
}
