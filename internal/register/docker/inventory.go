package docker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"rollcall/internal/register/agent"
)

// maxStopping is how long a container may go on after its stop signal. Then it has ignored the signal, and returns.
const maxStopping = 10 * time.Minute

// An inventory is what events and listings have said of the containers. Its maps are by their ids.
type inventory struct {
	base template
	log  *slog.Logger

	running     map[string]instance  // those with a service, until they end
	ready       []string             // those that the latest listing allows to register
	stopping    map[string]time.Time // since when; listings show them as running
	faults      map[string]string    // that the log has told
	caveats     map[string]string    // the same
	inheritedAt time.Time            // when the first listing began
	news        agent.Found          // for the next report
}

// An instance is one run of a container.
type instance struct {
	service  agent.Settings
	address  string
	health   string    // the latest result of its own health check; empty for none
	healthAt time.Time // when that was listed
	isListed bool      // by the latest listing, and not as stopping

	restartValue string // of its entry while the engine restarts
}

// end records that a container has ended.
func (v *inventory) end(id string) {
	ended, known := v.running[id]
	delete(v.running, id)
	for _, other := range v.running {
		if other.service.Key == ended.service.Key { // A successor has taken its name.
			return
		}
	}
	if known {
		v.news.Ended = append(v.news.Ended, ended.service)
	}
}

// inherit takes the first listing, which includes stopped containers.
func (v *inventory) inherit(containers []container) {
	for _, c := range containers {
		v.inheritedAt = c.listed
		s, err := c.service(v.base)
		if !c.runs() {
			s.Value, err = "", nil
		}
		if err == nil {
			v.news.Inherited = append(v.news.Inherited, s)
		}
	}
}

// catchUp takes a listing after a time without events. A container has ended meanwhile unless it runs at the same address.
func (v *inventory) catchUp(containers []container) {
	for id, known := range v.running {
		if !slices.ContainsFunc(containers, func(c container) bool { return c.ID == id && c.runs() && c.address() == known.address }) {
			v.end(id)
		}
	}
}

// update takes a listing. A container that it lacks drains until its event "die" comes. It logs once why a container has no service.
func (v *inventory) update(ctx context.Context, containers []container) {
	maps.DeleteFunc(v.stopping, func(_ string, since time.Time) bool { return time.Since(since) > maxStopping })
	for id, known := range v.running {
		known.isListed = false
		v.running[id] = known
	}
	faults, caveats := map[string]string{}, map[string]string{}
	v.ready = nil
	for _, c := range containers {
		if v.isStopping(c.ID) || !c.runs() || c.State == "stopping" {
			continue
		}
		if err := v.add(c); err != nil {
			if faults[c.ID] = err.Error(); faults[c.ID] != v.faults[c.ID] {
				v.log.WarnContext(ctx, "failed to register container", "container", c.name(), "error", err)
			}
			continue
		}
		if _, err := c.routes(); err != nil {
			if faults[c.ID] = err.Error(); faults[c.ID] != v.faults[c.ID] {
				v.log.WarnContext(ctx, "invalid route ignored", "container", c.name(), "error", err)
			}
		}
		if caveats[c.ID] = c.caveat(); caveats[c.ID] != v.caveats[c.ID] && caveats[c.ID] != "" {
			v.log.WarnContext(ctx, "container registered, but requests to it may fail", "container", c.name(), "address", c.address(), "cause", caveats[c.ID])
		}
	}
	v.faults, v.caveats = faults, caveats
}

// add takes a container that runs. Docker 28 resets the health of all containers when it restarts with live-restore, so the previous result
// counts until there is a new one, unless the container has restarted since.
func (v *inventory) add(c container) error {
	one, known := v.running[c.ID]
	switch {
	case c.awaitsHealth() && one.health != "" && c.started.Before(one.healthAt):
		c.health = one.health
	case c.awaitsHealth():
		one.health = ""
	case c.health != "":
		one.health, one.healthAt = c.health, c.listed
	}
	s, err := c.service(v.base)
	if err != nil {
		return err
	}
	isReady := !c.awaitsHealth()
	if !isReady && c.started.Before(v.inheritedAt) { // The agent's previous run may have known a result.
		s.ResumesSince, isReady = c.started, true
	}
	if isReady {
		one.service, one.address, one.restartValue = s, c.address(), c.restartValue(v.base)
		v.ready = append(v.ready, c.ID)
	}
	if one.isListed = true; isReady || known {
		v.running[c.ID] = one
	}
	return nil
}

// fault returns why containers of the latest listing cannot be registered, or have invalid routes.
func (v *inventory) fault() (err error) {
	for _, id := range slices.Sorted(maps.Keys(v.faults)) {
		err = errors.Join(err, fmt.Errorf("container %.12s: %s", id, v.faults[id]))
	}
	return err
}

func (v *inventory) isStopping(id string) bool { return !v.stopping[id].IsZero() }

// anyStopping reports whether a container with a service has begun to stop, and has not ended yet.
func (v *inventory) anyStopping() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(v.running)), func(id string) bool { return v.isStopping(id) || !v.running[id].isListed })
}

// report returns the services, and the news since the previous call.
func (v *inventory) report() (f agent.Found) {
	f, v.news = v.news, agent.Found{}
	for _, one := range v.serving() {
		f.Services = append(f.Services, one.service)
	}
	return f
}

// serving returns the containers that are to be registered.
func (v *inventory) serving() (all []instance) {
	for _, id := range v.ready {
		if one, runs := v.running[id]; runs && !v.isStopping(id) {
			all = append(all, one)
		}
	}
	return all
}
