package haproxy

import (
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// An agentRig is a rig with two hosts, each with an agent that HAProxy asks every 50 ms.
type agentRig struct {
	*liveRig
	one, two string
	asked    [2]atomic.Int64 // how often each agent has answered
}

func newAgentRig(t *testing.T, answer string) *agentRig {
	t.Helper()
	r := &agentRig{one: lbtest.NewBackend(t, "one", "127.0.0.2").Addr, two: lbtest.NewBackend(t, "two", "127.0.0.3").Addr}
	port := lbtest.FreePort(t)
	for i, ip := range []string{"127.0.0.2", "127.0.0.3"} {
		listener, err := net.Listen("tcp", net.JoinHostPort(ip, port))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = listener.Close() })
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				_, _ = io.WriteString(conn, answer+"\n")
				_ = conn.Close()
				r.asked[i].Add(1)
			}
		}()
	}
	extra := map[string]string{"haproxy": "default-server agent-check agent-inter 50ms agent-port " + port}
	r.liveRig = newPoolsRig(t, "", config.Balancing{Extra: extra}, r.one, r.two)
	return r
}

// awaitAgent waits until HAProxy has had time to ask all agents again.
func (r *agentRig) awaitAgent(t *testing.T, i int) {
	t.Helper()
	before := r.asked[i].Load()
	lbtest.Eventually(t, waitLimit, "HAProxy asks the agent", func() bool { return r.asked[i].Load() > before+3 })
}

func (r *agentRig) weightOf(t *testing.T, addr string) int {
	t.Helper()
	worker, err := r.readWorker(t)
	if err != nil {
		t.Fatal(err)
	}
	return worker.backends["frontends"][server(t, addr).Name()].weight
}

// An agent on the host changes the server's weight, and lbsync leaves that alone until the entry changes.
func TestAgentSetsTheWeight(t *testing.T) {
	t.Parallel()
	r := newAgentRig(t, "30%")
	r.mustBring(t, r.one, r.two)
	lbtest.Eventually(t, waitLimit, "the agents have set both weights", func() bool {
		return r.weightOf(t, r.one) == 30 && r.weightOf(t, r.two) == 30
	})
	if again := r.mustBring(t, r.one, r.two); again.Commands != 0 {
		t.Errorf("%d commands against what the agents have set", again.Commands)
	}
}

// An agent's word does not bring a host back that has left, and counts again when the host has come back.
func TestAgentOfAHostThatLeaves(t *testing.T) {
	t.Parallel()
	for _, answer := range []string{"ready", "50%"} {
		for _, state := range []string{"drain", "down", "gone"} {
			t.Run(answer+"/"+state, func(t *testing.T) {
				t.Parallel()
				r := newAgentRig(t, answer)
				r.mustBring(t, r.one, r.two)
				r.awaitAgent(t, 1)
				left := []string{r.one}
				if state != "gone" {
					left = append(left, fmt.Sprintf(`{"addr":%q,"state":%q}`, r.two, state))
				}
				for _, between := range []string{"nothing", "restart of lbsync", "reload"} {
					r.mustBring(t, left...)
					switch between {
					case "restart of lbsync":
						r.driver = r.newDriver(t)
						r.mustBring(t, left...)
					case "reload":
						if err := r.reload(t); err != nil {
							t.Fatal(err)
						}
						r.mustBring(t, left...)
					}
					r.awaitAgent(t, 0)
					if !r.only(t, "one") {
						t.Errorf("%s in between: the host still gets requests", between)
					}
					r.mustBring(t, r.one, r.two)
					r.awaitAgent(t, 1)
					if !r.only(t, "one", "two") {
						t.Errorf("%s in between: the host gets no requests after its return", between)
					}
				}
			})
		}
	}
}

// An agent sets the server's connection limit, and lbsync leaves that alone until the entry has another one.
func TestAgentSetsTheLimit(t *testing.T) {
	t.Parallel()
	r := newAgentRig(t, "maxconn:7")
	r.mustBring(t, r.one, r.two)
	for _, when := range []string{"at first", "after a restart of lbsync"} {
		r.awaitAgent(t, 0)
		if again := r.mustBring(t, r.one, r.two); again.Commands != 0 {
			t.Errorf("%s: %d commands against what the agents have set", when, again.Commands)
		}
		r.driver = r.newDriver(t)
	}
	limited := fmt.Sprintf(`{"addr":%q,"maxconn":3}`, r.two)
	for _, want := range []int{1, 0} {
		r.awaitAgent(t, 1)
		if got := r.mustBring(t, r.one, limited); got.Commands != want {
			t.Errorf("%d commands for the entry's limit, want %d", got.Commands, want)
		}
	}
}

// The agent may end that at any time. A restarted lbsync must not take it for a drain of its own, which only the registry can end.
func TestAgentsDrainCountsAsEnabled(t *testing.T) {
	t.Parallel()
	r := newAgentRig(t, "drain")
	r.mustBring(t, r.one, r.two)
	r.awaitAgent(t, 0)
	if got := r.driver.enabled(t.Context())["frontends"]; len(got) != 2 {
		t.Errorf("enabled are %v, want both hosts", got)
	}
}
