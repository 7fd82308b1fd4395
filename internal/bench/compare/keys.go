package compare

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"

	"rollcall/internal/bench/measure"
	"rollcall/registry/client"
)

// keys is what the systems with etcd's keys API share.
type keys struct {
	*site
	port    string
	clients [3]*client.Client // each prefers another node
}

// endpoints returns the URLs of the nodes for a machine. Machines prefer different ones.
func (k *keys) endpoints(machine int) (all []string) {
	for i := range 3 {
		all = append(all, fmt.Sprintf("http://%s.0.%d:%s", k.net, 1+(machine+i)%3, k.port))
	}
	return all
}

func (k *keys) connect() (err error) {
	for i := 0; i < len(k.clients) && err == nil; i++ {
		k.clients[i], err = client.New(k.endpoints(i), client.Options{Timeout: 2 * time.Second, Rounds: 1})
	}
	return err
}

// crowdEntry returns the key and the value of the i-th host of a crowd.
func crowdEntry(i int, service, ip string) (key, value string) {
	return fmt.Sprintf("/%s/h%d", service, i), fmt.Sprint(ip, ":", crowdPort)
}

// rollcall has "registry register" on each host, which ends when no load balancer uses the host.
type rollcall struct{ keys }

func (r *rollcall) start(ctx context.Context) error {
	return errors.Join(r.connect(), r.runNodes(ctx, r.program+" serve --name n%[1]d --data-dir DIR/n%[1]d --listen NET.0.%[1]d:4001 "+
		"--gossip-listen NET.0.%[1]d:7946 --join NET.0.1:7946,NET.0.2:7946,NET.0.3:7946", "4001/readyz"))
}

func (r *rollcall) balance(ctx context.Context) error {
	return r.runHAProxy(ctx, r.program+" lbsync --config DIR/lbsync.yaml --adopt")
}

func (r *rollcall) join(ctx context.Context, h *host) error {
	p, err := r.run(ctx, "hosts", "%s register --endpoints %s --key /web/%s --value %s --check http://%[4]s/healthz --rise 1",
		r.program, strings.Join(r.endpoints(h.machine), ","), h.ip, h.addr())
	h.crash, h.leave = p.Kill, func() error {
		defer p.Wait()
		return p.Signal(syscall.SIGTERM)
	}
	return err
}

func (r *rollcall) beat(ctx context.Context, i int, service, ip string, _ bool) error {
	key, value := crowdEntry(i, service, ip)
	_, err := r.clients[i%3].Set(ctx, key, value, client.SetOptions{TTL: ttl})
	return err
}

// etcd has a loop on each host that checks it and writes its key: the address, followed by " down" while the check fails.
type etcd struct{ keys }

func (e *etcd) start(ctx context.Context) error {
	return errors.Join(e.connect(), e.runNodes(ctx, "etcd --enable-v2 --name n%[1]d --data-dir DIR/n%[1]d --listen-client-urls http://NET.0.%[1]d:2379 "+
		"--advertise-client-urls http://NET.0.%[1]d:2379 --listen-peer-urls http://NET.0.%[1]d:2380 --initial-advertise-peer-urls http://NET.0.%[1]d:2380 "+
		"--initial-cluster n1=http://NET.0.1:2380,n2=http://NET.0.2:2380,n3=http://NET.0.3:2380", "2379/health"))
}

func (e *etcd) balance(ctx context.Context) error { return e.runHAProxy(ctx, "sh DIR/confd.sh") }

// renew sets a key. If the value is the same, it only refreshes the TTL, which wakes no watcher.
func renew(ctx context.Context, c *client.Client, key, value string, isChanged bool) error {
	if !isChanged {
		if _, err := c.Set(ctx, key, "", client.SetOptions{TTL: ttl, Refresh: true}); !client.IsNotFound(err) {
			return err
		}
	}
	_, err := c.Set(ctx, key, value, client.SetOptions{TTL: ttl})
	return err
}

func (e *etcd) beat(ctx context.Context, i int, service, ip string, isFirst bool) error {
	key, value := crowdEntry(i, service, ip)
	return renew(ctx, e.clients[i%3], key, value, isFirst)
}

// join ignores what etcd does not take, as a host has to: the next round tries again, or the key expires.
func (e *etcd) join(ctx context.Context, h *host) error {
	c, key := e.clients[h.machine%3], "/web/"+h.ip
	living, stop := context.WithCancel(ctx)
	var loop sync.WaitGroup
	loop.Go(func() {
		for bad, written := 0, ""; living.Err() == nil; _ = measure.Pause(living, checkPeriod) {
			value := h.addr()
			if _, err := measure.Get(living, http.DefaultClient, "http://"+h.addr()+healthPath); err == nil {
				bad = 0
			} else if bad++; bad >= checkFall {
				value += " down"
			}
			if renew(ctx, c, key, value, value != written) == nil {
				written = value
			}
		}
	})
	h.crash, h.leave = stop, func() error {
		stop()
		loop.Wait()
		_, _ = c.Delete(ctx, key, client.DeleteOptions{})
		return measure.Pause(ctx, grace)
	}
	return nil
}
