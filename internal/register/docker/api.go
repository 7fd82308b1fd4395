package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"
)

// apiVersions are tried in this order. Docker 29 accepts 1.44 and later, Docker 20.10 up to 1.41, and Podman any. The last one is for other
// engines, and for proxies that allow only paths without a version.
var apiVersions = []string{"/v1.44", "/v1.41", ""}

// eventFilter names no label: Podman 4.3 would match nothing. That version calls the event "die" "died" in filters.
const eventFilter = `{"type":["container"],"event":["start","kill","die","died","rename","pause","unpause","health_status"]}`

// An api makes the requests that belong to one stream of events. After a restart the engine may be another version.
type api struct {
	client   *http.Client
	version  string
	isPodman bool
	own      netip.Addr         // what {ip} is; the zero address if that is unknown
	networks map[string]network // by id; only list uses it, and never twice at a time
}

// connect opens the stream of events with the first API version that the engine accepts.
func connect(ctx context.Context, client *http.Client) (a *api, events io.ReadCloser, err error) {
	a = &api{client: client, networks: map[string]network{}}
	for _, a.version = range apiVersions {
		var resp *http.Response
		if resp, err = a.open(ctx, "/events?filters="+url.QueryEscape(eventFilter)); err == nil {
			a.isPodman = resp.Header.Get("Libpod-Api-Version") != ""
			return a, resp.Body, nil
		}
		if !isRefused(err) {
			break
		}
	}
	return nil, nil, err
}

// interval returns the time between two listings when no event comes.
func (a *api) interval() time.Duration {
	if a.isPodman {
		return podmanInterval
	}
	return listInterval
}

type listing struct {
	containers []container
	err        error
}

// list returns the labelled containers.
func (a *api) list(ctx context.Context, withStopped bool) listing {
	began, wanted := time.Now(), filters{}
	if a.isPodman && !withStopped {
		wanted.Status = []string{"running", "paused"} // By default Podman omits paused containers.
	}
	containers, err := a.containers(ctx, withStopped || a.isPodman, wanted)
	var notHealthy []container
	if a.isPodman && err == nil && len(containers) > 0 { // Podman's listings do not show the health.
		notHealthy, err = a.containers(ctx, true, filters{Health: []string{starting, reset, unhealthy}})
	}
	if err != nil {
		return listing{err: err}
	}
	var l listing
	for _, c := range containers {
		if c.listed, c.own, c.health = began, a.own, c.healthInStatus(); a.isPodman {
			c.health = healthy
		}
		err := a.complete(ctx, &c, slices.ContainsFunc(notHealthy, func(other container) bool { return other.ID == c.ID }))
		if err == nil {
			l.containers = append(l.containers, c)
		} else if failure, is := errors.AsType[*statusError](err); !is || failure.code != http.StatusNotFound { // Else it has just been removed.
			return listing{err: err}
		}
	}
	return l
}

// filters select among the labelled containers.
type filters struct {
	Label  []string `json:"label"`
	Status []string `json:"status,omitempty"`
	Health []string `json:"health,omitempty"`
}

func (a *api) containers(ctx context.Context, all bool, wanted filters) (found []container, err error) {
	wanted.Label = []string{serviceLabel}
	text, _ := json.Marshal(wanted) // Strings always have a JSON form.
	err = a.get(ctx, fmt.Sprintf("/containers/json?all=%t&filters=%s", all, url.QueryEscape(string(text))), &found)
	return found, err
}

// complete adds what a listing does not say of a container.
func (a *api) complete(ctx context.Context, c *container, isNotHealthy bool) error {
	if !c.runs() {
		return nil
	}
	if isNotHealthy || c.health == starting || a.isPodman && len(c.NetworkSettings.Networks) == 0 { // Podman 4.3 lists no network "host".
		d, err := a.inspect(ctx, c.ID)
		if err != nil {
			return err
		}
		c.started, c.HostConfig.NetworkMode = d.State.StartedAt, d.HostConfig.NetworkMode
		if d.State.Health.Status != "" {
			c.health = d.State.Health.Status
		}
	}
	for name, e := range c.NetworkSettings.Networks {
		if ip, err := netip.ParseAddr(e.address()); err == nil {
			e.isIsolated = a.network(ctx, e.NetworkID).isolates(ctx, ip)
			c.NetworkSettings.Networks[name] = e
		}
	}
	return nil
}

// network returns the zero value if a network cannot be described: a proxy may allow no such request.
func (a *api) network(ctx context.Context, id string) network {
	n, known := a.networks[id]
	if !known {
		if err := a.get(ctx, "/networks/"+url.PathEscape(id), &n); err == nil || isRefused(err) {
			a.networks[id] = n
		}
	}
	return n
}

// details are what the engine says of one container.
type details struct {
	State struct {
		StartedAt time.Time
		Health    struct{ Status string }
	}
	Config     struct{ StopSignal string }
	HostConfig struct {
		NetworkMode   string
		RestartPolicy struct{ Name string }
	}
	Mounts []struct{ Source, Destination string }
}

func (a *api) inspect(ctx context.Context, id string) (d details, err error) {
	err = a.get(ctx, "/containers/"+id+"/json", &d)
	return d, err
}

func (a *api) get(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := a.open(ctx, path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(into)
}

func (a *api) open(ctx context.Context, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://docker"+a.version+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := a.client.Do(req)
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, &statusError{req.URL.Path, resp.StatusCode}
	}
	return resp, nil
}

// A statusError is an answer other than 200.
type statusError struct {
	path string
	code int
}

func (e *statusError) Error() string {
	return fmt.Sprintf("%s: HTTP status %d %s", e.path, e.code, http.StatusText(e.code))
}

// isRefused reports whether a retry of the same request would fail too.
func isRefused(err error) bool {
	failure, is := errors.AsType[*statusError](err)
	return is && failure.code < http.StatusInternalServerError
}
