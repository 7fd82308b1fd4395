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
	query := r.URL.Query()
	isPassive := query.Get("passive") == "true"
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
	events := watchEvents{request: r, watch: watch, filtered: filtered, versions: a.versionsFor(r)}
	if caller != nil {
		events.grant = a.grants.begin(r, func(c Caller) error { return c.MayRead(key, p.recursive && !filtered) })
		defer a.grants.end(events.grant)
		events.request = events.grant.request
	}
	sent := a.sendNext(w, events)
	for p.stream && sent != nil && conn.Flush() == nil {
		sent = a.sendNext(w, events)
	}
	if !p.stream && sent != nil && query.Get("batch") == "true" {
		sendBacklog(w, events, sent.Index())
	}
}

// watchEvents are the events of a watch that its caller may see.
type watchEvents struct {
	request  *http.Request
	watch    *registry.Watch
	grant    *grant // nil without access rules
	filtered bool   // whether the caller may read only some of the keys

	versions *registry.Store // nil unless the caller has asked for them
}

// permits checks the caller after an event has arrived, so that it gets none that is later than its revocation.
func (e watchEvents) permits(n *registry.Notice) bool {
	if e.grant == nil {
		return true
	}
	caller := e.grant.confirm()
	return !e.filtered || maySee(caller, n.Event)
}

func (e watchEvents) await() (*registry.Notice, error) {
	for {
		n, err := next(e.request, e.watch)
		if err != nil || e.permits(n) {
			return n, err
		}
	}
}

// sendNext waits for an event, sends it and returns it. It returns nil if the watch has ended.
func (a *api) sendNext(w http.ResponseWriter, events watchEvents) *registry.Notice {
	n, err := events.await()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(a.opts.watchWriteTimeout))
	if lost, ok := errors.AsType[*registry.Error](err); ok {
		w.Write(encodeError(lost)) //nolint:errcheck // it is the last word anyway
	}
	if err != nil || !a.writeNotice(w, n, events.render(n)) {
		return nil
	}
	return n
}

// maxBacklog bounds the bytes that follow the first event of a poll. That is room for about 1,000 changes of hosts.
const maxBacklog = 256 << 10

// sendBacklog sends the events after an index that have already happened. It leaves a large one to the next poll, where it counts against
// the limit for answers.
func sendBacklog(w http.ResponseWriter, events watchEvents, after uint64) {
	size := 0
	for n := range events.watch.Backlog(after) {
		if !events.permits(n) {
			continue
		}
		text := events.render(n)
		size += len(text)
		if size > maxBacklog || cap(text) >= largeAnswer {
			return
		}
		if _, err := w.Write(text); err != nil {
			return
		}
	}
}

// writeNotice tells a client of an event, or that it lost its place since there is no room for
// the event. It returns whether the watch can go on.
func (a *api) writeNotice(w http.ResponseWriter, n *registry.Notice, text []byte) bool {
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
func (e watchEvents) render(n *registry.Notice) []byte {
	rendering := &n.Rendering
	if e.versions != nil {
		rendering = rendering.Variant()
	}
	return rendering.Get(n.At(), func() ([]byte, time.Time) {
		return appendEventWith(nil, n.Event, e.versions), time.Time{}
	})
}
