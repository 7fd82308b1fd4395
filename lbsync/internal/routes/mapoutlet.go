package routes

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"rollcall/internal/model/route"
	"rollcall/lbsync/configfile"
)

// A Map is a file of routes whose entries a running balancer takes without a reload. One goroutine uses it, at the same time as the driver.
type Map interface {
	// Path is that of the file.
	Path() string
	// Render returns the file. It begins with "# Written by registry lbsync." and has the comments of [route.Table.AppendComments].
	Render(table route.Table) []byte
	// Backends returns those of the running balancer as it was seen last, without the operator's, or nil. isNew is true if that may be
	// another process than before, or if its old workers need a Sync.
	Backends(ctx context.Context) (names map[string]bool, isNew bool)
	// Succeed takes over what the map of the previous configuration has seen of the balancer.
	Succeed(previous Map)
	// Sync changes the running balancer's map and reads it back: all of it with reread, else what has changed or is asked for. isBehind
	// reports whether some process may still use another route for a name.
	Sync(ctx context.Context, table route.Table, asked []route.Name, reread bool) (isBehind func(route.Name) bool, err error)
}

// A routeReviewer is a [Map] that can read the operator's own configuration.
type routeReviewer interface {
	Review(table route.Table) route.Findings
	// DirectServices returns those that the operator's own rules lead to, with [route.AnyService] if there may be others. It is nil
	// if nothing is known.
	DirectServices() map[string]bool
}

// ownRoutes matches the files of routes that lbsync has written.
var ownRoutes = regexp.MustCompile(`\A# Written by registry lbsync\.`)

// errRoutesNotRun is wrapped if the file has the routes, and the running balancer does not.
var errRoutesNotRun = errors.New("failed to update the running load balancer")

// A mapOutlet writes the file first, so that a reload by somebody else never brings back an earlier route.
type mapOutlet struct {
	routes Map
	file   *configfile.File
	drift  time.Duration
	stray  func() string

	// assumed are the backends that the file names. Until the balancer has answered, no route moves to another one.
	assumed   map[string]bool
	plan      *routePlan // of the latest attempt
	text      []byte     // of its table
	result    outcome
	isNew     bool // whether the balancer was reloaded since
	checkedAt time.Time
}

// ForMap returns the router of a balancer with a map, whose file is opened with these options.
func ForMap(o Options, routes Map, file configfile.Options) *Router {
	file.Path, file.Signature = routes.Path(), ownRoutes
	return newRouter(o, &mapOutlet{routes: routes, file: configfile.Open(file), drift: o.Delays.Drift, stray: o.Stray})
}

func (o *mapOutlet) succeed(previous outlet) {
	if from, isMap := previous.(*mapOutlet); isMap {
		o.routes.Succeed(from.routes)
	}
}

func (o *mapOutlet) start() (route.Table, func(), error) {
	_, release, err := o.file.Start()
	if err != nil {
		return nil, nil, err
	}
	if o.file.Text() == nil && o.file.Err() == nil { // The balancer does not start without it.
		_ = o.write(o.routes.Render(nil)) // The first round fails in the same way, and reports it.
	}
	previous := route.ReadComments(o.file.Text())
	o.assumed = previous.Services()
	return previous, release, nil
}

func (o *mapOutlet) backends(ctx context.Context) map[string]bool {
	names, isNew := o.routes.Backends(ctx)
	if o.isNew = o.isNew || isNew; names == nil {
		return o.assumed
	}
	return names
}

func (o *mapOutlet) apply(ctx context.Context, plan *routePlan) outcome {
	isDue := time.Since(o.checkedAt) >= o.drift
	if plan == o.plan && !o.isNew && !isDue && o.result.err == nil && len(plan.from.Questions) == 0 {
		return o.result
	}
	if o.plan == nil || plan != o.plan && !slices.Equal(plan.table, o.plan.table) {
		o.text = o.routes.Render(plan.table)
	}
	reread := isDue && plan == o.plan // A change does not wait for that.
	if reread || o.checkedAt.IsZero() {
		o.checkedAt = time.Now()
	}
	if reread || len(plan.from.Questions) > 0 {
		o.file.Read()
	}
	writeErr := o.write(o.text) // If that fails, the running balancer still gets the routes.
	isBehind, err := o.routes.Sync(ctx, plan.table, plan.askedSince(o.plan), reread)
	if err != nil {
		err = fmt.Errorf("%w: %w", errRoutesNotRun, err)
	}
	if err == nil && o.stray != nil && o.stray() != "" {
		err = errors.New(o.stray())
	}
	if writeErr != nil {
		err = writeErr
	}
	o.plan, o.isNew, o.result = plan, false, outcome{done: err == nil, isBehind: isBehind, err: err}
	if reviewer, ok := o.routes.(routeReviewer); ok {
		o.result.findings, o.result.direct = reviewer.Review(plan.withAsked(plan.table)), reviewer.DirectServices()
	}
	return o.result
}

func (o *mapOutlet) write(text []byte) error {
	if o.file.Has(text) {
		return nil
	}
	candidate, err := o.file.Stage(text)
	if err == nil {
		err = o.file.Put(&candidate)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", o.routes.Path(), err)
	}
	return nil
}
