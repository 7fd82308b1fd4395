package compare

import (
	"context"
	"strings"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/model/route"
	"rollcall/registry/client"
)

var (
	haproxyRoutes = routerKind{"Rollcall, HAProxy", func(s *site) router { return &routeKeys{nodes: rollcall{site: s}} }}
	nginxRoutes   = routerKind{"Rollcall, nginx", func(s *site) router { return &routeKeys{nodes: rollcall{site: s}, isNginx: true} }}
)

// routeKeys is Rollcall as a router.
type routeKeys struct {
	nodes   rollcall
	isNginx bool
}

func (r *routeKeys) start(ctx context.Context, n int) error {
	if err := r.nodes.start(ctx); err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(50)
	for side, service := range routeServices {
		group.Go(func() error {
			return r.write(ctx, r.nodes.cluster.Prefix(service)+"/one", r.nodes.fill(routeHost(side)))
		})
	}
	for i := range n {
		group.Go(func() error { return r.set(ctx, i, routeServices[0]) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// lbsync follows the first node.
	return r.nodes.runBalancer(ctx, r.isNginx, `endpoints: ["`+strings.Join(r.nodes.cluster.Endpoints(), `", "`)+`"]`)
}

func (r *routeKeys) set(ctx context.Context, i int, service string) error {
	return r.write(ctx, route.Name(routeName(i)).Key(), service)
}

func (r *routeKeys) write(ctx context.Context, key, value string) error {
	_, err := r.nodes.admin.Set(ctx, key, value, client.SetOptions{})
	return err
}
