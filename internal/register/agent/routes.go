package agent

import (
	"context"
	"path"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/routes"
)

// A claimer creates the missing routes of a service, beside its heartbeats.
type claimer struct {
	isUp      atomic.Bool   // what the entry says
	beat      chan struct{} // one slot; a heartbeat has succeeded
	recreated atomic.Bool   // the entry was missing, so the routes may be too
}

func newClaimer() *claimer { return &claimer{beat: make(chan struct{}, 1)} }

// noteValue takes the value that the next heartbeat writes.
func (c *claimer) noteValue(value string) {
	server, err := hoststate.Parse(value)
	c.isUp.Store(err == nil && server.State == pool.Up)
}

func (c *claimer) noteHeartbeat(err error) {
	if err == nil && c.isUp.Load() {
		notify.Wake(c.beat)
	}
}

// run sends no request while all claims are settled.
func (c *claimer) run(ctx context.Context, claims *routes.Claims) {
	var retry <-chan time.Time
	for {
		select {
		case <-c.beat:
		case <-retry:
		case <-ctx.Done():
			return
		}
		if retry = nil; !c.isUp.Load() {
			continue
		}
		if c.recreated.Swap(false) {
			claims.Reopen()
		}
		claims.Try(ctx)
		if due, isOpen := claims.Next(); isOpen {
			retry = time.After(time.Until(due))
		}
	}
}

// claimRoutes creates the service's routes until stop is called or ctx ends.
func (s *Service) claimRoutes(ctx context.Context, c *claimer) (stop func()) {
	names, _ := routes.ParseClaims(s.Routes) // Validate has checked them.
	if len(names) == 0 {
		return func() {}
	}
	claims := routes.NewClaims(s.source(), path.Dir(s.entry.key), names, s.logger())
	return background(ctx, func(ctx context.Context) { c.run(ctx, claims) })
}
