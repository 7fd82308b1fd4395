package lbsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"rollcall/internal/atomicfile"
	"rollcall/internal/route"
)

// A feedOutlet only saves the routes for restarts. Readers of the feed get the router's plan when they ask.
type feedOutlet struct {
	path string // empty: they are not saved
	log  *slog.Logger
	// known is true once the plan comes from the registry or from the file. An empty one before that would take all routers from Traefik.
	known atomic.Bool

	saved   *routePlan
	failing bool
}

func (o *feedOutlet) checkOwner() error { return nil }

func (o *feedOutlet) backends(context.Context) map[string]bool { return nil }

func (o *feedOutlet) start() (route.Table, func(), error) {
	text, err := os.ReadFile(o.path)
	if err == nil {
		o.known.Store(true)
	} else if !errors.Is(err, fs.ErrNotExist) {
		o.log.Warn("failed to load saved routes", "error", err)
	}
	return route.ReadComments(text), func() {}, nil
}

func (o *feedOutlet) apply(_ context.Context, plan *routePlan) outcome {
	o.known.Store(true)
	if o.path != "" && (o.saved == nil || plan != o.saved && !slices.Equal(plan.table, o.saved.table)) {
		if err := o.save(plan.table); err != nil {
			if !o.failing {
				o.log.Warn("failed to save last good state", "error", err)
			}
			o.failing = true
			return outcome{err: fmt.Errorf("failed to save routes in state_dir: %w", err)}
		}
	}
	o.saved, o.failing = plan, false
	return outcome{done: true}
}

func (o *feedOutlet) save(table route.Table) error {
	if err := os.MkdirAll(filepath.Dir(o.path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteBytes(o.path, table.AppendComments(nil))
}
