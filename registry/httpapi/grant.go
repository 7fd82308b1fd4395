package httpapi

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"
)

// recheckInterval is how soon an idle response ends after its caller has lost access.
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
	cancel   context.CancelCauseFunc
	identify func(*http.Request) (Caller, error)
	permits  func(Caller) error

	mu    sync.Mutex // guards timer
	timer *time.Timer
}

// newGrant checks a request regularly until [grant.end] is called.
func newGrant(access Access, r *http.Request, permits func(Caller) error) *grant {
	ctx, cancel := context.WithCancelCause(r.Context())
	g := &grant{request: r.WithContext(ctx), cancel: cancel, identify: access.Identify, permits: permits}
	if again, ok := access.(reidentifier); ok {
		g.identify = again.Reidentify
	}
	g.schedule()
	return g
}

func (g *grant) schedule() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.timer = time.AfterFunc(recheckInterval, func() {
		if _, holds := g.check(); holds && g.request.Context().Err() == nil {
			g.schedule()
		}
	})
}

// check returns the caller with its current rights, and reports whether they permit the response.
func (g *grant) check() (caller Caller, holds bool) {
	caller, err := g.identify(g.request)
	if err != nil || g.permits(caller) != nil {
		g.cancel(errAccessLost)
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

// end aborts the response if the grant is lost. A clean end would tell a watcher that it has missed nothing, and a renewed certificate
// needs a new connection.
func (g *grant) end() {
	g.cancel(nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.timer.Stop()
	if errors.Is(context.Cause(g.request.Context()), errAccessLost) {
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
