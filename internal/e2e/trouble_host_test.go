package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/child/childtest"
	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

const (
	troubleTTL  = 2 * time.Second
	troubleHold = 2 * time.Second // max_hold
)

// A troubleHost is a web server and its agent, which live and die apart from each other.
type troubleHost struct {
	sync.Mutex // Held by the trouble that stops something of the host.

	name, key string
	ip        string
	dir       string // with the agent's settings and the program of its check
	byProgram bool   // The check is a program, not a request.
	site      *troubleSite
	agent     *nodetest.Process

	mu    sync.Mutex // guards what follows
	addr  string
	web   *http.Server
	wrong bool // The agent has a wrong check.

	sick     atomic.Bool // The check fails.
	released atomic.Bool // No balancer uses the host, as lbsync says.
	visits   atomic.Int64
	late     atomic.Int64 // visits while it was released
}

func newTroubleHost(t *testing.T, s *troubleSite, number int, byProgram bool) *troubleHost {
	t.Helper()
	name := fmt.Sprint("fe", number)
	h := &troubleHost{name: name, key: "/services/web/" + name, ip: fmt.Sprint("127.0.0.", 10+number), dir: s.dir.File(name), byProgram: byProgram, site: s}
	if err := os.Mkdir(h.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	childtest.WriteScript(t, filepath.Join(h.dir, "check"), "#!/bin/sh\ntest ! -e \"$0.fails\"\n")
	h.agent = newProgram(t, s.log, "register", "--dir", h.dir, "--endpoints", s.url, fmt.Sprint("--ttl=", troubleTTL),
		"--check-interval=200ms", "--check-timeout=5s", "--drain-timeout=20s", "--rise=2", "--fall=2")
	t.Cleanup(h.stopWeb)
	h.move(t)
	h.startWeb(t)
	h.agent.Run(t)
	return h
}

func (h *troubleHost) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o600); err != nil {
		t.Error(err)
	}
}

// setCheckMode says who may run the program of the check.
func (h *troubleHost) setCheckMode(t *testing.T, mode os.FileMode) {
	t.Helper()
	if err := os.Chmod(filepath.Join(h.dir, "check"), mode); err != nil {
		t.Error(err)
	}
}

// setSick has the check fail, or be good again. The web server works all the time.
func (h *troubleHost) setSick(t *testing.T, sick bool) {
	t.Helper()
	h.sick.Store(sick)
	if sick {
		h.write(t, "check.fails", "")
		return
	}
	_ = os.Remove(filepath.Join(h.dir, "check.fails")) // Another trouble may have ended just now.
}

// setWrong gives the agent a check that can never be good, or the right one.
func (h *troubleHost) setWrong(t *testing.T, wrong bool) {
	t.Helper()
	h.mu.Lock()
	h.wrong = wrong
	h.configure(t)
	h.mu.Unlock()
	hangup(h.agent)
}

// move gives the host another port, which counts from the next start on.
func (h *troubleHost) move(t *testing.T) {
	t.Helper()
	port := lbtest.FreePort(t)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addr = net.JoinHostPort(h.ip, port)
	h.configure(t)
}

// configure writes the agent's settings. The caller holds mu.
func (h *troubleHost) configure(t *testing.T) {
	t.Helper()
	check := "http://" + h.addr + "/healthz"
	switch {
	case h.wrong:
		check = "http://" + h.addr + "/wrong"
	case h.byProgram:
		check = filepath.Join(h.dir, "check")
	}
	h.write(t, "web.new", fmt.Sprintf("key: %s\nvalue: %s\ncheck: %s\n", h.key, h.addr, check))
	if err := os.Rename(filepath.Join(h.dir, "web.new"), filepath.Join(h.dir, "web.yaml")); err != nil {
		t.Error(err)
	}
}

func (h *troubleHost) startWeb(t *testing.T) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	var err error
	if h.web, err = ports.Serve(t.Context(), h.addr, h); err != nil {
		t.Error(err)
	}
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

// kill ends all of the host, as a loss of power does.
func (h *troubleHost) kill(t *testing.T) {
	t.Helper()
	began := time.Now()
	h.stopWeb()
	h.site.noteKill(began)
	h.agent.Stop(t, syscall.SIGKILL)
}

// boot starts a host that was killed or shut down.
func (h *troubleHost) boot(t *testing.T) {
	t.Helper()
	h.startWeb(t)
	h.agent.Run(t)
}

// shutDown stops the host as an init system does: the agent first.
func (h *troubleHost) shutDown(t *testing.T) {
	t.Helper()
	h.agent.Stop(t, syscall.SIGTERM)
	h.stopWeb()
}

// ServeHTTP answers the agent, HAProxy's check and clients.
func (h *troubleHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/healthz":
		if h.sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	case "/ready":
		if h.site.unready.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	case "/":
		if r.UserAgent() == "rollcall-lbsync" { // A probe is no visit.
			return
		}
		h.visits.Add(1)
		if h.released.Load() {
			h.late.Add(1)
		}
		time.Sleep(5 * time.Millisecond) // Some requests are under way at each moment.
	default:
		http.NotFound(w, r)
	}
}
