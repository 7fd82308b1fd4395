package e2e

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// troubleHostOptions describe a troubleHost.
type troubleHostOptions struct {
	name, service string
	ip            string // Default: 127.0.0.1.
	byProgram     bool   // The check is a program, not a request.
	agent         string // settings of the agent
}

// A troubleHost is an application and its agent, which live and die apart from each other.
type troubleHost struct {
	sync.Mutex // Held by the trouble that stops something of the host.
	*host

	byProgram bool

	mu    sync.Mutex // held while the agent's file changes
	wrong bool       // The agent has a wrong check; guarded by mu.

	recovered atomic.Int64 // when its check was last set right or made good, in Unix nanoseconds
}

// joinTroubleHost returns a host that has not booted yet.
func joinTroubleHost(t *testing.T, s *site, o troubleHostOptions) (*troubleHost, error) {
	t.Helper()
	app := testsite.AppOptions{Name: o.name, Service: o.service, IP: o.ip, Workers: workersPerHost}
	h := &troubleHost{host: newHost(t, app), byProgram: o.byProgram}
	h.SetPageTime(5 * time.Millisecond) // Some requests are under way at each moment.
	if err := s.join(t.Context(), h.host, o.agent); err != nil {
		return nil, err
	}
	childtest.WriteScript(t, h.Path("check"), "#!/bin/sh\ntest ! -e \"$0.fails\"\n")
	h.configure(t)
	return h, nil
}

// setUnready has HAProxy's check fail, or pass again.
func (h *troubleHost) setUnready(isUnready bool) { h.SetUnready(isUnready, "/ready") }

// setCheckMode says who may run the program of the check.
func (h *troubleHost) setCheckMode(t *testing.T, mode os.FileMode) {
	t.Helper()
	noError(t, os.Chmod(h.Path("check"), mode))
}

// setSick has the agent's check fail, or be good again. The web server works all the time.
func (h *troubleHost) setSick(t *testing.T, sick bool) {
	t.Helper()
	h.SetUnready(sick, testsite.CheckPath)
	if sick {
		noError(t, os.WriteFile(h.Path("check.fails"), nil, 0o600))
		return
	}
	_ = os.Remove(h.Path("check.fails")) // Another trouble may have ended just now.
	h.recovered.Store(time.Now().UnixNano())
}

// hasFailedWithin reports whether the agent's check fails, or has done so a short time ago.
func (h *troubleHost) hasFailedWithin(d time.Duration) bool {
	_, err := os.Stat(h.Path("check.fails"))
	h.mu.Lock()
	defer h.mu.Unlock()
	return err == nil || h.wrong || time.Since(time.Unix(0, h.recovered.Load())) < d
}

// setWrong gives the agent a check that can never be good, or the right one.
func (h *troubleHost) setWrong(t *testing.T, wrong bool) {
	t.Helper()
	h.mu.Lock()
	h.wrong = wrong
	h.recovered.Store(time.Now().UnixNano())
	h.configure(t)
	h.mu.Unlock()
	h.Agent.Reload()
}

// move gives the host another port, which counts from the next start on.
func (h *troubleHost) move(t *testing.T) {
	t.Helper()
	port := lbtest.FreePort(t)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Move(port)
	h.configure(t)
}

// configure writes the agent's settings. The caller holds mu, if others know the host.
func (h *troubleHost) configure(t *testing.T) {
	t.Helper()
	check := "http://" + h.Addr() + testsite.CheckPath
	switch {
	case h.wrong:
		check = "http://" + h.Addr() + testsite.MissingPath
	case h.byProgram:
		check = h.Path("check")
	}
	noError(t, h.Configure(fmt.Sprintf("{value: %q, check: %q}", h.Addr(), check)))
}

// boot starts the application and the agent.
func (h *troubleHost) boot(t *testing.T) {
	t.Helper()
	h.set(t, testsite.Healthy)
	noError(t, h.Agent.Start())
}

// shutDown stops the host as an init system does: the agent first.
func (h *troubleHost) shutDown(t *testing.T) {
	t.Helper()
	endService(t, h.Agent, syscall.SIGTERM)
	h.set(t, testsite.Dead)
}
