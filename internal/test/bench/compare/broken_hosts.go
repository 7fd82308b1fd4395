package compare

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/lbsync/lbtest/ports"
)

const (
	sharedHosts = 4
	// badPath gives 500 at every host.
	badPath = "/bad"
	// sideHeader has the network of the side that a request or a peer's check comes from. idHeader has the number of a request.
	sideHeader, idHeader = "X-Side", "X-Id"
)

// An answer is an HTTP status, or one of these.
type answer int

const (
	works answer = iota
	closes
	hangs
)

// A fault is what some of the shared hosts do wrong. The zero value means no fault.
type fault struct {
	hosts       int // how many have it
	page, check answer
	refuses     bool
	delay       time.Duration // of each answer
	pause       time.Duration // from the start of the fault to the first answer
}

// A record is what the hosts have seen of one side since the fault was set.
type record struct {
	checks int
	posts  map[string]int // by id
	// last is the time until each host's last request, or zero without one.
	last [sharedHosts]time.Duration
}

// repeatedPosts counts the POSTs that have run more than once.
func (r record) repeatedPosts() (n int) {
	for _, runs := range r.posts {
		if runs > 1 {
			n++
		}
	}
	return n
}

// A hostPool is the web servers behind all sides.
type hostPool struct {
	servers [sharedHosts]*http.Server // nil while a host refuses connections

	mu      sync.Mutex // guards the fields below
	fault   fault
	since   time.Time
	records map[string]record // by sideHeader
}

// sharedAddr returns the address of a host, as the peers' files have it.
func sharedAddr(host int) string { return fmt.Sprint("127.0.0.1:", 8081+host) }

// set replaces the fault, and returns the records of the previous one.
func (p *hostPool) set(ctx context.Context, f fault) (previous map[string]record, err error) {
	p.mu.Lock()
	previous = p.records
	p.fault, p.since, p.records = f, time.Now(), map[string]record{}
	p.mu.Unlock()
	for host := 0; host < sharedHosts && err == nil; host++ {
		if f.refuses && host < f.hosts {
			p.stopHost(host)
		} else if p.servers[host] == nil {
			p.servers[host], err = ports.Serve(ctx, sharedAddr(host), p.handler(host))
		}
	}
	return previous, err
}

func (p *hostPool) stopHost(host int) {
	if p.servers[host] != nil {
		p.servers[host].Close()
		p.servers[host] = nil
	}
}

func (p *hostPool) stop() {
	for host := range sharedHosts {
		p.stopHost(host)
	}
}

func (p *hostPool) handler(host int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // Only after the body does the server notice that a client has left.
		f, elapsed := p.note(host, r)
		sleep.For(r.Context(), max(f.delay, f.pause-elapsed))
		switch a := f.answerAt(r.URL.Path); a {
		case works:
		case hangs:
			sleep.For(r.Context(), visitTimeout+time.Second)
			panic(http.ErrAbortHandler)
		case closes:
			panic(http.ErrAbortHandler)
		default:
			w.WriteHeader(int(a))
		}
	}
}

func (f fault) answerAt(path string) answer {
	switch path {
	case badPath:
		return http.StatusInternalServerError
	case healthPath:
		return f.check
	default:
		return f.page
	}
}

// note records a request, and returns the host's fault and how long it has lasted.
func (p *hostPool) note(host int, r *http.Request) (fault, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	from, elapsed := r.Header.Get(sideHeader), time.Since(p.since)
	seen, found := p.records[from]
	if !found {
		seen.posts = map[string]int{}
	}
	if r.URL.Path == healthPath {
		seen.checks++
	} else {
		seen.last[host] = elapsed
	}
	if r.Method == http.MethodPost {
		seen.posts[r.Header.Get(idHeader)]++
	}
	p.records[from] = seen
	if host >= p.fault.hosts {
		return fault{}, elapsed
	}
	return p.fault, elapsed
}

// reachedBy reports whether each host has had a request from a side since the fault was set.
func (p *hostPool) reachedBy(s *side) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.records[s.net].last
	return !slices.Contains(last[:], 0)
}
