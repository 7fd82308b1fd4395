package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	// pollTime ends a poll without an answer, in case a proxy has lost it. Asking again costs a few hundred bytes.
	pollTime = 5 * time.Minute
	// shortPoll is the length below which a poll without a change counts as a failure of the
	// node. The next poll then waits a little, so that the two do not loop without a pause.
	shortPoll = time.Second
)

// errIndexBehind means that the node has not come to the index that the watcher has seen: it is another node, or it
// has lost its data. Waiting there could take for ever.
var errIndexBehind = errors.New("the node's index is behind the watcher's")

// poll asks the watcher's node once for the next changes. No change and no error means that the poll ended without one.
// A nodeError means that the node failed; other errors are its refusal.
func (w *Watcher) poll(ctx context.Context) ([]*Response, error) {
	ctx, cancel := context.WithTimeout(ctx, jitter(pollTime, 0.2))
	defer cancel()
	began := time.Now()
	e := w.client.nodes.all[w.place]
	if w.client.leaveIsolated(ctx, w.visit) {
		return nil, &nodeError{endpoint: e, err: errAbandoned}
	}
	choices := w.client.nodes.choices()
	supervised, stop := w.supervise(ctx)
	defer stop()
	answer, err := w.open(supervised, e, cancel)
	if err != nil {
		return nil, err
	}
	defer closeBody(answer)
	if answer.StatusCode != http.StatusOK {
		return nil, notPolling(ctx, e, answer)
	}
	if err := w.locate(headerIndex(answer.Header)); err != nil {
		return nil, err
	}
	if w.client.nodes.choices() != choices { // The endpoint has turned out to be shared. Only the next poll is supervised.
		return nil, nil
	}
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if err != nil && supervised.Err() != nil && ctx.Err() == nil {
		return nil, &nodeError{endpoint: e, err: context.Cause(supervised)}
	}
	changes, invalid := decodeChanges(e, answer, body, w.after)
	if len(changes) > 0 { // The next poll asks again for a rest that is cut off or invalid.
		return changes, nil
	}
	if invalid != nil && err == nil {
		return nil, &nodeError{endpoint: e, err: invalid}
	}
	w.ended(answer.Header, err == nil, time.Since(began))
	return nil, nil
}

// notPolling is the error of an answer that is not 200: the node refuses the watch or has failed.
func notPolling(ctx context.Context, e endpoint, answer *http.Response) error {
	if _, err := readAnswer(ctx, e, answer, decode); err != nil {
		return err
	}
	return &nodeError{endpoint: e, err: fmt.Errorf("%w: HTTP status %d for a watch", errNoAnswer, answer.StatusCode)}
}

// open sends the poll and waits for the headers, which a node sends at once, so they have the time-out of a request.
func (w *Watcher) open(ctx context.Context, e endpoint, cancel context.CancelFunc) (*http.Response, error) {
	r, err := newRequest(http.MethodGet, w.key)
	if err != nil {
		return nil, err
	}
	setFlag(r.query, "wait", true)
	setFlag(r.query, "recursive", w.recursive)
	setFlag(r.query, "passive", w.passive)
	setFlag(r.query, "versions", w.versions)
	setFlag(r.query, "batch", w.unread != nil)
	if w.after > 0 {
		setIndex(r.query, "waitIndex", w.after+1)
	}
	timer := time.AfterFunc(w.client.timeout, cancel)
	answer, err := w.client.send(ctx, w.place, r)
	if timer.Stop() || err == nil {
		return answer, err
	}
	return nil, &nodeError{endpoint: e, err: fmt.Errorf("timed out after %v", w.client.timeout)}
}

// locate compares the node's index at the begin of the poll with what the watcher knows. A watch from now on takes its
// place from it: whatever happens later has a higher index.
func (w *Watcher) locate(index uint64) error {
	switch {
	case index == 0:
		return nil
	case index < w.after:
		return &LostPlaceError{After: w.after, Err: fmt.Errorf("%w: %d", errIndexBehind, index)}
	case w.after == 0:
		w.after = index
	}
	return nil
}

// ended notes the end of a poll without a change. Had there been a change up to the index at its begin, the node would
// have answered with it; so after a clean end the next poll can ask from there, and a quiet directory does not fall
// out of a busy node's history. After a broken one the change may have been lost on its way.
func (w *Watcher) ended(header http.Header, clean bool, took time.Duration) {
	if clean {
		w.after = max(w.after, headerIndex(header))
	}
	if took >= shortPoll {
		w.failed = 0
		return
	}
	w.failed++
	w.wait = pause(w.failed)
}

// decodeChanges returns the changes in an answer, up to the first invalid one. One that is not later than the previous one is invalid: the
// node, or a cache before it, does not keep to the contract.
func decodeChanges(e endpoint, answer *http.Response, body []byte, after uint64) (changes []*Response, _ error) {
	documents := json.NewDecoder(bytes.NewReader(body))
	for {
		var text json.RawMessage
		err := documents.Decode(&text)
		if errors.Is(err, io.EOF) {
			return changes, nil
		}
		if err != nil {
			return changes, fmt.Errorf("%w: %w", errNoAnswer, err)
		}
		resp, err := decode(answer.Header, answer.StatusCode, text)
		if err != nil {
			return changes, err
		}
		if resp.Node == nil || resp.Node.ModifiedIndex <= after {
			return changes, fmt.Errorf("%w: not a change after index %d", errNoAnswer, after)
		}
		resp.Endpoint = string(e)
		changes = append(changes, resp)
		after = resp.Node.ModifiedIndex
	}
}
