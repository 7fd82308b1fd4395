// Package quota keeps one credential from filling the store.
//
// The store does not know who has written a key, so each node notes in memory what it has accepted from whom. A credential therefore has
// its budget at each node, and again after a restart. So that these cannot add up to a full store, budgets shrink as it fills.
package quota

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/registry"
)

const (
	// recountPause is the least time between two recounts of an account, so that a refusal is cheap.
	recountPause = 5 * time.Second
	// tidyInterval is how often all accounts are recounted.
	tidyInterval = time.Hour

	// Once the store has reached three quarters of a limit, an account that has more than one of shares parts of it cannot grow.
	shares = 32
	// A share is never smaller than this.
	minShareKeys  = 100
	minShareBytes = 64 << 10
)

// A Budget is what may be stored.
type Budget struct {
	// Bytes is the total size of the keys and values.
	Bytes int64
	// Keys include those that were removed within the last day, because the store remembers them for that long.
	Keys int
}

// An Account is who pays for a write.
type Account struct {
	// Name is unique, and stands in refusals.
	Name string
	Budget
	// NeverShrinks is true for an account that all services depend on.
	NeverShrinks bool
}

// A Book has the accounts of one node. It is safe for concurrent use. A nil one admits everything.
type Book struct {
	store  *registry.Store
	limits registry.Limits

	mu     sync.RWMutex
	usages map[string]*usage // by the name of the account
}

// NewBook returns a book for a store with some limits.
func NewBook(store *registry.Store, limits registry.Limits) *Book {
	return &Book{store: store, limits: limits, usages: map[string]*usage{}}
}

// A usage is what one account has written.
type usage struct {
	mu        sync.Mutex
	keys      map[registry.Key]item
	bytes     int64
	countedAt time.Time
}

type item struct {
	// size counts the key and its value. Only a recount lowers it, because the write of a smaller value may fail.
	size   int64
	seenAt time.Time // when it was last known to exist
}

// Charge notes a write in some accounts, or returns why one of them has no room. It never refuses what does not grow, such as a heartbeat.
// An error is a [*registry.Error].
func (b *Book) Charge(key registry.Key, value string, accounts ...Account) error {
	if b == nil || len(accounts) == 0 {
		return nil
	}
	size := int64(len(key) + len(value))
	if b.usageOf(accounts[0]).has(key, size) {
		return nil
	}
	stored := b.storedSize(key)
	if size > stored {
		for _, a := range accounts {
			if err := b.checkRoom(a, key, size); err != nil {
				return err
			}
		}
	}
	parent := key.Parent()
	createsParent := b.storedSize(parent) == 0 // A directory outlasts its keys.
	for _, a := range accounts {
		b.usageOf(a).note(key, max(size, stored))
		if createsParent {
			b.usageOf(a).note(parent, int64(len(parent)))
		}
	}
	return nil
}

// Run forgets the keys and the accounts that are long gone, until ctx ends.
func (b *Book) Run(ctx context.Context) {
	for b != nil && sleep.For(ctx, tidyInterval) {
		b.mu.RLock()
		names := slices.Collect(maps.Keys(b.usages))
		b.mu.RUnlock()
		for _, name := range names {
			b.tidy(name)
		}
	}
}

func (b *Book) tidy(name string) {
	u := b.usageOf(Account{Name: name})
	u.mu.Lock()
	defer u.mu.Unlock()
	b.recount(u)
	if len(u.keys) == 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.usages, name)
	}
}

