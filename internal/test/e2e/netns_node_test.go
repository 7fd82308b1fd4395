//go:build linux

package e2e

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/test/process"
	"rollcall/lbsync/lbtest"
)

// labNode is a node and, from start to kill, its process.
type labNode struct {
	lab  *lab
	name string
	addr string // IP
	url  string // for clients
	ns   string
	link string // the bridge's end of its link
	args []string

	program   string // "" for raceProgram
	clockFile string // of a program with a clock that can be wrong

	process *process.Process // nil while it does not run
	log     lbtest.Log       // of all its processes
}

// hasDataDir tells whether the node's indexes go on after a restart.
func (n *labNode) hasDataDir() bool { return slices.Contains(n.args, "--data-dir") }

// launch starts the process and returns at once.
func (n *labNode) launch() {
	n.lab.t.Helper()
	registry := cmp.Or(n.program, raceProgram(n.lab.t))
	args := []string{
		"ip", "netns", "exec", n.ns, registry, "serve", "--name", n.name,
		"--listen", n.addr + ":4001", "--gossip-listen", n.addr + ":7946",
	}
	if !slices.Contains(n.args, "--join") {
		args = append(args, "--join", n.lab.seeds())
	}
	n.process = &process.Process{
		Args: append(args, n.args...), Env: []string{"GORACE=atexit_sleep_ms=0", clockVariable + "=" + n.clockFile}, Output: &n.log,
		Patience: 20 * time.Second,
	}
	if err := n.process.Start(); err != nil {
		n.lab.t.Fatal(err)
	}
}

// start starts the process and waits until it listens.
func (n *labNode) start() {
	n.lab.t.Helper()
	before := len(n.log.Lines(nodeIsUp))
	n.launch()
	n.waitUp(before + 1)
}

// nodeIsUp is logged by a node that listens.
const nodeIsUp = `"msg":"node is up"`

// waitUp waits until a node has come up a number of times.
func (n *labNode) waitUp(times int) {
	n.lab.t.Helper()
	n.lab.eventually(30*time.Second, n.name+" is up", func() bool {
		if n.process.HasEnded() {
			n.lab.t.Fatalf("%s ended with code %d:\n%s", n.name, n.process.Wait(), n.text())
		}
		return len(n.log.Lines(nodeIsUp)) >= times
	})
}

// signal sends a signal.
func (n *labNode) signal(s syscall.Signal) {
	n.lab.t.Helper()
	if err := n.process.Signal(s); err != nil {
		n.lab.t.Fatalf("%s: %v", n.name, err)
	}
}

// kill ends the process without a warning.
func (n *labNode) kill() {
	n.lab.t.Helper()
	killed := time.Now()
	n.signal(syscall.SIGKILL)
	n.process.Wait()
	n.process = nil
	n.lab.check.Ended(n.name, killed, n.hasDataDir())
}

// wait waits for the end of a process that ends by itself and returns its exit code.
func (n *labNode) wait(within time.Duration) (code int) {
	n.lab.t.Helper()
	select {
	case <-n.process.Ended():
	case <-time.After(within):
		n.lab.t.Fatalf("%s goes on after %v", n.name, within)
	}
	code = n.process.Wait()
	n.process = nil
	return code
}

// cleanUp stops the process in good order, all at once with those of the other nodes.
func (n *labNode) cleanUp() {
	for _, other := range n.lab.nodes {
		if other.process != nil {
			_ = other.process.Signal(syscall.SIGTERM) // it may have ended
			_ = other.process.Signal(syscall.SIGCONT)
		}
	}
	n.lab.clerks.Wait()
	if n.process != nil {
		if code, err := n.process.End(syscall.SIGTERM); code != 0 || err != nil { // also after a data race
			n.lab.t.Errorf("%s ended with code %d, %v", n.name, code, err)
		}
	}
	if n == n.lab.nodes[0] {
		n.lab.t.Logf("looked at %d listings and events", n.lab.check.Looks())
	}
	if n.lab.t.Failed() {
		n.lab.t.Logf("%s logged:\n%s", n.name, n.text())
	}
}

// waitReady waits until the node serves.
func (n *labNode) waitReady() {
	n.lab.t.Helper()
	n.lab.eventually(30*time.Second, n.name+" is ready", func() bool {
		a, err := n.lab.ask(n, labPatience, http.MethodGet, "/readyz", "")
		return err == nil && a.status == http.StatusOK
	})
}

// members returns the names of the nodes that the node knows to be alive, sorted.
func (n *labNode) members() ([]string, error) {
	a, err := n.lab.ask(n, labPatience, http.MethodGet, "/v2/members", "")
	if err != nil {
		return nil, err
	}
	var all struct {
		Members []struct {
			Name         string
			MissingSince string
		} `json:"members"`
	}
	if err := json.Unmarshal(a.body, &all); err != nil {
		return nil, err
	}
	var names []string
	for _, m := range all.Members {
		if m.MissingSince == "" {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// waitMembers waits until exactly these nodes are alive to the node.
func (n *labNode) waitMembers(within time.Duration, want ...string) {
	n.lab.t.Helper()
	n.lab.eventually(within, n.name+" has the members "+strings.Join(want, " "), func() bool {
		got, err := n.members()
		return err == nil && slices.Equal(got, want)
	})
}

// text returns the log, of a long one its beginning and its end.
func (n *labNode) text() string {
	const most = 60
	lines := n.log.Lines()
	if len(lines) > 2*most {
		lines = slices.Concat(lines[:most], []string{"..."}, lines[len(lines)-most:])
	}
	return strings.Join(lines, "\n")
}
