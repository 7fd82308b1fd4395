package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/route"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/timing"
	"rollcall/registry/httpapi"
)

// The demo's services. The first gets the requests without a route.
const serviceName, canaryName = "frontends", "canary"

// startSyncer starts lbsync with one target, and its port.
func (d *Demo) startSyncer(ctx context.Context, parts *parts, target lbsync.Target, show *instructions, opts lbsync.Options) error {
	opts.Targets = []lbsync.Target{target}
	cfg := &config.Config{
		Endpoints: []string{show.node},
		Services:  map[string]config.Service{serviceName: {Prefix: prefix}, canaryName: {Prefix: canaryPrefix}},
	}
	if target.RouteMap != nil {
		cfg.Routes = route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}
	}
	s, err := lbsync.New(cfg, opts)
	if err != nil {
		return err
	}
	parts.start(ctx, s.Run)
	l, err := listenBeside(ctx, d.Listen)
	if err != nil {
		return fmt.Errorf("open lbsync's port: %w", err)
	}
	show.lbsync = "http://" + l.Addr().String()
	handler := httpapi.KeepLocal(l, nil, lbsyncd.Handler(s, d.Version))
	parts.start(ctx, func(ctx context.Context) error { return httpapi.Serve(ctx, l, handler, d.Log) })
	return nil
}

// listenBeside listens on loopback at the port after the node's, which by default is where "registry lbsync status" asks, or else at any port.
func listenBeside(ctx context.Context, node string) (net.Listener, error) {
	var lc net.ListenConfig
	_, port, _ := net.SplitHostPort(node) // The node listens there, so it is valid.
	if n, _ := strconv.Atoi(port); n > 0 {
		if l, err := lc.Listen(ctx, "tcp", "127.0.0.1:"+strconv.Itoa(n+1)); err == nil {
			return l, nil
		}
	}
	return lc.Listen(ctx, "tcp", "127.0.0.1:0")
}

// preview stands in for a balancer that is not installed: a driver that renders, accepts nothing, and so never has a
// file written. It keeps the first file that it was shown.
type preview struct {
	lbsync.Driver
	once  sync.Once
	text  string
	first chan struct{} // closed when there is a text
}

var errNoBalancer = errors.New("no HAProxy to check the file")

// follow starts lbsync and returns when it has rendered its first configuration.
func (p *preview) follow(ctx context.Context, parts *parts, dir string, d *Demo, show *instructions) error {
	target, err := haproxy.NewTarget(haproxy.Settings{
		Config: filepath.Join(dir, "haproxy.cfg"), Bind: d.Balance, Services: []string{serviceName, canaryName}, RetryOn: "unavailable",
	}, haproxy.Options{RunAs: haproxy.DefaultRunAs()})
	if err != nil {
		return err
	}
	p.Driver, target.Driver = target.Driver, p
	// It has no logger: the check always fails here.
	if err := d.startSyncer(ctx, parts, target, show, lbsync.Options{Timing: timing.Delays{RetryMax: time.Second}}); err != nil {
		return err
	}
	if err := parts.waitFor(ctx, p.first); err != nil {
		return fmt.Errorf("lbsync: %w", err)
	}
	return nil
}

// CheckCandidate keeps the file's text and refuses it.
func (p *preview) CheckCandidate(_ context.Context, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	p.once.Do(func() {
		p.text = string(text)
		close(p.first)
	})
	return errNoBalancer
}
