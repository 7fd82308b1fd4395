// Package direct lets an HTTP client ask a handler in the same process, without a port or a connection.
package direct

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// A Transport carries the requests of a client to a handler. Answers arrive while the handler writes them, so that a client can watch. The
// end of its context ends a watch.
type Transport struct {
	Handler http.Handler
	// From is the request in whose name the others are made: they have its address, client certificate and credential. Nil is nobody's.
	From *http.Request
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if t.From != nil {
		r.RemoteAddr, r.TLS = t.From.RemoteAddr, t.From.TLS
		if credential, there := t.From.Header["Authorization"]; there {
			r.Header["Authorization"] = credential
		}
	}
	if r.Body == nil {
		r.Body = http.NoBody
	}
	begun, begin := context.WithCancel(r.Context())
	body, to := io.Pipe()
	a := &answer{header: http.Header{}, begin: begin, to: to}
	a.response = http.Response{Body: body, ContentLength: -1, Request: r, ProtoMajor: 1, ProtoMinor: 1}
	go a.serve(t.Handler, r)
	<-begun.Done()
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &a.response, nil
}

// answer is the [http.ResponseWriter] of one request.
type answer struct {
	header   http.Header
	response http.Response // complete when begin is called
	begin    func()
	to       *io.PipeWriter // the body
}

// serve has the handler answer. An answer that is cut short is an error for its reader.
func (a *answer) serve(h http.Handler, r *http.Request) {
	defer r.Body.Close()
	defer context.AfterFunc(r.Context(), func() { a.to.CloseWithError(r.Context().Err()) })() // Nobody may read what the handler writes.
	defer func() {
		if p := recover(); p != nil {
			a.WriteHeader(http.StatusInternalServerError)
			a.to.CloseWithError(fmt.Errorf("handler panicked: %v", p))
		}
	}()
	h.ServeHTTP(a, r)
	a.Flush()
	a.to.CloseWithError(r.Context().Err())
}

func (a *answer) Header() http.Header { return a.header }
func (a *answer) Flush()              { a.WriteHeader(http.StatusOK) }

func (a *answer) WriteHeader(code int) {
	if a.response.StatusCode == 0 {
		a.response.StatusCode, a.response.Header = code, a.header.Clone()
		a.response.Status = fmt.Sprint(code, " ", http.StatusText(code))
		a.begin()
	}
}

func (a *answer) Write(p []byte) (int, error) {
	a.Flush()
	return a.to.Write(p)
}
