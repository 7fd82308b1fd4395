package balancers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/model/pool"
	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest/ports"
)

const (
	// service is the name of the pool.
	service = "frontends"
	// convergeTimeout is for balancers to take a pool, the first one included.
	convergeTimeout = 15 * time.Second
)

// The balancers, as the report shows them.
const (
	nameHAProxy      = "HAProxy, lbsync"
	nameNginx        = "nginx, lbsync"
	nameConfdHAProxy = "HAProxy, confd's way"
	nameConfdNginx   = "nginx, confd's way"
)

// A balancer is one of those that are watched.
type balancer struct {
	name    string
	addr    string                                         // for clients
	reloads func(context.Context) (float64, error)         // since its start
	pool    func(context.Context) (map[string]bool, error) // the addresses that it sends requests to
}

// A rig is a registry, an HAProxy and an nginx, and an lbsync that keeps them.
type rig struct {
	dir      string
	program  string   // of lbsync; empty is that of the node
	port     uint16   // of all hosts
	addrs    []string // of the hosts that are registered at the start
	registry *registry
	haproxy  *HAProxy
	nginx    *nginx
	ours     []balancer // those two
	lbsync   *measure.Process
	listen   string // lbsync's metrics
	witness  *witness
	hosts    []*host // those with a server of their own
	stops    []func()
}

// A setting is what a rig has at its start.
type setting struct {
	name  string
	hosts int                      // registered
	ttl   time.Duration            // of their leases; 0 is for good
	crowd bool                     // one server answers for all hosts; else each has its own
	keyOf func(addr string) string // nil is the usual key
}

// newRig starts all of it, and returns when both balancers have the hosts.
func (b *bench) newRig(ctx context.Context, s setting) (*rig, error) {
	r := &rig{dir: filepath.Join(b.Dir, s.name), witness: newWitness()}
	if err := r.start(ctx, b, s); err != nil {
		r.stop()
		return nil, err
	}
	return r, nil
}

// start begins with the hosts: a balancer's checks must find them.
func (r *rig) start(ctx context.Context, b *bench, s setting) error {
	if err := r.startHosts(ctx, b, s); err != nil {
		return err
	}
	if err := r.startOurs(ctx, b); err != nil {
		return err
	}
	if err := r.startLbsync(ctx, b, r.conf()); err != nil {
		return err
	}
	return r.converge(ctx)
}

// startOurs starts the balancers that lbsync keeps.
func (r *rig) startOurs(ctx context.Context, b *bench) (err error) {
	if r.haproxy, r.nginx, err = r.startBalancers(ctx, b, "ours", true); err != nil {
		return err
	}
	r.ours = []balancer{
		{nameHAProxy, r.haproxy.conf.Bind, r.haproxy.reloads, r.haproxy.pool},
		{nameNginx, r.nginx.addr, r.nginx.reloads, r.nginx.pool},
	}
	return nil
}

// conf is their part of lbsync.yaml. It ends with the list of nginx.
func (r *rig) conf() string {
	return fmt.Sprintf("services:\n  %s: {prefix: %s, port: 8080}\n%snginx:\n%s", service, prefix, r.haproxy.YAML(), r.nginx.yaml())
}

// startHosts starts the hosts and a registry that has them.
func (r *rig) startHosts(ctx context.Context, b *bench, s setting) (err error) {
	if err := os.Mkdir(r.dir, 0o755); err != nil {
		return err
	}
	if r.port, err = ports.Free(ctx); err != nil {
		return err
	}
	r.addrs = addresses(1, s.hosts, r.port)
	if err := r.openHosts(ctx, s); err != nil {
		return err
	}
	if r.registry, err = b.startRegistry(ctx, r.dir); err != nil {
		return err
	}
	r.onStop(r.registry.stop)
	if s.keyOf != nil {
		r.registry.keyOf = s.keyOf
	}
	return r.registry.putAll(ctx, r.addrs, s.ttl)
}

func (r *rig) openHosts(ctx context.Context, s setting) error {
	if s.crowd {
		server, err := ports.Serve(ctx, fmt.Sprintf("0.0.0.0:%d", r.port), r.witness)
		if err == nil {
			r.onStop(func() { _ = server.Close() }) // There is nobody to tell.
		}
		return err
	}
	for _, addr := range r.addrs {
		h, err := r.witness.newHost(ctx, addr)
		if err != nil {
			return err
		}
		r.onStop(h.close)
		r.hosts = append(r.hosts, h)
	}
	return nil
}

