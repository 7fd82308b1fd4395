package httpapi

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// recheckInterval is how often the callers of idle responses are checked.
const recheckInterval = 2 * time.Second

var errAccessLost = errors.New("the caller has lost access")

// A reidentifier is an [Access] that has more to check for a request in progress than for one that has just arrived.
type reidentifier interface {
	Reidentify(r *http.Request) (Caller, error)
}

// A grant is the permission for a response in progress. It is lost when the credential is revoked or expires, or the rules change.
type grant struct {
	// request has a context that ends when the grant is lost.
	request  *http.Request
	cancel   context.CancelFunc
	began    time.Time
	isLost   atomic.Bool
	identify func(*http.Request) (Caller, error)
	permits  func(Caller) error
}

// check returns the caller with its current rights, and reports whether they permit the response.
func (g *grant) check() (caller Caller, holds bool) {
	caller, err := g.identify(g.request)
	if err != nil || g.permits(caller) != nil {
		g.isLost.Store(true)
		g.cancel()
		return nil, false
	}
	return caller, true
}

// confirm is check for the handler, before it sends something. It aborts the response if the grant is lost.
func (g *grant) confirm() Caller {
	caller, holds := g.check()
	if !holds {
		panic(http.ErrAbortHandler)
	}
	return caller
}

// grants are those of all responses in progress. One timer checks them together, because to wake up costs more than a check.
type grants struct {
	access Access

	mu    sync.Mutex // guards what follows
	open  map[*grant]bool
	isDue bool // whether a sweep is scheduled or running
}

// begin has a request checked regularly until end is called.
func (s *grants) begin(r *http.Request, permits func(Caller) error) *grant {
	ctx, cancel := context.WithCancel(r.Context())
	g := &grant{request: r.WithContext(ctx), cancel: cancel, began: time.Now(), identify: s.access.Identify, permits: permits}
	if again, ok := s.access.(reidentifier); ok {
		g.identify = again.Reidentify
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[g] = true; !s.isDue {
		s.isDue = true
		time.AfterFunc(recheckInterval, s.sweep)
	}
	return g
}

func (s *grants) sweep() {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.open))
	s.mu.Unlock()
	for _, g := range all {
		if time.Since(g.began) >= recheckInterval/2 { // A short request is answered even if its certificate has just expired.
			g.check()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDue = len(s.open) > 0; s.isDue {
		time.AfterFunc(recheckInterval, s.sweep)
	}
}

// end aborts the response if the grant is lost. A clean end would tell a watcher that it has missed nothing, and a renewed certificate
// needs a new connection.
func (s *grants) end(g *grant) {
	isLost := g.isLost.Load()
	g.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.open, g); isLost {
		panic(http.ErrAbortHandler)
	}
}

// A grantedWriter writes only while a grant holds.
type grantedWriter struct {
	http.ResponseWriter
	grant *grant
}

func (w grantedWriter) Write(b []byte) (int, error) {
	if _, holds := w.grant.check(); !holds {
		return 0, errAccessLost
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap is for [http.ResponseController].
func (w grantedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
