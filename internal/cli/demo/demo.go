// Package demo runs all parts of Rollcall on one machine: a node, frontends that register, lbsync, HAProxy and visitors.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/server/node"
	"rollcall/lbsync/haproxy"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

const (
	prefix = "/frontends"
	// canaryPrefix is that of a second service, for routes.
	canaryPrefix = "/" + canaryName
	// ttl is how long a dead frontend stays in the registry: short enough to watch, long enough for a busy laptop.
	ttl = 5 * time.Second
	// checkInterval is short, so that nobody waits for the demo to start.
	checkInterval = 100 * time.Millisecond
	// startTimeout bounds the time until everything is up.
	startTimeout = 15 * time.Second
)

// Demo runs all parts on one machine: a node, frontends that register, lbsync, and HAProxy when it is there.
type Demo struct {
	// Listen is the HOST:PORT of the node.
	Listen string
	// Balance is the IP:PORT of the balancer.
	Balance string
	// HAProxy is HAProxy's program. Without one the demo shows what it would run.
	HAProxy string
	// Program is the command that runs this program, for the hints.
	Program string
	// Version is that of the node.
	Version string
	// Out gets what to try, and then what happens in the registry.
	Out io.Writer
	Log *slog.Logger
}

// Run shows the demo until ctx ends or a part of it fails. Parts start in the order of their needs and stop in reverse.
func (d *Demo) Run(ctx context.Context) (err error) {
	parts := newParts()
	defer func() { err = errors.Join(err, parts.stop()) }()

	fmt.Fprintln(d.Out, "Starting the demo...")
	dir, err := os.MkdirTemp("", "rollcall-demo-")
	if err != nil {
		return fmt.Errorf("create the demo directory: %w", err)
	}
	parts.onStop(func() error { return os.RemoveAll(dir) })
	node, err := d.startNode(ctx, parts)
	if err != nil {
		return err
	}
	frontends, err := d.startFrontends(ctx, parts, node.URL())
	if err != nil {
		return err
	}
	show := instructions{node: node.URL(), frontends: frontends, balance: d.Balance, program: d.Program}
	if err := d.startBalancer(ctx, parts, dir, &show); err != nil {
		return err
	}
	if err := show.print(d.Out); err != nil {
		return err
	}
	parts.start(ctx, func(ctx context.Context) error { return d.printChanges(ctx, node.URL()) })
	return parts.wait(ctx)
}

func (d *Demo) startNode(ctx context.Context, parts *parts) (*node.Node, error) {
	n, err := node.New(ctx, node.Config{Name: "demo", Listen: d.Listen, MaxBody: httpapi.DefaultMaxBody}, d.Version, d.Log)
	if err != nil {
		return nil, fmt.Errorf("%w (choose another address with --listen)", err)
	}
	parts.start(ctx, n.Run)
	return n, nil
}

// startFrontends returns when all of them have registered.
func (d *Demo) startFrontends(ctx context.Context, parts *parts, registry string) ([]*frontend, error) {
	var all []*frontend
	for _, key := range []string{prefix + "/fe1", prefix + "/fe2", prefix + "/fe3", canaryPrefix + "/canary1"} {
		f, err := newFrontend(ctx, key, registry, d.Log)
		if err != nil {
			return nil, fmt.Errorf("frontend %s: %w", key, err)
		}
		parts.start(ctx, f.run)
		if err := parts.waitFor(ctx, f.service.Registered()); err != nil {
			return nil, fmt.Errorf("frontend %s: %w", key, err)
		}
		all = append(all, f)
	}
	return all, nil
}

// startBalancer starts lbsync, which starts HAProxy once it has written the first configuration; without HAProxy it
// only shows what it would write.
func (d *Demo) startBalancer(ctx context.Context, parts *parts, dir string, show *instructions) error {
	program, err := findHAProxy(d.HAProxy)
	if err != nil {
		p := &preview{first: make(chan struct{})}
		if err := p.follow(ctx, parts, dir, d, show); err != nil {
			return err
		}
		show.preview = p.text
		return nil
	}
	if err := d.balancerPortFree(ctx); err != nil {
		return err
	}
	b := newBalancer(program, dir, d.Balance)
	if haproxy.SupportsRoutes(ctx, program) {
		b.routesMap = filepath.Join(dir, "routes.map")
	}
	parts.start(ctx, b.run)
	show.config, show.hasRoutes = b.config, b.routesMap != ""
	if err := b.follow(ctx, parts, d, show); err != nil {
		return err
	}
	return d.startVisitors(ctx, parts, show)
}

// balancerPortFree checks the port before HAProxy does, because its own error is long.
func (d *Demo) balancerPortFree(ctx context.Context) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", d.Balance)
	if err != nil {
		return fmt.Errorf("load balancer: %w (choose another address with --balance)", err)
	}
	return l.Close()
}

// printChanges prints the changes in the registry, without heartbeats.
func (d *Demo) printChanges(ctx context.Context, registry string) error {
	c, err := client.New([]string{registry}, client.Options{})
	if err != nil {
		return err
	}
	w := c.Watch(prefix, client.WatchOptions{Recursive: true})
	for ctx.Err() == nil {
		change, err := w.Next(ctx)
		switch {
		case err == nil:
			line := fmt.Sprintf("%s  [%s] %s %s", time.Now().Format(time.TimeOnly), change.Action, change.Node.Key, change.Node.Value)
			fmt.Fprintln(d.Out, text.Printable(strings.TrimSpace(line)))
		case ctx.Err() == nil:
			return fmt.Errorf("watch %s: %w", prefix, err)
		}
	}
	return nil
}
