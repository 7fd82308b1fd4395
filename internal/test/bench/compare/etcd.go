package compare

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"

	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

// etcd has a loop on each host that checks it and writes its key: the address, followed by " down" while the check fails.
type etcd struct {
	*site
	clients [3]*client.Client
}

func (e *etcd) start(ctx context.Context) error {
	var err error
	e.clients, err = connect(strings.Fields(e.fill("http://NET.0.1:2379 http://NET.0.2:2379 http://NET.0.3:2379")), nil)
	return errors.Join(err, e.runNodes(ctx, "etcd --enable-v2 --name n%[1]d --data-dir DIR/n%[1]d --listen-client-urls http://NET.0.%[1]d:2379 "+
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
	key, value := crowdEntry(i, "/"+service, ip)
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
