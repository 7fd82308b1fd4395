package e2e

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// The quick start's cluster is set up with a release, upgraded one machine at a time, and rolled back, as in docs/upgrade.md. No request
// fails, and drains work after each step.
func rollBothWays(t *testing.T, released, current string) {
	t.Helper()
	installed := filepath.Join(t.TempDir(), "registry")
	installProgram(t, released, installed)
	s := startSite(t, testsite.Options{Program: installed, Nodes: 3})
	b := s.addBalancer(t, withHAProxy)
	run := func(args ...string) {
		t.Helper()
		_, err := s.Run(t.Context(), args...)
		must(t, err)
	}

	type step struct {
		service *testsite.Service
		await   func()
	}
	var steps []step
	for _, n := range s.Nodes {
		steps = append(steps, step{n.Service, func() { awaitMembers(t, n, len(s.Nodes)) }})
	}
	steps = append(steps, step{b.Lbsync, func() {}})
	var keys []string
	var visits [2]atomic.Int64
	for i := range visits {
		addr := lbtest.Serve(t, "127.0.0.1:"+lbtest.FreePort(t), func(http.ResponseWriter, *http.Request) { visits[i].Add(1) })
		h, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: fmt.Sprint("vm", 4+i), Address: addr})
		must(t, err)
		must(t, h.Agent.Start())
		await := func() { run("applied", h.Key, "--healthy", "--timeout=1m") }
		await()
		keys, steps = append(keys, h.Key), append(steps, step{h.Agent, await})
	}

	load := lbtest.StartLoad(t, b.Port, 150)
	for _, program := range []string{current, released} {
		installProgram(t, program, installed)
		for _, one := range steps {
			_, err := one.service.End(syscall.SIGTERM)
			must(t, err, one.service.Start())
			nodetest.Eventually(t, "<nil>", func() string { return fmt.Sprint(checkProgram(one.service, installed)) })
			one.await()
			run("drain", keys[0], "--wait=1m")
			drained, other := visits[0].Load(), visits[1].Load()
			lbtest.Eventually(t, time.Minute, "the other host gets requests", func() bool { return visits[1].Load() > other+20 })
			if late := visits[0].Load() - drained; late > 0 {
				t.Errorf("%d requests after the drain that followed the restart of %s", late, one.service.LogFile)
			}
			run("undrain", keys[0], "--wait=1m")
		}
		slices.Reverse(steps)
	}
	wantNoFailures(t, load)
}

// hasInit reports whether a release can set up the quick start's cluster.
func hasInit(t *testing.T, program string) bool {
	t.Helper()
	return exec.CommandContext(t.Context(), program, "init", "--no-start", "--help").Run() == nil // --help alone succeeds for any command.
}

func wantNoFailures(t *testing.T, load *lbtest.Load) {
	t.Helper()
	failures := load.Stop()
	t.Logf("%d of %d requests have failed", len(failures), load.Done())
	if len(failures) > 0 {
		t.Errorf("%.1000q", failures)
	}
}

// awaitMembers runs "registry members" on a node's machine until it lists all nodes.
func awaitMembers(t *testing.T, n *testsite.Node, want int) {
	t.Helper()
	pollSlowly(t, time.Minute, n.Name+" lists all nodes", func() bool {
		out, err := n.Command(t.Context(), "members").Output()
		return err == nil && bytes.Count(out, []byte("https://")) == want
	})
}

// installProgram replaces a file as a package does, so that running processes keep the previous one.
func installProgram(t *testing.T, from, to string) {
	t.Helper()
	program, err := os.ReadFile(from)
	must(t, err)
	must(t, os.WriteFile(to+".new", program, 0o755), os.Rename(to+".new", to))
}

// checkProgram fails unless a service runs the present version of a file.
func checkProgram(s *testsite.Service, path string) error {
	running, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", s.PID()))
	if err == nil && running != path {
		return fmt.Errorf("it runs %s", running)
	}
	return err
}
