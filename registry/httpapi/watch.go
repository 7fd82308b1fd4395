package httpapi

import (
	"errors"
	"io"
	"net/http"
	"time"

	"rollcall/registry"
)

// watch serves a long poll or a stream. The headers go out at once, so the status is
// 200 whatever follows; the server sets no end. A stream whose reader lost its place
// ends with the error as its last document.
func (a *api) watch(w http.ResponseWriter, r *http.Request, caller Caller, key registry.Key, p params) {
	// net/http notices that a client is gone only when its body has been read.
	if _, err := io.Copy(io.Discard, http.MaxBytesReader(w, r.Body, a.opts.MaxBody)); err != nil {
		a.writeError(w, err)
		return
	}
	isPassive := r.URL.Query().Get("passive") == "true"
	release, refused := a.opts.ClientLimits.beginWatch(r, isPassive)
	if refused != nil {
		a.writeRefusal(w, refused)
		return
	}
	defer release()
	filtered := p.recursive && isFiltered(caller, key)
	watch, err := a.store.Watch(key, registry.WatchOptions{
		Since: p.waitIndex, Recursive: p.recursive, Stream: p.stream || filtered, Passive: isPassive,
	})
	if err != nil {
		a.writeError(w, err)
		return
	}
	defer watch.Close()
	conn := http.NewResponseController(w)
	a.header(w, watch.StartIndex)
	w.WriteHeader(http.StatusOK)
	if conn.Flush() != nil {
		return
	}
	// From here on the deadlines of ordinary requests do not hold: none while the watch
	// waits, one for each write. Where they cannot be set there are none.
	_ = conn.SetReadDeadline(time.Time{})
	if caller == nil {
		a.sendEvents(w, p.stream, func() (*registry.Notice, error) { return next(r, watch) })
		return
	}
	g := a.grants.begin(r, func(c Caller) error { return c.MayRead(key, p.recursive && !filtered) })
	defer a.grants.end(g)
	a.sendEvents(w, p.stream, func() (*registry.Notice, error) { return nextPermitted(g, watch, filtered) })
}

// nextPermitted checks the caller after an event has arrived, so that it gets none that is later than its revocation.
func nextPermitted(g *grant, watch *registry.Watch, filtered bool) (*registry.Notice, error) {
	for {
		n, err := next(g.request, watch)
		if err != nil {
			return nil, err
		}
		if caller := g.confirm(); !filtered || maySee(caller, n.Event) {
			return n, nil
		}
	}
}

// sendEvents sends the first event, or all events of a stream.
func (a *api) sendEvents(w http.ResponseWriter, stream bool, await func() (*registry.Notice, error)) {
	conn := http.NewResponseController(w)
	for {
		n, err := await()
		var lost *registry.Error
		_ = conn.SetWriteDeadline(time.Now().Add(a.opts.watchWriteTimeout))
		switch {
		case errors.As(err, &lost):
			w.Write(encodeError(lost)) //nolint:errcheck // it is the last word anyway
			return
		case err != nil: // the client went away or lost access, or the server stops
			return
		}
		if !a.writeNotice(w, n) || !stream || conn.Flush() != nil {
			return
		}
	}
}

// writeNotice tells a client of an event, or that it lost its place since there is no room for
// the event. It returns whether the watch can go on.
func (a *api) writeNotice(w http.ResponseWriter, n *registry.Notice) bool {
	text := render(n)
	if !a.opts.ClientLimits.beginAnswer(text) {
		cause := a.opts.ClientLimits.noRoom().v2.Cause
		w.Write(encodeError(&registry.Error{Code: registry.CodeIndexCleared, Cause: cause, Index: n.Index()})) //nolint:errcheck // it is the last word anyway
		return false
	}
	defer a.opts.ClientLimits.endAnswer(text)
	_, err := w.Write(text)
	return err == nil
}

// next waits for the next event for as long as the client is there.
func next(r *http.Request, watch *registry.Watch) (*registry.Notice, error) {
	own, ok := r.Context().Value(connKey{}).(*conn)
	if !ok {
		return watch.Next(r.Context())
	}
	for {
		ctx, cancel := own.untilLook(r.Context())
		n, err := watch.Next(ctx)
		look := n == nil && ctx.Err() != nil && r.Context().Err() == nil
		cancel()
		if !look || hasLeft(own.Conn) {
			return n, err
		}
	}
}

// render encodes an event once for all watches that are told of it.
func render(n *registry.Notice) []byte {
	return n.Rendering.Get(n.At(), func() ([]byte, time.Time) {
		return appendEvent(nil, n.Event), time.Time{}
	})
}
