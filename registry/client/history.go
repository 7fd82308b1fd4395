package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// WhyPath is where a node tells what has happened to a key: GET /v1/why/frontends/fe1.
const WhyPath = "/v1/why"

// History is what one node, or all, remember of a key.
type History struct {
	Notes []Note `json:"notes"` // The oldest first.
}

// A Note is one thing that has happened to the host of a key.
type Note struct {
	Time time.Time `json:"time"`
	Text string    `json:"text"`
	// From is the client that has asked for it; empty if no node knows.
	From string `json:"from,omitempty"`
}

// sameNote is how much later a node may have heard of what another one knows.
const sameNote = 5 * time.Second

// Why asks all nodes of the cluster what has happened to the host of a key, and puts their answers together: only the node that a client
// has asked knows this client, and after a restart a node may have forgotten. The error is about the nodes that do not answer; the others'
// notes are there all the same.
func (c *Client) Why(ctx context.Context, key string) ([]Note, error) {
	known, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	notes, faults := make([][]Note, len(known.Members)), make([]error, len(known.Members))
	var group sync.WaitGroup
	for i, m := range known.Members {
		if len(m.ClientURLs) > 0 {
			group.Go(func() { notes[i], faults[i] = c.whyAt(ctx, known.URLsOf(m), key) })
		}
	}
	group.Wait()
	var all []Note
	for i, m := range known.Members {
		if faults[i] != nil {
			err = errors.Join(err, fmt.Errorf("failed to get the history from %s: %w", m.Name, faults[i]))
		}
		all = mergeNotes(all, notes[i])
	}
	return all, err
}

func (c *Client) whyAt(ctx context.Context, urls []string, key string) ([]Note, error) {
	r, err := newRequest(http.MethodGet, key)
	if err != nil {
		return nil, err
	}
	var found History
	r.path, r.repeatable = WhyPath+strings.TrimPrefix(r.path, keysPath), true
	r.decode = func(_ http.Header, status int, body []byte) (*Response, error) {
		if status != http.StatusOK {
			return nil, decodeError(status, body)
		}
		return new(Response), json.Unmarshal(body, &found)
	}
	err = c.inquire(ctx, urls, r)
	return found.Notes, err
}

// mergeNotes adds the notes of another node. What both have is there once.
func mergeNotes(all, more []Note) []Note {
	merged, taken := slices.Clone(all), make([]bool, len(all))
	for _, n := range more {
		same := -1
		for i, m := range all {
			if !taken[i] && m.Text == n.Text && m.Time.Sub(n.Time).Abs() <= sameNote {
				same = i
				break
			}
		}
		if same < 0 {
			merged = append(merged, n)
			continue
		}
		taken[same] = true
		if n.Time.Before(merged[same].Time) {
			merged[same].Time = n.Time
		}
		merged[same].From = cmp.Or(merged[same].From, n.From)
	}
	slices.SortStableFunc(merged, func(a, b Note) int { return a.Time.Compare(b.Time) })
	return merged
}
