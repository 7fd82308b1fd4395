package e2e

import (
	"fmt"
	"io"
	"net"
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
	hostDead       hostCondition = "dead"       // It refuses connections. Its agent runs.
	hostOverloaded hostCondition = "overloaded" // Pages and checks work, after overloadWait in its queue.
)

// overloadWait is longer than any check or probe waits.
const overloadWait = 4 * time.Second

var hostFaults = []hostCondition{hostFailsCheck, hostBroken, hostStandby, hostHanging, hostDead}

// A sharedHost is a web server behind all sides. Its page is its name.
type sharedHost struct {
	name, addr string
	condition  atomic.Pointer[hostCondition]
	server     *http.Server // nil while it is dead

	workers      workerPool
	endOverload  func()       // nil unless it is overloaded
	pageTime     atomic.Int64 // how long a page occupies a worker
	passedChecks atomic.Int64
}

func newSharedHost(t *testing.T, number int) *sharedHost {
	t.Helper()
	h := &sharedHost{name: fmt.Sprint("h", number), addr: "127.0.0.1:" + lbtest.FreePort(t), workers: newWorkerPool()}
	h.set(t, hostHealthy)
	t.Cleanup(func() { h.set(t, hostDead) })
	return h
}

func (h *sharedHost) set(t *testing.T, c hostCondition) {
	t.Helper()
	h.condition.Store(&c)
	if h.endOverload != nil {
		h.endOverload()
		h.endOverload = nil
	}
	if c == hostOverloaded {
		h.endOverload = h.workers.overload(overloadWait)
	}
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
	defer h.workers.take()()
	for *h.condition.Load() == hostHanging && r.Context().Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	if length, err := time.ParseDuration(r.URL.Query().Get("download")); err == nil {
		for began := time.Now(); time.Since(began) < length; time.Sleep(100 * time.Millisecond) {
			_, _ = w.Write(make([]byte, 8<<10)) // The client may have gone.
		}
		return
	}
	isCheck := r.URL.Path == "/healthz"
	if !isCheck {
		time.Sleep(time.Duration(h.pageTime.Load()))
	}
	switch c := *h.condition.Load(); {
	case c == hostHealthy, c == hostOverloaded, c == hostFailsCheck && !isCheck:
		if isCheck {
			h.passedChecks.Add(1)
		}
		w.WriteHeader(http.StatusOK)
	case c == hostStandby:
		w.WriteHeader(http.StatusTooManyRequests)
	default:
		w.WriteHeader(http.StatusInternalServerError)
	}
	_, _ = io.WriteString(w, h.name) // The client may have gone.
}

// askForPage returns the page that a visitor gets, or else what went wrong. The route is for the static side.
func askForPage(port string, visitor int, route splitRoute) string {
	return getPage(visitorClient(visitor), port, route)
}

// waitForPage is askForPage for a visitor who outwaits any queue.
func waitForPage(port string, visitor int, route splitRoute) string {
	c := visitorClient(visitor)
	c.Timeout = time.Minute
	return getPage(c, port, route)
}

// visitorClient returns a client with the visitor's own address.
func visitorClient(visitor int) *http.Client {
	from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(visitor/250), byte(1+visitor%250))}}
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: from.DialContext}}
}

func getPage(c *http.Client, port string, route splitRoute) string {
	req, err := http.NewRequest(http.MethodGet, "http://127.0.0.1:"+port+"/", http.NoBody)
	if err != nil {
		return err.Error()
	}
	req.Host = routedName
	route.tellStaticSide(req.Header)
	resp, err := c.Do(req)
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
