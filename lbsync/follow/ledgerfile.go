package follow

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/stall"
)

// After it has written its file, a ledger waits saveRest times as long as that took, between saveGap and maxSaveGap.
const (
	saveGap    = 200 * time.Millisecond
	maxSaveGap = 5 * time.Second
	saveRest   = 50
)

// ledgerPath returns the file of a ledger; empty without a state directory.
func ledgerPath(stateDir, name string) string {
	if stateDir == "" {
		return ""
	}
	return filepath.Join(stateDir, name)
}

// load reads what an earlier run knew. After a power failure, lbsync starts together with the nodes.
func (l *ledger) load() {
	if l.path == "" {
		return
	}
	var saved record
	text, err := os.ReadFile(l.path)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err == nil && saved.Facts != nil {
		saved.upgrade(savedAt(l.path))
		maps.DeleteFunc(saved.Facts, func(key string, _ fact) bool { return l.ignores(key) }) // An earlier release has kept more keys.
		l.continueFrom(saved)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Warn("failed to load saved registry state", "file", l.path, "error", err)
	}
}

func savedAt(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Now()
	}
	return info.ModTime()
}

// upgrade completes the record of an earlier release.
func (r *record) upgrade(savedAt time.Time) {
	if !r.ListedAt.IsZero() {
		return
	}
	r.ListedAt = savedAt
	for key, f := range r.Facts {
		v := min(estimatedVersion(f.At.time()), estimatedVersion(savedAt))
		r.Facts[key] = fact{Version: v, Value: f.Value, Removed: f.Removed, SeenAt: savedAt}
	}
}

// run saves changes until ctx ends.
func (l *ledger) run(ctx context.Context) {
	for failed := false; ctx.Err() == nil || len(l.changed) > 0; {
		select {
		case <-l.changed:
			began := time.Now()
			err := l.save()
			if err != nil && !failed {
				l.log.Warn("failed to save registry state", "file", l.path, "error", err)
			}
			gap := min(max(saveGap, saveRest*time.Since(began)), maxSaveGap)
			if failed = err != nil; failed && ctx.Err() == nil && !errors.Is(err, stall.ErrStalled) { // That needs no retry.
				notify.Wake(l.changed)
				gap = maxSaveGap
			}
			sleep.For(ctx, gap)
		case <-ctx.Done():
		}
	}
}

func (l *ledger) save() error {
	if l.path == "" {
		return nil
	}
	r := l.snapshot()
	if l.savesDigests {
		r.shortenValues()
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return stall.Save(l.path, func() error {
		if err := os.MkdirAll(filepath.Dir(l.path), 0o700); err != nil {
			return err
		}
		return atomicfile.WriteBytes(l.path, text)
	})
}

const (
	// maxSavedValue is the length above which [ledgerRules].savesDigests applies.
	maxSavedValue = 256
	digestPrefix  = "sha256:"
)

func digestOf(value string) string {
	sum := sha256.Sum256([]byte(value))
	return digestPrefix + hex.EncodeToString(sum[:8])
}

func (r ledgerRules) isDigest(value string) bool {
	return r.savesDigests && strings.HasPrefix(value, digestPrefix)
}

func shorten(value string) string {
	if len(value) > maxSavedValue {
		return digestOf(value)
	}
	return value
}

func (r *record) shortenValues() {
	for key, f := range r.Facts {
		f.Value = shorten(f.Value)
		r.Facts[key] = f
	}
}

// restoreValuesLocked replaces the digests from the file by the listed values that match them.
func (l *ledger) restoreValuesLocked(listed map[string]fact) {
	for key, f := range l.record.Facts {
		if l.isDigest(f.Value) && f.Value == digestOf(listed[key].Value) {
			f.Value = listed[key].Value
			l.record.Facts[key] = f
		}
	}
}

func (l *ledger) snapshot() record {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.record
	r.Facts = maps.Clone(r.Facts)
	return r
}
