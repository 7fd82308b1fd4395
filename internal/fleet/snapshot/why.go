package snapshot

import (
	"cmp"
	"context"
	"errors"

	"rollcall/registry/client"
)

// A History is what has happened to all that a name stands for.
type History struct {
	// Notes describe the host if only one has the name. Otherwise they describe the top-level key or the drained machine with that name.
	Notes []client.Note `json:"notes"`
	// Hosts is empty unless several have the name.
	Hosts []HostHistory `json:"hosts,omitempty"`
}

// A HostHistory has the notes on one host, when several have the same name.
type HostHistory struct {
	Key   string        `json:"key"`
	Notes []client.Note `json:"notes"`
}

// IsEmpty reports whether it has nothing to show.
func (h History) IsEmpty() bool { return len(h.Notes) == 0 && len(h.Hosts) == 0 }

// History asks all nodes about a name. After an error, the result has what could be read.
func (s Source) History(ctx context.Context, name Name) (History, error) {
	keys, findErr := s.Find(ctx, name)
	if findErr == nil && len(keys) == 1 {
		notes, err := s.notes(ctx, keys[0])
		return History{Notes: notes}, err
	}
	own, _ := name.Key()
	notes, err := s.notes(ctx, own)
	history := History{Notes: append([]client.Note{}, notes...)}
	if errors.Is(findErr, ErrNoHost) {
		return history, err
	}
	if findErr != nil {
		return history, findErr
	}
	for _, key := range keys {
		notes, hostErr := s.notes(ctx, key)
		err = cmp.Or(err, hostErr)
		history.Hosts = append(history.Hosts, HostHistory{Key: key, Notes: append([]client.Note{}, notes...)})
	}
	return history, err
}

// notes returns what all nodes remember about a key. Nodes name load balancers in full.
func (s Source) notes(ctx context.Context, key string) ([]client.Note, error) {
	notes, err := s.Client.Why(ctx, key)
	if s.FullNames || len(notes) == 0 {
		return notes, err
	}
	r, _ := s.readReports(ctx, append(Above(key), "/")...) // Without the reports, the names stay full.
	for i := range notes {
		notes[i].Text = r.machines.ShortenText(notes[i].Text)
	}
	return notes, err
}
