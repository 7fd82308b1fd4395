package balancers

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest/ports"
	"rollcall/registry/client"
)

// prefix is the directory of the registry in which hosts register.
const prefix = "/frontends"

// A registry is one node, as a process, and a client of it.
type registry struct {
	*measure.Process
	url    string
	client *client.Client
	keyOf  func(addr string) string // of the host with an address
}

func (b *bench) startRegistry(ctx context.Context, dir string) (*registry, error) {
	addr, err := ports.FreeAddr(ctx)
	if err != nil {
		return nil, err
	}
	r := &registry{url: "http://" + addr, keyOf: keyOf}
	if r.client, err = client.New([]string{r.url}, client.Options{}); err != nil {
		return nil, err
	}
	r.Process, err = measure.Start(ctx, "the registry", filepath.Join(dir, "registry.log"),
		b.Registry, "serve", "--name", "bench", "--listen", addr)
	if err != nil {
		return nil, err
	}
	err = r.WaitReady(ctx, func() error { _, err := r.client.Get(ctx, "/", client.GetOptions{}); return err })
	if err != nil {
		r.stop()
	}
	return r, err
}

func (r *registry) stop() {
	r.client.Close()
	r.Stop()
}

// keyOf is the key of the host with an address; colons are not for keys.
func keyOf(addr string) string {
	return prefix + "/fe-" + strings.NewReplacer(".", "-", ":", "-").Replace(addr)
}

// put registers a host, or says that it is still there. ttl 0 is for good.
func (r *registry) put(ctx context.Context, addr string, ttl time.Duration) error {
	_, err := r.client.Set(ctx, r.keyOf(addr), addr, client.SetOptions{TTL: ttl})
	return err
}

// remove takes a host out on purpose.
func (r *registry) remove(ctx context.Context, addr string) error {
	_, err := r.client.Delete(ctx, r.keyOf(addr), client.DeleteOptions{})
	return err
}

// list returns the registered addresses.
func (r *registry) list(ctx context.Context) ([]string, error) {
	resp, err := r.client.Get(ctx, prefix, client.GetOptions{Recursive: true})
	if err != nil {
		return nil, err
	}
	if resp.Node == nil {
		return nil, fmt.Errorf("list %s: an answer without a node", prefix)
	}
	var addrs []string
	for _, n := range resp.Node.Nodes {
		addrs = append(addrs, n.Value)
	}
	return addrs, nil
}

// putAll registers many hosts, a few at a time.
func (r *registry) putAll(ctx context.Context, addrs []string, ttl time.Duration) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	for _, addr := range addrs {
		group.Go(func() error { return r.put(ctx, addr, ttl) })
	}
	return group.Wait()
}

// heartbeat renews hosts, each once per period and spread over it, until ctx ends. It leaves out those that are dead.
func (r *registry) heartbeat(ctx context.Context, addrs []string, ttl, period time.Duration, dead func(string) bool) error {
	_, err := measure.Pace(ctx, len(addrs)*int(time.Second/time.Millisecond)/int(period/time.Millisecond), 1, func(_, i int) error {
		addr := addrs[i%len(addrs)]
		if dead(addr) {
			return nil
		}
		return r.put(context.WithoutCancel(ctx), addr, ttl)
	})
	if err != nil && !errors.Is(err, measure.ErrDisturbed) { // Leases last longer than some heartbeats.
		return fmt.Errorf("heartbeat: %w", err)
	}
	return nil
}
