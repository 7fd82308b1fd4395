package backup

import (
	"errors"
	"fmt"
	"io"
	"os"

	"rollcall/internal/base/atomicfile"
)

// A SourceError says that what was read is not a complete and undamaged backup.
type SourceError struct{ err error }

func (e *SourceError) Error() string { return e.err.Error() }
func (e *SourceError) Unwrap() error { return e.err }

// Copy copies a backup and verifies it meanwhile. What it has written is of no use if it fails. The error is a [*SourceError] if the
// reader is the reason.
func Copy(to io.Writer, from io.Reader) (Summary, error) {
	target := &errorWriter{w: to}
	sum, err := Verify(io.TeeReader(from, target))
	if err == nil {
		return sum, nil
	}
	if target.err != nil {
		return sum, fmt.Errorf("backup failed: %w", target.err)
	}
	return sum, &SourceError{fmt.Errorf("backup failed: %w", err)}
}

// An errorWriter remembers the errors of a writer.
type errorWriter struct {
	w   io.Writer
	err error
}

func (e *errorWriter) Write(p []byte) (n int, err error) {
	n, err = e.w.Write(p)
	e.err = errors.Join(e.err, err)
	return n, err
}

// Save copies a backup to a file, like [Copy]. The file gets its name when the backup is complete and on disk. Until then a former
// file of that name stays.
func Save(path string, from io.Reader) (sum Summary, err error) {
	err = atomicfile.Write(path, func(w io.Writer) (err error) {
		sum, err = Copy(w, from)
		return err
	})
	return sum, err
}

// VerifyFile reads a file to its end, like [Verify].
func VerifyFile(path string) (Summary, error) {
	f, err := os.Open(path)
	if err != nil {
		return Summary{}, err
	}
	defer f.Close()
	sum, err := Verify(f)
	if err != nil {
		return sum, fmt.Errorf("%s: %w; nothing was written", path, err)
	}
	return sum, nil
}
