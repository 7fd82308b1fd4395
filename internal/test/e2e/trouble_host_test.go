package e2e

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

// These name the host that has answered, and its service.
const answererHeader, serviceHeader = "Answerer", "Service"

// troubleHostOptions describe a troubleHost.
type troubleHostOptions struct {
	name, service string
	ip            string // Default: 127.0.0.1.
	byProgram     bool   // The check is a program, not a request.
	agent         string // settings of the agent
}

// A troubleHost is a web server and its agent, which live and die apart from each other.
type troubleHost struct {
	sync.Mutex // Held by the trouble that stops something of the host.
	*testsite.Host

	options troubleHostOptions
	workers workerPool

	mu    sync.Mutex // guards what follows
	addr  string
	web   *http.Server
	wrong bool // The agent has a wrong check.

	sick     atomic.Bool // The agent's check fails.
	unready  atomic.Bool // HAProxy's check fails.
	released atomic.Bool // No balancer uses the host, as lbsync says.
	visits   atomic.Int64
	late     atomic.Int64 // visits while it was released
}

// joinTroubleHost returns a host that has not booted yet.
func joinTroubleHost(t *testing.T, s *testsite.Site, o troubleHostOptions) (_ *troubleHost, err error) {
	t.Helper()
	o.ip = cmp.Or(o.ip, "127.0.0.1")
	h := &troubleHost{options: o, workers: newWorkerPool(), addr: net.JoinHostPort(o.ip, lbtest.FreePort(t))}
	if h.Host, err = s.JoinHost(t.Context(), testsite.HostOptions{Name: o.name, Service: o.service, Address: h.addr, Check: "/healthz"}); err != nil {
		return nil, err
	}
	t.Cleanup(h.stopWeb)
	childtest.WriteScript(t, h.Path("check"), "#!/bin/sh\ntest ! -e \"$0.fails\"\n")
	h.configure(t)
	return h, h.Configure(o.agent)
}

// setCheckMode says who may run the program of the check.
func (h *troubleHost) setCheckMode(t *testing.T, mode os.FileMode) {
	t.Helper()
	noError(t, os.Chmod(h.Path("check"), mode))
}

// setSick has the agent's check fail, or be good again. The web server works all the time.
func (h *troubleHost) setSick(t *testing.T, sick bool) {
	t.Helper()
	h.sick.Store(sick)
	if sick {
		noError(t, os.WriteFile(h.Path("check.fails"), nil, 0o600))
		return
	}
	_ = os.Remove(h.Path("check.fails")) // Another trouble may have ended just now.
}

// setWrong gives the agent a check that can never be good, or the right one.
func (h *troubleHost) setWrong(t *testing.T, wrong bool) {
	t.Helper()
	h.mu.Lock()
	h.wrong = wrong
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
	h.addr = net.JoinHostPort(h.options.ip, port)
	h.configure(t)
}

// configure writes the agent's settings. The caller holds mu, if others know the host.
func (h *troubleHost) configure(t *testing.T) {
	t.Helper()
	check := "http://" + h.addr + "/healthz"
	switch {
	case h.wrong:
		check = "http://" + h.addr + "/wrong"
	case h.options.byProgram:
		check = h.Path("check")
	}
	noError(t, h.Configure(fmt.Sprintf("{value: %q, check: %q}", h.addr, check)))
}

// stopWeb ends the web server and its connections at once.
func (h *troubleHost) stopWeb() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.web != nil {
		_ = h.web.Close() // Requests under way fail.
		h.web = nil
	}
}

// boot starts the web server and the agent.
func (h *troubleHost) boot(t *testing.T) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	var err error
	h.web, err = ports.Serve(t.Context(), h.addr, h)
	noError(t, err, h.Agent.Start())
}

// shutDown stops the host as an init system does: the agent first.
func (h *troubleHost) shutDown(t *testing.T) {
	t.Helper()
	endService(t, h.Agent, syscall.SIGTERM)
	h.stopWeb()
}

// ServeHTTP answers the agent, HAProxy's check and clients.
func (h *troubleHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isLate := h.released.Load()
	defer h.workers.take()()
	switch r.URL.Path {
	case "/healthz":
		if h.sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	case "/ready":
		if h.unready.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	case "/wrong":
		http.NotFound(w, r)
	default:
		if r.UserAgent() == "rollcall-lbsync" { // A probe is no visit.
			return
		}
		h.visits.Add(1)
		if isLate {
			h.late.Add(1)
		}
		w.Header().Set(answererHeader, h.options.name)
		w.Header().Set(serviceHeader, h.options.service)
		time.Sleep(5 * time.Millisecond) // Some requests are under way at each moment.
	}
}
