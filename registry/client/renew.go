package client

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Renew renews many leased entries with one request. An entry gets its TTL again if it has the value and the TTL that are given, and is
// left alone if not. Renew returns the keys of those that it did not renew; write them with [Client.Set]. These are all of them where a
// server knows no such requests: etcd, and old registry nodes. Keys begin with a slash and have no slash at the end.
func (c *Client) Renew(ctx context.Context, values map[string]string, ttl time.Duration) (others []string, err error) {
	answer, err := c.renew(ctx, values, RegisterOptions{TTL: ttl}, 0)
	return answer.Others, err
}

// A renewal is the answer to many heartbeats.
type renewal struct {
	Others  []string
	Asked   []string // the keys that are not quiet, although the others are
	isQuiet bool
}

func (c *Client) renew(ctx context.Context, values map[string]string, opts RegisterOptions, timeout time.Duration) (renewal, error) {
	if len(values) == 0 {
		return renewal{}, nil
	}
	r := request{method: http.MethodPut, path: "/v1/heartbeats", form: url.Values{}, repeatable: true, timeout: timeout, decode: decodeOwn}
	r.minimal = opts.ShortResponses
	if err := setTTL(r.form, opts.TTL); err != nil {
		return renewal{}, err
	}
	for key, value := range values {
		r.form.Set(key, value)
	}
	resp, err := c.do(ctx, r)
	switch {
	case isRefusal(err):
		return renewal{Others: slices.Sorted(maps.Keys(values))}, nil
	case err != nil:
		return renewal{}, err
	}
	answer := renewal{isQuiet: resp.isQuiet}
	err = json.Unmarshal(resp.Raw, &answer)
	return answer, err
}

// decodeOwn is for routes that etcd and older nodes lack. It takes an error that is no answer of the keys API for one of such a server.
func decodeOwn(header http.Header, status int, body []byte) (*Response, error) {
	if status == http.StatusOK && json.Valid(body) {
		return &Response{Raw: body, Outdated: headerOutdated(header), isQuiet: header[quietHeader] != nil}, nil
	}
	err := decodeError(status, body)
	if errors.Is(err, errNoAnswer) && status < http.StatusInternalServerError {
		return nil, &Error{Status: status}
	}
	return nil, err
}

// registrations are those of a client that are kept alive. The first one that is due renews all that have the same TTL.
type registrations struct {
	closes atomic.Uint64 // calls of [Client.ConnectionClosed]

	mu      sync.Mutex
	all     map[*Registration]bool
	apart   time.Time // until when each is renewed by itself
	wokenAt time.Time // of the latest heartbeat that such a call has caused
}

// apartTime is how long registrations are renewed by themselves after a request that renewed none of them: the server may not know it.
const apartTime = 10 * time.Minute

func (r *registrations) part() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.apart = time.Now().Add(apartTime)
}

func (r *registrations) add(g *Registration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all[g] = true
}

func (r *registrations) remove(g *Registration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.all, g)
}

// steady returns the registrations with a TTL that have nothing new to say, by key.
func (r *registrations) steady(ttl time.Duration) map[string]*Registration {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := map[string]*Registration{}
	if time.Now().Before(r.apart) {
		return found
	}
	for g := range r.all {
		if _, steady := g.current(); steady && g.opts.TTL == ttl {
			found[g.key] = g
		}
	}
	return found
}

// renewAll renews this registration and all others that can go with it. It returns false if this one has to be written.
func (g *Registration) renewAll(ctx context.Context, closes uint64) (renewed bool, err error) {
	together := g.client.registrations.steady(g.opts.TTL)
	if together[g.key] != g || len(together) < 2 {
		return false, nil
	}
	values := map[string]string{}
	for key, one := range together {
		values[key], _ = one.current()
	}
	answer, err := g.client.renew(ctx, values, g.opts, g.timeout())
	if err != nil {
		return true, err
	}
	if len(answer.Others) == len(values) {
		g.client.registrations.part()
	}
	for _, key := range answer.Others {
		if one := together[key]; one != nil && one != g {
			one.write()
		}
		delete(together, key)
	}
	for key, one := range together {
		one.noteQuiet(answer.isQuiet && !slices.Contains(answer.Asked, key), closes)
		signal(one.renewed)
	}
	return together[g.key] == g, nil
}
