package compare

import (
	"context"
	"errors"
	"os"
	"strings"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/route"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/nginx"
	"rollcall/registry/client"
)

var (
	haproxyRoutes = routerKind{"Rollcall, HAProxy", func(s *site) router { return newRouteKeys(s, s.runRoutedHAProxy) }}
	nginxRoutes   = routerKind{"Rollcall, nginx", func(s *site) router { return newRouteKeys(s, s.runRoutedNginx) }}
)

// routeKeys is Rollcall as a router.
type routeKeys struct {
	nodes   rollcall
	balance func(context.Context) error
}

func newRouteKeys(s *site, balance func(context.Context) error) router {
	return &routeKeys{rollcall{keys{site: s, port: "4001"}}, balance}
}

func (r *routeKeys) start(ctx context.Context, n int) error {
	if err := r.nodes.start(ctx); err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(50)
	for side, service := range routeServices {
		group.Go(func() error { return r.write(ctx, "/"+service+"/one", r.nodes.fill(routeHost(side))) })
	}
	for i := range n {
		group.Go(func() error { return r.set(ctx, i, routeServices[0]) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return r.balance(ctx)
}

func (r *routeKeys) set(ctx context.Context, i int, service string) error {
	return r.write(ctx, route.Name(routeName(i)).Key(), service)
}

func (r *routeKeys) write(ctx context.Context, key, value string) error {
	_, err := r.nodes.clients[1].Set(ctx, key, value, client.SetOptions{})
	return err
}

func (s *site) writeFile(name, text string) error {
	return os.WriteFile(s.dir+"/"+name, []byte(s.fill(text)), 0o644)
}

// runRoutedHAProxy replaces the default backend in haproxy.cfg by the route rules.
func (s *site) runRoutedHAProxy(ctx context.Context) error {
	text, err := configs.ReadFile("config/haproxy.cfg")
	lookups, choices := haproxy.RouteRules("DIR/routes.map")
	rules := strings.Join(append(lookups, choices...), "\n    ") + "\nbackend " + haproxy.Unavailable
	conf := strings.Replace(string(text), "default_backend web", rules, 1)
	if err := errors.Join(err, s.writeFile("routes.map", haproxy.MapHeader), s.writeFile("haproxy.cfg", conf)); err != nil {
		return err
	}
	return s.runHAProxy(ctx, s.program+" lbsync --config DIR/routes-haproxy.yaml --adopt")
}

const routedNginx = `daemon off;
pid DIR/nginx.pid;
error_log stderr;
events {}
http {
    access_log off;
    include DIR/conf.d/*.conf;
    server {
        listen NET.0.9:8000;
        location /ready { return 200; }
        location / { RULES proxy_pass http://NET.0.9:1; }
    }
}
`

func (s *site) runRoutedNginx(ctx context.Context) (err error) {
	conf := strings.Replace(routedNginx, "RULES", strings.Join(nginx.RouteRules, " "), 1)
	if err := errors.Join(os.Mkdir(s.dir+"/conf.d", 0o755), s.writeFile("conf.d/pools.conf", nginx.WithoutRoutes), s.writeFile("nginx.conf", conf)); err != nil {
		return err
	}
	if s.balancer, err = s.run(ctx, "nginx", "nginx -c DIR/nginx.conf"); err != nil {
		return err
	}
	if err := s.await(ctx, s.balancer, "NET.0.9:8000/ready"); err != nil {
		return err
	}
	s.beside, err = s.run(ctx, "beside", "%s lbsync --config DIR/routes-nginx.yaml --adopt", s.program)
	return err
}
