package registry

import (
	"context"
	"time"
)

// These names are here for programs that were written for earlier versions.
const (
	// Deprecated: use [CodeNotPersisted].
	CodeNotKept = CodeNotPersisted
	// Deprecated: indexes grow by one each millisecond.
	IndexesPerSecond = uint64(time.Second / indexStep)
)

// Deprecated: use [Store.Persist].
func (s *Store) Keep(ctx context.Context) error { return s.Persist(ctx) }

// Deprecated: use [Store.SetAlive].
func (s *Store) Alive(authors []uint64) { s.SetAlive(authors) }

// Deprecated: use [Store.PendingChanges].
func (s *Store) News() <-chan struct{} { return s.PendingChanges() }

// Deprecated: use [Store.LeaseMessages].
func (s *Store) Outbox(to uint64, most int) []byte { return s.LeaseMessages(to, most) }

// Deprecated: use [Store.HandleLeaseMessages].
func (s *Store) Mail(from uint64, mail []byte) error { return s.HandleLeaseMessages(from, mail) }
