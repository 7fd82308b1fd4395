package lbsync

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"rollcall/internal/route"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
)

// The ways by which routes reach a balancer: a map beside the target's file, or the file itself.

// A RouteMap is a file of routes whose entries a running balancer takes without a reload. One goroutine uses it, at the same time as the
// [Driver].
type RouteMap interface {
	// Path is that of the file.
	Path() string
	// Render returns the file. It begins with "# Written by registry lbsync." and has the comments of [route.Table.AppendComments].
	Render(table route.Table) []byte
	// Backends returns those of the running balancer as it was seen last, without the operator's, or nil. isNew is true if that may be
	// another process than before.
	Backends(ctx context.Context) (names map[string]bool, isNew bool)
	// Succeed takes over what the map of the previous configuration has seen of the balancer.
	Succeed(previous RouteMap)
	// Sync changes the running balancer's map and reads it back: all of it with reread, else what has changed or is asked for. isBehind
	// reports whether some process may still use another route for a name.
	Sync(ctx context.Context, table route.Table, asked []route.Name, reread bool) (isBehind func(route.Name) bool, err error)
}

// ownRoutes matches the files of routes that lbsync has written.
var ownRoutes = regexp.MustCompile(`\A# Written by registry lbsync\.`)

// errRoutesNotRun is wrapped if the file has the routes, and the running balancer does not.
var errRoutesNotRun = errors.New("failed to update the running load balancer")

// A mapOutlet writes the file first, so that a reload by somebody else never brings back an earlier route.
type mapOutlet struct {
	routes RouteMap
	file   *configfile.File
	drift  time.Duration

	// assumed are the backends that the file names. Until the balancer has answered, no route moves to another one.
	assumed   map[string]bool
	plan      *routePlan // of the latest attempt
	text      []byte     // of its table
	result    outcome
	isNew     bool // whether the balancer was reloaded since
	checkedAt time.Time
}

func (o *mapOutlet) checkOwner() error {
	if err := o.file.CheckOwner(); err != nil {
		return fmt.Errorf("%s: %w; set another path for the routes in lbsync.yaml, or use --adopt, which keeps a backup copy", o.routes.Path(), err)
	}
	return nil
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
	if writeErr != nil {
		err = writeErr
	}
	o.plan, o.isNew, o.result = plan, false, outcome{err == nil, isBehind, err}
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

// A fileOutlet has the target render the routes into its own file, so that they are checked, loaded and verified with the pools.
type fileOutlet struct {
	target  *target
	offered *routePlan
	// loaded is the plan that the balancer was last seen to run; nil while another file may be on its way.
	loaded atomic.Pointer[routePlan]
	// unused says that the operator's files lack the rules for routes; nil if they have them.
	unused atomic.Pointer[error]
}

func (o *fileOutlet) checkOwner() error { return nil }

func (o *fileOutlet) start() (route.Table, func(), error) {
	return route.ReadComments(o.target.file.Text()), func() {}, nil
}

func (o *fileOutlet) backends(context.Context) map[string]bool { return nil }

func (o *fileOutlet) apply(_ context.Context, plan *routePlan) outcome {
	if plan != o.offered {
		o.offered = plan
		follow.Wake(o.target.poolChanged)
	}
	result := outcome{done: o.loaded.Load() == plan}
	if unused := o.unused.Load(); result.done && unused != nil {
		return outcome{err: *unused}
	}
	if _, status := o.target.published.snapshotView(); !result.done && status.Error != "" {
		result.err = errors.New(status.Error)
	}
	return result
}

// takeRoutes gives the driver the routes for the next rendering. If they have changed, the previous rendering is void.
func (t *target) takeRoutes() {
	if t.inFile == nil {
		return
	}
	previous := t.wanted.routes
	t.wanted.routes = t.router.plan.Load()
	if previous == t.wanted.routes || previous != nil && slices.Equal(previous.table, t.wanted.routes.table) {
		return
	}
	t.inFile.loaded.Store(nil)
	t.conf.SetRoutes(t.wanted.routes.table)
	t.desired = rendering{}
}

// lacksFileForRoutes reports whether the balancer cannot start with its route rules, and has no service to bring the file, as with an
// empty /services/*.
func (t *target) lacksFileForRoutes() bool {
	return t.router != nil && len(t.wanted.services) == 0 && t.conf.NeededAtStart && t.file.LastGood() == nil
}

// confirmRoutes records that the balancer runs the desired file, or will when it starts.
func (t *target) confirmRoutes() {
	if t.inFile == nil {
		return
	}
	var unused *error
	if err := t.conf.CheckRouteRules(); err != nil {
		unused = &err
	}
	t.inFile.unused.Store(unused)
	t.inFile.loaded.Store(t.wanted.routes)
	t.wakeRouter()
}

// wakeRouter has the router see what is new about the balancer.
func (t *target) wakeRouter() {
	if t.router != nil {
		follow.Wake(t.router.changed)
	}
}

// routesAreAwaited reports whether somebody waits for routes that need a reload.
func (t *target) routesAreAwaited() bool {
	plan := t.wanted.routes
	return plan != nil && plan.from != nil && len(plan.from.Questions) > 0
}
