package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest/ports"
)

const (
	// badPath gives 500 at every host. socketPath opens a WebSocket.
	badPath, socketPath = "/bad", "/socket"
	// These are the example of RFC 6455.
	socketKey, socketAccept = "dGhlIHNhbXBsZSBub25jZQ==", "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="

	sideHeader = "X-Side" // the network of the side that a request or a peer's check comes from
	idHeader   = "X-Id"   // unique to a POST
	workHeader = "X-Work" // the time that a healthy host needs

	// A host with a capacity answers 503 to a request that would wait for longer than maxQueue.
	maxQueue = 500 * ms
)

// An answer is an HTTP status, or one of these.
type answer int

const (
	works answer = iota
	closes
	hangs // until the host's next change
)

// A fault is how a host behaves. The zero value is a healthy host without limits.
type fault struct {
	page, check answer
	spared      float64       // the share of pages that work nevertheless
	slowdown    float64       // the factor for the work of a page
	warmUp      time.Duration // The slowdown fades within this time.
	delay       time.Duration // of each answer
	pause       time.Duration // from the start of the fault to the first answer
	capacity    int           // pages a second, for each side separately
	refuses     bool          // Its port is closed.
	isOff       bool          // Its packets are dropped, and its agent is frozen.
}

// A sharedHost is a web server behind all sides.
type sharedHost struct {
	port   int
	seen   *hostLog
	agent  *testsite.Service
	server *http.Server // nil while it refuses connections

	mu     sync.Mutex // guards the fields below
	fault  fault
	since  time.Time
	freeAt map[string]time.Time // when each side's queue is empty
}

func (h *sharedHost) addr() string { return fmt.Sprint("127.0.0.1:", h.port) }

// set replaces the fault.
func (h *sharedHost) set(ctx context.Context, f fault) (err error) {
	h.mu.Lock()
	wasOff := h.fault.isOff
	h.fault = f
	h.since = time.Now()
	h.mu.Unlock()
	switch {
	case f.isOff != wasOff:
		err = h.switchPower(ctx, f.isOff)
	case f.refuses:
		h.stop()
	case h.server == nil:
		h.server, err = ports.Serve(ctx, h.addr(), h)
	}
	return err
}

func (h *sharedHost) switchPower(ctx context.Context, isOff bool) error {
	rules := "delete table ip off%d"
	signal := syscall.SIGCONT
	if isOff {
		rules = "table ip off%d { chain input { type filter hook input priority 0; tcp dport %[1]d drop; tcp sport %[1]d drop; }; }"
		signal = syscall.SIGSTOP
	}
	out, err := exec.CommandContext(ctx, "nft", fmt.Sprintf(rules, h.port)).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("nft: %w: %s", err, out)
	}
	return errors.Join(err, h.agent.Signal(signal))
}

func (h *sharedHost) stop() {
	if h.server != nil {
		h.server.Close()
		h.server = nil
	}
}

func (h *sharedHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == socketPath {
		holdWebSocket(w)
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // Only after the body does the server notice that a client has left.
	h.seen.note(h.port, r)
	a, delay := h.decide(r, time.Now())
	if delay > 0 {
		sleep.For(r.Context(), delay)
	}
	switch a {
	case works:
	case hangs:
		for h.isHanging() && r.Context().Err() == nil {
			sleep.For(r.Context(), 200*ms)
		}
	case closes:
		panic(http.ErrAbortHandler)
	default:
		w.WriteHeader(int(a))
	}
}

func (h *sharedHost) isHanging() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.fault.page == hangs
}

// decide returns the answer to a request, and its delay.
func (h *sharedHost) decide(r *http.Request, now time.Time) (answer, time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.fault
	age := now.Sub(h.since)
	delay := max(f.delay, f.pause-age)
	switch {
	case r.URL.Path == healthPath:
		return f.check, delay
	case r.URL.Path == badPath:
		return http.StatusInternalServerError, delay
	case f.page != works && rand.Float64() >= f.spared:
		return f.page, delay
	}
	work, _ := time.ParseDuration(r.Header.Get(workHeader)) // Without the header there is no work.
	extra := cmp.Or(f.slowdown, 1) - 1
	if f.warmUp > 0 {
		extra *= max(0, 1-age.Seconds()/f.warmUp.Seconds())
	}
	work += scale(work, extra)
	if f.capacity > 0 {
		from := r.Header.Get(sideHeader)
		queue := max(0, h.freeAt[from].Sub(now))
		if queue > maxQueue {
			return http.StatusServiceUnavailable, 0
		}
		queue += time.Second / time.Duration(f.capacity)
		h.freeAt[from] = now.Add(queue)
		work += queue
	}
	return works, max(delay, work)
}

func holdWebSocket(w http.ResponseWriter) {
	w.Header().Set("Connection", "upgrade")
	w.Header().Set("Upgrade", "websocket")
	w.Header().Set("Sec-WebSocket-Accept", socketAccept)
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, _, err := http.NewResponseController(w).Hijack()
	if err == nil {
		_, _ = io.Copy(io.Discard, conn) // It ends when the client leaves.
		conn.Close()
	}
}

// A record is what the hosts have seen of one side.
type record struct {
	checks, pages, repeatedPosts int
	recent                       [40]int // a ring with the ports of the latest pages
}

// usesAllHosts reports whether each host has had a tenth of the recent pages.
func (r record) usesAllHosts() bool {
	pages := map[int]int{}
	for _, port := range r.recent {
		pages[port]++
	}
	for _, host := range allHosts {
		if pages[firstPort+host] < len(r.recent)/10 {
			return false
		}
	}
	return true
}

// A hostLog is what all hosts have seen.
type hostLog struct {
	mu      sync.Mutex
	records map[string]record // by sideHeader
	posts   map[string]bool   // by idHeader
}

func newHostLog() *hostLog { return &hostLog{records: map[string]record{}, posts: map[string]bool{}} }

func (l *hostLog) note(port int, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := r.Header.Get(sideHeader)
	seen := l.records[from]
	if r.URL.Path == healthPath {
		seen.checks++
	} else {
		seen.recent[seen.pages%len(seen.recent)] = port
		seen.pages++
	}
	if id := r.Header.Get(idHeader); id != "" {
		if l.posts[id] {
			seen.repeatedPosts++
		}
		l.posts[id] = true
	}
	l.records[from] = seen
}

func (l *hostLog) of(from string) record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.records[from]
}

func (l *hostLog) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.records)
}