func (b *Book) usageOf(a Account) *usage {
	b.mu.RLock()
	u := b.usages[a.Name]
	b.mu.RUnlock()
	if u != nil {
		return u
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.usages[a.Name] == nil {
		b.usages[a.Name] = &usage{keys: map[registry.Key]item{}}
	}
	return b.usages[a.Name]
}

// storedSize returns 0 for a missing key.
func (b *Book) storedSize(key registry.Key) int64 {
	found, err := b.store.Get(key, registry.GetOptions{Uncounted: true, Prefix: "/"}) // No name has that prefix, so nothing is listed.
	if err != nil {
		return 0
	}
	return int64(len(key) + len(found.Value))
}

// checkRoom returns why a key cannot grow to a size. What was written may be gone by now, so it recounts before it refuses.
func (b *Book) checkRoom(a Account, key registry.Key, size int64) error {
	u := b.usageOf(a)
	u.mu.Lock()
	defer u.mu.Unlock()
	err := b.excess(a, u.with(key, size))
	if err == nil || time.Since(u.countedAt) < recountPause {
		return err
	}
	b.recount(u)
	return b.excess(a, u.with(key, size))
}

// excess returns the refusal for an account that would hold too much, or nil.
func (b *Book) excess(a Account, held Budget) error {
	allowed := a.Budget
	if !a.NeverShrinks {
		allowed = b.shrink(allowed, held)
	}
	var cause string
	switch {
	case held.Bytes > allowed.Bytes:
		cause = fmt.Sprintf("%s may store %d bytes, and this write would make it %d", a.Name, allowed.Bytes, held.Bytes)
	case held.Keys > allowed.Keys:
		cause = fmt.Sprintf("%s may have %d keys, including those removed within a day", a.Name, allowed.Keys)
	default:
		return nil
	}
	if allowed != a.Budget {
		cause += ", because the store is nearly full"
	}
	return &registry.Error{Code: registry.CodeLimit, Cause: cause + "; see docs/reference/limits.md#roles"}
}

// shrink returns a budget with the shares of the limits that the store has nearly reached, if an account holds more than those.
func (b *Book) shrink(budget, held Budget) Budget {
	bytes := max(b.limits.Bytes/shares, minShareBytes)
	entries := max(b.limits.Entries/shares, minShareKeys)
	removals := max(b.limits.Removals/shares, minShareKeys)
	if held.Bytes <= bytes && held.Keys <= min(entries, removals) {
		return budget
	}
	stats := b.store.Stats()
	if isNear(stats.Bytes, b.limits.Bytes) {
		budget.Bytes = min(budget.Bytes, bytes)
	}
	if isNear(stats.Files+stats.Dirs, b.limits.Entries) {
		budget.Keys = min(budget.Keys, entries)
	}
	if isNear(stats.Replication.Removals, b.limits.Removals) {
		budget.Keys = min(budget.Keys, removals)
	}
	return budget
}

// isNear reports whether three quarters of a limit are reached. 0 is no limit.
func isNear[N int | int64](n, limit N) bool { return limit > 0 && n >= limit-limit/4 }

// recount takes the sizes from the store. The caller holds the usage's lock.
func (b *Book) recount(u *usage) {
	now := time.Now()
	u.countedAt = now
	u.bytes = 0
	for key, it := range u.keys {
		stored := b.storedSize(key)
		if stored > 0 {
			it.seenAt = now
		}
		if now.Sub(it.seenAt) > registry.DefaultRetention {
			delete(u.keys, key)
			continue
		}
		it.size = max(stored, int64(len(key)))
		u.bytes += it.size
		u.keys[key] = it
	}
}

func (u *usage) has(key registry.Key, size int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.keys[key].size >= size
}

// with returns what the account would hold after a write. The caller holds the lock.
func (u *usage) with(key registry.Key, size int64) Budget {
	previous, isKnown := u.keys[key]
	held := Budget{Bytes: u.bytes - previous.size + size, Keys: len(u.keys)}
	if !isKnown {
		held.Keys++
	}
	return held
}

func (u *usage) note(key registry.Key, size int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	size = max(size, u.keys[key].size)
	u.bytes += size - u.keys[key].size
	u.keys[registry.Key(strings.Clone(string(key)))] = item{size: size, seenAt: time.Now()} // The key may be part of a request's memory.
}
