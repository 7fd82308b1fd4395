package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A Lease is that of an entry, as the node that times it knows it. It is zero for a permanent entry, and with etcd or an older node.
type Lease struct {
	// TTL is the time to live as it was granted.
	TTL time.Duration
	// Age is the time since the lease was last renewed.
	Age time.Duration
}

var errNotOwner = errors.New("no reachable node owns the lease")

// Lease reads the lease of an entry. Heartbeats are not replicated, so it asks the other nodes if the preferred one is not the owner.
func (c *Client) Lease(ctx context.Context, key string) (Lease, error) {
	lease, asked, err := c.leaseAtOwner(ctx, key)
	if !errors.Is(err, errNotOwner) {
		return lease, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others := c.otherNodes(ctx, asked)
	answers := make(chan *Lease, len(others))
	for _, other := range others {
		go func() {
			if lease, _, err := other.leaseAtOwner(ctx, key); err == nil && lease.TTL > 0 {
				answers <- &lease
			} else {
				answers <- nil
			}
		}()
	}
	err = fmt.Errorf("client: lease of %s: %w", key, errNotOwner)
	for range others {
		if found := <-answers; found != nil {
			lease, err = *found, nil
			cancel()
		}
	}
	return lease, err
}

// leaseAtOwner asks one node, and returns its URL. It fails with errNotOwner if another node times the lease.
func (c *Client) leaseAtOwner(ctx context.Context, key string) (lease Lease, asked string, err error) {
	r, err := newRequest(http.MethodGet, key)
	if err != nil {
		return Lease{}, "", err
	}
	r.repeatable = true
	setFlag(r.query, "lease", true)
	r.decode = func(header http.Header, status int, body []byte) (*Response, error) {
		lease = Lease{TTL: headerSeconds(header, "X-Rollcall-Lease-Ttl"), Age: headerSeconds(header, "X-Rollcall-Lease-Age")}
		return decode(header, status, body)
	}
	resp, err := c.doRounds(ctx, r)
	switch {
	case err != nil:
		return Lease{}, "", err
	case lease.TTL > 0 && lease.Age == 0:
		return Lease{}, resp.Endpoint, errNotOwner
	}
	return lease, resp.Endpoint, nil
}

// headerSeconds is 0 when the node does not say.
func headerSeconds(header http.Header, name string) time.Duration {
	d, _ := time.ParseDuration(header.Get(name) + "s")
	return d
}

// otherNodes returns a client for each configured node and each living member, except the one that was asked. Members with another scheme
// are left out, so that a token for TLS does not travel without it.
func (c *Client) otherNodes(ctx context.Context, asked string) (others []*Client) {
	urls := c.Endpoints()
	scheme, _, _ := strings.Cut(asked, "//")
	if known, err := c.Members(ctx); err == nil {
		for _, m := range known.Members[1:] {
			own := known.URLsOf(m)
			if i := slices.IndexFunc(own, func(u string) bool { return strings.HasPrefix(u, scheme) }); i >= 0 && m.MissingSince.IsZero() {
				urls = append(urls, own[i])
			}
		}
	}
	slices.Sort(urls)
	for _, u := range slices.Compact(urls) {
		if other, err := c.at([]string{u}); err == nil && u != asked {
			others = append(others, other)
		}
	}
	return others
}
