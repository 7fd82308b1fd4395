package routes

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
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/notify"
	"rollcall/internal/base/stall"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

const (
	// traefikGrace is how long after the first other reader Traefik may come. By default it polls every 5 seconds.
	traefikGrace = 10 * time.Second

	onlyOtherReaders = "only the feeds for Envoy or Prometheus are read, which have no routes; connect Traefik, or remove routes from this lbsync.yaml"
	lacksTLS         = "service %s has tls in lbsync.yaml, which Traefik's feed ignores"
)

// A FeedOutlet saves the routes for restarts, and knows which of them no reader can serve. Readers of the feed get the router's plan when they ask.
type FeedOutlet struct {
	Router *Router
	path   string // empty: they are not saved
	log    *slog.Logger
	// known is true once the plan comes from the registry or from the file. An empty one before that would take all routers from Traefik.
	known atomic.Bool
	// firstRead is the time of the first request for any feed; nil before it.
	firstRead  atomic.Pointer[time.Time]
	hasTraefik atomic.Bool
	// isRead has one slot: Traefik's feed has a reader.
	isRead chan struct{}
	// needTLS are the services whose hosts expect TLS.
	needTLS atomic.Pointer[map[string]bool]

	saved   *routePlan
	failing bool
}

// ForFeeds returns their outlet, with its router. It saves the routes at a path unless that is empty, and logs if that fails.
func ForFeeds(o Options, path string, log *slog.Logger) *FeedOutlet {
	f := &FeedOutlet{path: path, log: log, isRead: make(chan struct{}, 1)}
	f.Router = newRouter(o, f)
	return f
}

// AwaitReader reports whether Traefik has asked for the routes, now or in an earlier run, before ctx ends.
func (o *FeedOutlet) AwaitReader(ctx context.Context) bool {
	if o.known.Load() {
		return true
	}
	select {
	case <-o.isRead:
		return true
	case <-ctx.Done():
		return false
	}
}

// NoteReader records a request for some feed. The outlet may be nil.
func (o *FeedOutlet) NoteReader() {
	if o != nil {
		o.firstRead.CompareAndSwap(nil, new(time.Now()))
	}
}

// Routes returns those of the plan, and records if Traefik has asked. A nil outlet knows that it has none.
func (o *FeedOutlet) Routes(forTraefik bool) (routes route.Table, known bool) {
	if o == nil {
		return nil, true
	}
	if forTraefik {
		o.hasTraefik.Store(true)
	}
	if !o.known.Load() {
		notify.Wake(o.isRead)
	} else if plan := o.Router.plan.Load(); plan != nil {
		return plan.table, true
	}
	return nil, false
}

func (o *FeedOutlet) succeed(previous outlet) {
	if from, isFeed := previous.(*FeedOutlet); isFeed {
		o.known.Store(from.known.Load())
		o.firstRead.Store(from.firstRead.Load())
		o.hasTraefik.Store(from.hasTraefik.Load())
	}
}

func (o *FeedOutlet) backends(context.Context) map[string]bool { return nil }

func (o *FeedOutlet) start() (route.Table, func(), error) {
	text, err := os.ReadFile(o.path)
	if err == nil {
		o.known.Store(true)
	} else if !errors.Is(err, fs.ErrNotExist) {
		o.log.Warn("failed to load saved routes", "error", err)
	}
	return route.ReadComments(text), func() {}, nil
}

func (o *FeedOutlet) apply(_ context.Context, plan *routePlan) outcome {
	o.known.Store(true)
	if o.path != "" && (o.saved == nil || plan != o.saved && !slices.Equal(plan.table, o.saved.table)) {
		if err := o.save(plan.table); err != nil {
			if !o.failing {
				o.log.Warn("failed to save last good state", "error", err)
			}
			o.saved, o.failing = nil, true // A stalled disk may still write it.
			return outcome{err: fmt.Errorf("failed to save routes in state_dir: %w", err)}
		}
	}
	o.saved, o.failing = plan, false
	return o.review(plan.table)
}

// review confirms the routes that a reader can serve. Before there is any, that are all: Traefik may be started later.
func (o *FeedOutlet) review(table route.Table) outcome {
	first := o.firstRead.Load()
	withoutTraefik := first != nil && !o.hasTraefik.Load()
	if withoutTraefik && time.Since(*first) < traefikGrace {
		return outcome{}
	}
	findings, needTLS := route.Findings{}, *o.needTLS.Load()
	for _, r := range table {
		for side := range r.Target.Sides {
			if withoutTraefik {
				findings[r.Name] = route.Fault{Reason: route.Refused, Detail: onlyOtherReaders}
			} else if side.Share > 0 && needTLS[side.Service] {
				findings[r.Name] = route.Fault{Reason: route.Refused, Detail: fmt.Sprintf(lacksTLS, side.Service)}
			}
		}
	}
	return outcome{done: true, findings: findings}
}

// SetServices may be called at any time. The outlet may be nil.
func (o *FeedOutlet) SetServices(services map[string]config.Service, all []*follow.Service) {
	if o == nil {
		return
	}
	needTLS := map[string]bool{}
	for name, s := range services {
		needTLS[name] = s.TLS != nil
	}
	o.needTLS.Store(&needTLS)
	o.Router.SetServices(all, nil)
}

func (o *FeedOutlet) save(table route.Table) error {
	return stall.Do(o.path, "save", func() error {
		if err := os.MkdirAll(filepath.Dir(o.path), 0o755); err != nil {
			return err
		}
		return atomicfile.WriteBytes(o.path, table.AppendComments(nil))
	})
}
