package lbsyncd

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/stall"
	"rollcall/lbsync"
)

// templateCopies are copies, in the state directory, of the last templates that worked. If lbsync starts with a
// template that cannot be used, it uses the copy: an old template is better than a balancer that gets no changes. nil
// saves no copies.
type templateCopies struct {
	dir string // empty keeps nothing
	log *slog.Logger
	// allowCopies permits the use of copies.
	allowCopies bool
	// fault is why a copy is used; nil if none is.
	fault error
}

// A templateError is a fault of the operator's template.
type templateError struct {
	path string
	err  error
}

func (e *templateError) Error() string { return e.err.Error() }
func (e *templateError) Unwrap() error { return e.err }

// inTemplate attributes an error to a template, unless that is the built-in one.
func inTemplate(path string, err error) error {
	if path == "" || err == nil {
		return err
	}
	return &templateError{path, err}
}

// target makes the target of a file from its template.
func (k *templateCopies) target(config, template string, make func(template string) (lbsync.Target, error)) (lbsync.Target, error) {
	t, err := make(template)
	err = inTemplate(template, err)
	if k == nil || k.dir == "" || template == "" {
		return t, err
	}
	kept := k.path(config)
	if err == nil {
		if err := keepTemplate(template, kept); err != nil {
			k.log.Warn("failed to save a copy of the template", "template", template, "error", err)
		}
		return t, nil
	}
	if !k.allowCopies {
		return t, err
	}
	t, keptErr := make(kept)
	if keptErr != nil {
		return t, err
	}
	k.fault = err
	k.log.Error("invalid template; using the last good one", "template", template, "error", err)
	return t, nil
}

func (k *templateCopies) path(config string) string {
	if abs, err := filepath.Abs(config); err == nil {
		config = abs
	}
	sum := sha256.Sum256([]byte(config))
	return filepath.Join(k.dir, "templates", hex.EncodeToString(sum[:8]))
}

// keepTemplate copies a template.
func keepTemplate(from, to string) error {
	text, err := smallfile.ReadBalancer(from)
	if err != nil {
		return err
	}
	err = stall.Save(to, func() error {
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		return atomicfile.WriteBytes(to, text)
	})
	if err != nil {
		return fmt.Errorf("copy: %w", err)
	}
	return nil
}
