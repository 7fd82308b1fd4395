package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

// profiled does a turn. If the command line asks for profiles and it is the registry's first, CPU profiles of some of its
// servers are taken meanwhile, and saved by name.
func (b *bench) profiled(
	ctx context.Context, round int, servers map[string]*server, turn func() (measure.Turn, error),
) (measure.Turn, error) {
	var group errgroup.Group
	for name, s := range servers {
		if b.profile == "" || round > 0 || s.launcher.name != nameRegistry {
			continue
		}
		group.Go(func() error {
			if err := b.saveProfile(ctx, s, filepath.Join(b.profile, name+".prof")); err != nil {
				return fmt.Errorf("profile the registry (serve --debug-listen): %w", err)
			}
			return nil
		})
	}
	t, err := turn()
	return t, errors.Join(err, group.Wait())
}

// saveProfile asks a server for a profile of the time from now on.
func (b *bench) saveProfile(ctx context.Context, s *server, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	debug := &server{client: s.pprof}
	d := min(max(b.duration-time.Second, time.Second), requestTimeout/2)
	profile, err := debug.send(ctx, getRequest(fmt.Sprintf("/debug/pprof/profile?seconds=%.0f", d.Seconds())))
	if err != nil {
		return err
	}
	return os.WriteFile(path, profile, 0o644)
}
