package lbsync

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/internal/settings"
	"rollcall/lbsync/lint"
)

// A renderer makes a target's goal: the file for its pools, settings and routes. If the load balancer refuses that file, the renderer finds
// the cause and leaves it out of the next one. Only the target's [loop] uses it.
type renderer struct {
	goal live.Goal // its Text is nil if the file has to be rendered again

	conf     *Target
	driver   routeRenderer
	wanted   *wanted
	settings *targetSettings
	inFile   *routes.FileOutlet // nil unless the routes are in the target's file
	// It tries its renderings with these.
	file     *targetFile
	balancer *live.Balancer
	log      *slog.Logger
}

// takeSettings gives the driver the settings for the next rendering. Call it after collecting the pools: the registry's settings are known
// before any of its hosts.
func (r *renderer) takeSettings() error {
	s := r.settings
	from := s.registry.Snapshot()
	plan := s.planner.Plan(from)
	if err := r.giveSettings(plan.Followed); err != nil {
		return err
	}
	s.plan = plan
	s.planFrom = from
	return nil
}

// giveSettings voids the goal if the driver had other settings.
func (r *renderer) giveSettings(values settings.Table) error {
	s := r.settings
	if values.Equal(s.inDriver) {
		return nil
	}
	r.file.candidate.Drop()
	r.wanted.refused.DropTrial()
	if err := r.conf.SetServices(namesOf(r.wanted.services), s.planner.Options(values)); err != nil {
		return fmt.Errorf("settings from the registry: %w", err)
	}
	s.inDriver = values
	r.goal.Text = nil
	return nil
}

// takeRoutes gives the driver the routes for the next rendering. If they have changed, the goal is void.
func (r *renderer) takeRoutes() {
	if r.inFile.Take() {
		r.reset()
	}
}

// render makes the goal for the wanted pools. It keeps the present text if they are the same.
func (r *renderer) render() error {
	pools := r.wanted.pools
	r.takeRoutes()
	if r.goal.Text == nil || !slices.EqualFunc(pools, r.goal.Pools, pool.Pool.Equal) {
		text, err := r.conf.Driver.Render(pools)
		if err == nil {
			err = cmp.Or(lint.Text(text), lint.Servers(text, pools))
		}
		if err != nil {
			return err
		}
		r.goal.Text = text
		r.goal.Generation = generation(text)
	}
	r.goal.Pools = pools
	r.goal.Snapshots = r.wanted.snapshots
	return nil
}

// reset has the next round render the file again.
func (r *renderer) reset() { r.goal = live.Goal{} }

// generation names a file: 16 hexadecimal digits, empty for none.
func generation(file []byte) string {
	if file == nil {
		return ""
	}
	sum := sha256.Sum256(file)
	return hex.EncodeToString(sum[:8])
}

// setServices gives the driver the services whose names do not clash, and returns these. After an error it has its previous ones.
func (r *renderer) setServices(ctx context.Context, c *serviceChange) (names []string, err error) {
	options := r.settings.inDriver.Over(c.cfg.Services)
	if err := r.conf.SetServices(c.names, options); err != nil {
		return nil, err
	}
	conf := *r.conf
	conf.Services = c.names
	names, c.clashes = conf.WithoutClashes(ctx, c.cfg)
	if len(names) == len(c.names) {
		return names, nil
	}
	if err := r.conf.SetServices(names, options); err != nil {
		return nil, errors.Join(err, r.conf.SetServices(namesOf(r.wanted.services), options))
	}
	return names, nil
}

// findRefused reports whether the next rendering lacks what the balancer has rejected.
func (r *renderer) findRefused(ctx context.Context, cause error) bool {
	return r.avoid(cause) ||
		r.findRefusedSettings(ctx, r.wanted.pools, cause) ||
		r.inFile.FindRefused(ctx, r.wanted.pools, routes.AsCandidate) ||
		r.findRefusedEntries(ctx, cause)
}

// avoid reports whether the driver renders the next file in a way that the balancer may accept. Then the goal is void.
func (r *renderer) avoid(refusal error) bool {
	if !r.driver.Avoid(refusal) {
		return false
	}
	r.goal.Text = nil
	return true
}

// findRefusedSettings reports whether the file can be written with the previous values of some settings.
func (r *renderer) findRefusedSettings(ctx context.Context, pools []pool.Pool, cause error) bool {
	s := r.settings
	given := s.inDriver
	goal := r.goal
	plan := s.planner.Plan(s.registry.Snapshot())
	refused := s.planner.FindRefused(plan, func(values settings.Table) bool { return r.trySettings(ctx, pools, values) == nil })
	if err := r.giveSettings(given); err == nil {
		r.goal = goal
	}
	if ctx.Err() != nil {
		return false
	}
	for _, at := range refused {
		r.log.Warn("the load balancer rejects a setting; keeping its previous value", "service", at.Service, "setting", at.Name, "error", cause)
	}
	return len(refused) > 0
}

func (r *renderer) trySettings(ctx context.Context, pools []pool.Pool, values settings.Table) error {
	r.wanted.refused.DropTrial()
	if err := r.giveSettings(values); err != nil {
		return err
	}
	text, err := r.conf.Driver.Render(pools)
	if err != nil {
		return err
	}
	return r.file.Try(ctx, text)
}

// findRefusedEntries reports whether the file can be written without some entries. The search leaves out the routes, which may be refused
// too.
func (r *renderer) findRefusedEntries(ctx context.Context, cause error) bool {
	return r.inFile.Without(func() bool { return r.wanted.refused.Find(ctx, cause, r.wanted.snapshots, r.wanted.pools) })
}

// newRouteTrial implements [routes.Target].NewTrial. After a check in place, it puts the last good file back.
func (r *renderer) newRouteTrial(ctx context.Context, pools []pool.Pool, at routes.Stage) func() error {
	r.wanted.refused.DropTrial()
	return func() error {
		text, err := r.conf.Driver.Render(pools)
		switch {
		case err != nil:
			return err
		case at == routes.AsCandidate:
			return r.file.Try(ctx, text)
		}
		r.file.Remember(text, pools)
		if _, err := r.file.install(ctx, text); err != nil {
			return err
		}
		r.balancer.FileReplaced()
		return errors.Join(r.conf.Driver.CheckInstalled(ctx), r.file.takeBack(r.file.Undo))
	}
}
