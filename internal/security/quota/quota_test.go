package quota

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/registry"
)

func newBook(limits registry.Limits) *Book {
	return NewBook(registry.New(registry.Options{Limits: limits}), limits)
}

// put reports whether the accounts and the store take a write.
func (b *Book) put(key string, size int, accounts ...Account) bool {
	value := strings.Repeat("x", size)
	if b.Charge(registry.Key(key), value, accounts...) != nil {
		return false
	}
	_, err := b.store.Put(registry.Key(key), registry.PutOptions{Value: value})
	return err == nil
}

// fill returns how many keys it could write.
func (b *Book) fill(prefix string, size int, accounts ...Account) (n int) {
	for b.put(fmt.Sprint(prefix, n), size, accounts...) {
		n++
	}
	return n
}

func (b *Book) clear(t *testing.T, dir registry.Key) {
	t.Helper()
	if _, err := b.store.Delete(dir, registry.DeleteOptions{Recursive: true}); err != nil {
		t.Fatal(err)
	}
}

func TestRemovalFreesBytesAndLaterKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBook(registry.Limits{})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go b.Run(ctx)
		a := Account{Name: "a", Bytes: 10_200, Keys: 15}
		if n := b.fill("/d/a", 1000, a); n != 10 {
			t.Errorf("%d keys fit the bytes", n)
		}
		if !b.put("/d/a1", 1000, a) || !b.put("/d/a1", 999, a) || b.put("/d/a1", 2000, a) {
			t.Error("a full account must take all that does not grow, and nothing else")
		}
		b.clear(t, "/d")
		time.Sleep(recountPause)
		if n := b.fill("/d/b", 1000, a); n != 4 {
			t.Errorf("%d keys fit beside ten removed ones and a directory", n)
		}
		b.clear(t, "/d")
		time.Sleep(registry.DefaultRetention + 2*tidyInterval)
		synctest.Wait()
		if len(b.usages) > 0 {
			t.Error("an account without keys is kept")
		}
	})
}

// After a restart, or at another node, a credential has a new account.
func TestNewAccountsCannotFillStore(t *testing.T) {
	t.Parallel()
	for _, limits := range []registry.Limits{{Bytes: 4 << 20}, {Entries: 4000}} {
		store := newBook(limits).store
		runaway := Account{Name: "runaway", Bytes: 1 << 30, Keys: 1 << 20}
		group := Account{Name: "group", Budget: runaway.Budget, NeverShrinks: true}
		var b *Book
		for node := range 3 {
			b = NewBook(store, limits)
			b.fill(fmt.Sprintf("/d/%d-", node), 1000, runaway, group)
		}
		if err := b.Charge("/d/more", strings.Repeat("x", 2000), runaway); err == nil || !strings.Contains(err.Error(), "nearly full") {
			t.Errorf("%+v: %v", limits, err)
		}
		if !b.put("/d/0-1", 1000, runaway, group) {
			t.Errorf("%+v: the heartbeat of a key from before the restart is refused", limits)
		}
		if n := b.fill("/d/other", 1000, Account{Name: "other", Budget: runaway.Budget}, group); n < 100 {
			t.Errorf("%+v: another credential of the group can write %d keys", limits, n)
		}
	}
}

func TestGroupBoundsItsMembers(t *testing.T) {
	t.Parallel()
	b := newBook(registry.Limits{})
	group := Account{Name: "group", Bytes: 1 << 20, Keys: 26}
	total := 0
	for i := range 5 {
		total += b.fill(fmt.Sprintf("/d/%d-", i), 1, Account{Name: strconv.Itoa(i), Bytes: 1 << 20, Keys: 10}, group)
	}
	if total != 25 {
		t.Errorf("%d keys", total)
	}
}

// The store decides on a write after the accounts have, and may refuse it.
func TestFailedWritesGainNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBook(registry.Limits{})
		a := Account{Name: "a", Bytes: 10_200, Keys: 100}
		n := 0
		for ; b.put(fmt.Sprint("/d/", n), 1000, a); n++ {
			_ = b.Charge(registry.Key(fmt.Sprint("/d/", n)), "", a) // It is never refused.
		}
		if n != 10 {
			t.Errorf("%d values fit, with a small write that fails after each", n)
		}
		a.Name = "b"
		for n = 0; b.Charge(registry.Key(fmt.Sprint("/", strings.Repeat("x", 1000), n)), "", a) == nil; n++ {
			time.Sleep(recountPause)
		}
		if n != 10 {
			t.Errorf("the book keeps %d long keys that the store has refused", n)
		}
	})
}