// startBalancers starts an HAProxy and an nginx, each in a directory of its own. Only those that lbsync keeps have
// what it needs to ask them.
func (r *rig) startBalancers(ctx context.Context, b *bench, name string, ours bool) (h *HAProxy, n *nginx, err error) {
	dir := filepath.Join(r.dir, name+"-h")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, nil, err
	}
	if h, err = StartHAProxy(ctx, b.haproxy, dir, ours, r.addrs); err != nil {
		return nil, nil, err
	}
	r.onStop(h.Stop)
	n, err = r.addNginx(ctx, b, name+"-n", nginxSetting{hosts: r.addrs, verify: ours})
	return h, n, err
}

// startLbsync starts lbsync with the services and balancers of a configuration.
func (r *rig) startLbsync(ctx context.Context, b *bench, conf string) (err error) {
	if r.listen, err = ports.FreeAddr(ctx); err != nil {
		return err
	}
	path := filepath.Join(r.dir, "lbsync.yaml")
	text := fmt.Sprintf("endpoints: [%q]\nstate_dir: %q\nlisten: %q\n%s", r.registry.url, filepath.Join(r.dir, "state"), r.listen, conf)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return err
	}
	r.lbsync, err = measure.Start(ctx, "lbsync", filepath.Join(r.dir, "lbsync.log"),
		cmp.Or(r.program, b.Registry), "lbsync", "--adopt", "--config", path, "--log-format", "text", "--log-level", "debug")
	if err == nil {
		r.onStop(r.lbsync.Stop)
	}
	return err
}

func (r *rig) onStop(f func()) { r.stops = append(r.stops, f) }

// stop ends all processes, the last one first.
func (r *rig) stop() {
	for _, f := range slices.Backward(r.stops) {
		f()
	}
}

// converge waits until both balancers run exactly the hosts of the start.
func (r *rig) converge(ctx context.Context) error {
	return r.await(ctx, 20*time.Millisecond, func(_ int, pool map[string]bool) error {
		for _, h := range r.addrs {
			if !pool[h] {
				return fmt.Errorf("%s is missing", h)
			}
		}
		if len(pool) > len(r.addrs) {
			return fmt.Errorf("there are %d hosts, not %d", len(pool), len(r.addrs))
		}
		return nil
	})
}

// await looks at the pools of both balancers until check, which gets the balancer's index in ours, has no error.
func (r *rig) await(ctx context.Context, every time.Duration, check func(i int, pool map[string]bool) error) error {
	return r.untilBoth(ctx, every, "the pool in ", func(i int) error {
		pool, err := r.ours[i].pool(ctx)
		if err != nil {
			return err
		}
		return check(i, pool)
	})
}

// untilBoth asks about both balancers at the same time, until there is no error.
func (r *rig) untilBoth(ctx context.Context, every time.Duration, what string, done func(i int) error) error {
	var group errgroup.Group
	for i, one := range r.ours {
		group.Go(func() error {
			return measure.Until(ctx, every, convergeTimeout, what+one.name, func() error { return done(i) })
		})
	}
	return r.lbsync.Explain(group.Wait())
}

// render has a driver write the file for some hosts.
func render(target lbsync.Target, hosts []string) ([]byte, error) {
	p := pool.Pool{Name: service}
	for _, h := range hosts {
		addr, err := netip.ParseAddrPort(h)
		if err != nil {
			return nil, err
		}
		p.Servers = append(p.Servers, pool.Server{Addr: addr, Weight: pool.DefaultWeight, State: pool.Up})
	}
	slices.SortFunc(p.Servers, func(a, b pool.Server) int { return a.Addr.Compare(b.Addr) })
	return target.Driver.Render([]pool.Pool{p})
}

// list writes a command as YAML does: JSON is YAML.
func list(command config.Command) string {
	text, err := json.Marshal(command)
	if err != nil {
		panic("bench: a list of texts always has a JSON form: " + err.Error())
	}
	return string(text)
}
