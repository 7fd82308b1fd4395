package enroll

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"rollcall/internal/fleet/snapshot"
)

// A restore loses the records of the machines that joined after the backup. Until their certificates have expired, an unknown name may
// therefore be a real machine.

// restoredFile tells a node that its data directory is from a backup.
const restoredFile = "restored"

// MarkRestored notes in a data directory that it was made from a backup.
func MarkRestored(dataDir string) error {
	return os.WriteFile(filepath.Join(dataDir, restoredFile), nil, 0o600)
}

// publishRestore moves that note into the store, where all nodes see it.
func (s *Service) publishRestore() error {
	file := filepath.Join(s.opts.DataDir, restoredFile)
	info, err := os.Stat(file)
	if s.opts.DataDir == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	until := info.ModTime().Add(max(s.opts.Lifetime, DefaultLifetime))
	if err := s.ledger.put(restoredKey, stamp(until), 0); err != nil {
		return err
	}
	return os.Remove(file)
}

// mayLackRecords reports whether a restore may have lost the record of a valid certificate.
func (a Admin) mayLackRecords(ctx context.Context) (bool, error) {
	value, _, err := snapshot.Source{Client: a.Client}.Value(ctx, string(restoredKey))
	until, _ := time.Parse(time.RFC3339, value) // Without a restore, it is zero.
	return a.Client.Now().Before(until), err
}
