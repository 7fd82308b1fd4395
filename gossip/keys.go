package gossip

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"rollcall/internal/base/reread"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/text"
)

// keys keeps memberlist's key ring equal to the key file. To replace a key without losing a
// message: put the new one below the old on all nodes, then above it on all nodes, then remove
// the old one on all nodes.
type keys struct {
	reread.Files[string]
	ring *memberlist.Keyring
}

// openKeys reads the key file.
func openKeys(file string, log *slog.Logger) (*keys, error) {
	k := &keys{Read: reread.Text(file)}
	content, err := k.Read()
	if err != nil {
		return nil, fmt.Errorf("key file: %w", err)
	}
	all, err := parseKeys(content)
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", file, err)
	}
	if k.ring, err = memberlist.NewKeyring(all, all[0]); err != nil {
		return nil, fmt.Errorf("key file %s: %w", file, err)
	}
	k.Begin(content)
	k.Log = func(err error) {
		log.Error("failed to reload the gossip key file; keeping the previous keys", "file", file, "error", err)
	}
	k.Use = func(content string) error {
		all, err := parseKeys(content)
		if err == nil {
			err = install(k.ring, all)
		}
		if err == nil {
			log.Info("gossip keys reloaded", "file", file, "keys", len(all))
		}
		return err
	}
	return k, nil
}

// parseKeys parses a key file. There is at least one key in the result. Errors name
// lines and show nothing of them.
func parseKeys(content string) ([][]byte, error) {
	var all [][]byte
	number := 0
	for line := range strings.Lines(string(text.UTF8([]byte(content)))) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil {
			return nil, fmt.Errorf("line %d is not valid base64", number)
		}
		if memberlist.ValidateKey(key) != nil {
			return nil, fmt.Errorf("line %d: the key has %d bytes; it must have 16, 24 or 32", number, len(key))
		}
		if slices.ContainsFunc(all, func(k []byte) bool { return bytes.Equal(k, key) }) {
			return nil, fmt.Errorf("line %d: duplicate key", number)
		}
		all = append(all, key)
	}
	if len(all) == 0 {
		return nil, errors.New("no key found")
	}
	return all, nil
}

// run reads the file at intervals until the context ends.
func (k *keys) run(ctx context.Context, every time.Duration) {
	for sleep.For(ctx, every) {
		k.Reread(false)
	}
}

// install makes a ring hold the given keys, the first to encrypt. A key that was there before and
// is still in the list can decrypt all the time.
func install(ring *memberlist.Keyring, all [][]byte) error {
	for _, key := range all {
		if err := ring.AddKey(key); err != nil {
			return err
		}
	}
	if err := ring.UseKey(all[0]); err != nil {
		return err
	}
	return retire(ring, all)
}

// retire removes all other keys. memberlist changes the list that readers use, unless the key is
// the last in it. So the keys that stay are first moved before the others; each of them encrypts
// for a moment during that.
func retire(ring *memberlist.Keyring, stay [][]byte) error {
	in := func(key []byte) bool {
		return slices.ContainsFunc(stay, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	now := slices.Clone(ring.GetKeys())
	if first := slices.IndexFunc(now, func(k []byte) bool { return !in(k) }); first >= 0 &&
		slices.ContainsFunc(now[first:], in) {
		for _, key := range slices.Backward(stay) {
			if err := ring.UseKey(key); err != nil {
				return err
			}
		}
	}
	for _, key := range slices.Backward(slices.Clone(ring.GetKeys())) {
		if in(key) {
			break
		}
		if err := ring.RemoveKey(key); err != nil {
			return err
		}
	}
	return nil
}

// CheckKeyFile tells whether a file would do as [Config.KeyFile].
func CheckKeyFile(file string) error {
	_, err := openKeys(file, slog.New(slog.DiscardHandler))
	return err
}
