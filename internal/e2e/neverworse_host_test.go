package e2e

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

// A hostCondition is how a host answers checks and clients. Only a healthy host passes its check.
type hostCondition string

const (
	hostHealthy    hostCondition = "healthy"
	hostFailsCheck hostCondition = "fails-check" // Its pages work.
	hostBroken     hostCondition = "broken"      // It answers 500.
	hostStandby    hostCondition = "standby"     // It answers 429: another host has the active role.
	hostHanging    hostCondition = "hanging"
	hostDead       hostCondition = "dead" // It refuses connections. Its agent runs.
)

var hostFaults = []hostCondition{hostFailsCheck, hostBroken, hostStandby, hostHanging, hostDead}

// A sharedHost is a web server behind all sides. Its page is its name.
type sharedHost struct {
	name, addr string
	condition  atomic.Pointer[hostCondition]
	server     *http.Server // nil while it is dead
}

func newSharedHost(t *testing.T, number int) *sharedHost {
	t.Helper()
	h := &sharedHost{name: fmt.Sprint("h", number), addr: fmt.Sprintf("127.0.0.%d:%s", 40+number, lbtest.FreePort(t))}
	h.set(t, hostHealthy)
	t.Cleanup(func() { h.set(t, hostDead) })
	return h
}

func (h *sharedHost) set(t *testing.T, c hostCondition) {
	t.Helper()
	h.condition.Store(&c)
	var err error
	switch {
	case c == hostDead && h.server != nil:
		err = h.server.Close()
		h.server = nil
	case c != hostDead && h.server == nil:
		h.server, err = ports.Serve(t.Context(), h.addr, h)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// ServeHTTP answers checks and clients.
func (h *sharedHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for *h.condition.Load() == hostHanging && r.Context().Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	switch c := *h.condition.Load(); {
	case c == hostHealthy, c == hostFailsCheck && r.URL.Path != "/healthz":
		w.WriteHeader(http.StatusOK)
	case c == hostStandby:
		w.WriteHeader(http.StatusTooManyRequests)
	default:
		w.WriteHeader(http.StatusInternalServerError)
	}
	_, _ = io.WriteString(w, h.name) // The client may have gone.
}

var pageClient = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// askForPage returns the page that a client gets, or else what went wrong.
func askForPage(port string) string {
	resp, err := pageClient.Get("http://127.0.0.1:" + port + "/")
	if err != nil {
		return "no answer"
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp.Status
	}
	return string(page)
}
