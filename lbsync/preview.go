package lbsync

import (
	"context"
	"errors"
	"fmt"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/lint"
)

// A Preview says what a round would do to one target.
type Preview struct {
	// Config is the path of the file and Kind the balancer, "haproxy" or "nginx".
	Config, Kind string
	// Before is the file as it is, nil for none; After is what would be written.
	Before, After []byte
	// Refused says why lbsync would not replace the file, see [Syncer.CheckFiles]; nil if it would.
	Refused error
	// Plan is what would be done to the running balancer. PlanErr says why there is no plan.
	Plan    Plan
	PlanErr error
	// IsRouteMap is true for the map of a target's routes. Its Plan has no commands: they follow from the file.
	IsRouteMap bool
}

// DryRun lists every prefix once and returns, for each target in the order of the configuration, what Once would do. It
// changes nothing on the disk, in a balancer or in the registry. The error joins all faults; the other targets still
// have their previews. A refused file is in both. After DryRun the Syncer cannot be used any more.
func (s *Syncer) DryRun(ctx context.Context) ([]Preview, error) {
	s.follower.Settings.UseSaved(s.settingsFiles())
	for _, t := range s.targets {
		t.useSaved(t.file.Load())
	}
	errs := s.follower.List(ctx)
	var previews []Preview
	for _, t := range s.targets {
		p, err := previewFile(ctx, t.loop.renderer)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", t.conf.Config, err))
			continue
		}
		previews = append(previews, p)
		if t.conf.RouteMap != nil {
			previews = append(previews, previewMap(t))
		}
		errs = append(errs, p.Refused)
	}
	return previews, errors.Join(append(errs, ctx.Err())...)
}

// errNoPools is returned for a target if the registry has answered for none of its services.
var errNoPools = errors.New("no data from the registry for its services; nothing would be written")

// previewMap says what a round would do to the file of the routes. Changes of the running balancer follow from it.
func previewMap(t *target) Preview {
	routes := t.conf.RouteMap
	before, _ := smallfile.ReadBalancer(routes.Path()) // The check of its owner says why it cannot be read.
	return Preview{
		Config: routes.Path(), Kind: t.conf.Driver.Kind(), Before: before, After: routes.Render(t.router.Preview(before)),
		Refused: t.router.CheckOwner(), Plan: Plan{Running: true}, IsRouteMap: true,
	}
}

// previewFile builds and renders, and asks the driver for its plan.
func previewFile(ctx context.Context, r *renderer) (Preview, error) {
	snapshots, known := r.wanted.collect()
	if known == 0 {
		return Preview{}, errNoPools
	}
	pools := r.wanted.poolsOf(snapshots)
	if !anyServer(pools) && !mayBeEmpty(snapshots) {
		return Preview{}, ErrNoServers
	}
	if err := r.takeSettings(); err != nil {
		return Preview{}, err
	}
	if r.inFile != nil {
		r.conf.SetRoutes(r.inFile.Router.Preview(r.file.Text()))
	}
	after, err := r.conf.Driver.Render(pools)
	if err == nil {
		err = lint.Text(after)
	}
	if err != nil {
		return Preview{}, err
	}
	if err := r.file.Err(); err != nil {
		return Preview{}, err
	}
	p := Preview{Config: r.conf.Config, Kind: r.conf.Driver.Kind(), Before: r.file.Text(), After: after, Refused: r.file.checkOwner()}
	if p.Refused == nil {
		p.Plan, p.PlanErr = r.conf.Driver.Plan(ctx, after)
	}
	return p, nil
}
