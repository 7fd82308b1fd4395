package issuer

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/https"
	"rollcall/registry"
)

const flushTimeout = 5 * time.Second

var errOvertaken = errors.New("another node or an operator has changed the key")

// get returns a key's value and index, which is zero if it is missing.
func (i *issuer) get(key string) (value string, index uint64) {
	found, err := i.Store.Get(registry.Key(key), registry.GetOptions{Uncounted: true})
	if err != nil {
		return "", 0
	}
	return found.Value, found.ModifiedIndex
}

// getOrder treats an invalid order as missing.
func (i *issuer) getOrder(name https.Name) (o https.Order, index uint64) {
	value, index := i.get(name.Key(https.OrdersDir))
	_ = json.Unmarshal([]byte(value), &o)
	return o, index
}

// swap sets a key if its index has not changed. Zero means that the key must not exist.
func (i *issuer) swap(key string, index uint64, value string) error {
	options := registry.PutOptions{Value: value, PrevIndex: index}
	if index == 0 {
		options.Exist = registry.MustNotExist
	}
	_, err := i.Store.Put(registry.Key(key), options)
	if _, present := i.get(key); err != nil && present != index {
		return errOvertaken
	}
	return err
}

// write sets a key that has not changed since a view, and reports whether it did.
func (i *issuer) write(v *view, key, value string) bool {
	err := i.swap(key, v.files[key].Index, value)
	if err != nil && !errors.Is(err, errOvertaken) {
		i.warnOfStore(key, err)
		i.wakeIn(5 * time.Second)
	}
	return err == nil
}

func (i *issuer) warnOfStore(key string, err error) {
	i.storeWarning.Do(func() {
		i.Log.Warn("failed to store a key for HTTPS; certificates wait until the disk and the registry have room", "key", key, "error", err)
	})
}

func (i *issuer) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	return i.Store.Flush(ctx)
}

// follow wakes the loop after each change in a directory, from now on.
func (i *issuer) follow(ctx context.Context, dir string) {
	if i.followed[dir] {
		return
	}
	i.followed[dir] = true
	i.spawn(func() {
		for ctx.Err() == nil {
			i.watch(ctx, dir)
			sleep.For(ctx, time.Second)
		}
	})
}

func (i *issuer) watch(ctx context.Context, dir string) {
	watch, err := i.Store.Watch(registry.Key(dir), registry.WatchOptions{Recursive: true, Stream: true})
	i.changed.send()
	if err != nil {
		return
	}
	defer watch.Close()
	for {
		notice, err := watch.Next(ctx)
		if err != nil {
			return
		}
		e := notice.Event
		isHeartbeat := e.Prev != nil && e.Node.Value != "" && e.Node.Value == e.Prev.Value && e.Node.HasLease()
		if !isHeartbeat {
			i.changed.send()
		}
	}
}
