package agent

import (
	"context"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/machines"
	"rollcall/registry/client"
)

// markTimeout is how long the agent retries to mark an entry as ended.
const markTimeout = 10 * time.Minute

// Found is what a container engine reports.
type Found struct {
	// Services are all that run and are not stopping.
	Services []Settings
	// Ended are those whose containers have ended since the previous report.
	Ended []Settings
	// Inherited are those whose keys may hold an entry of the agent's previous run. The value is empty if the container does not run.
	Inherited []Settings
}

// find runs Find. The channel is closed when that has returned, and nil without it.
func (h *Host) find(ctx context.Context) <-chan Found {
	if h.Find == nil {
		return nil
	}
	found := make(chan Found)
	go func() { defer close(found); h.Find(ctx, found) }()
	return found
}

// applyFound marks the entries of ended containers, and then starts and ends services.
func (h *Host) applyFound(ctx, patience context.Context, f Found) error {
	for _, s := range f.Inherited {
		if h.services[s.Key] == nil {
			h.startMarking(ctx, s, (*Service).markStale)
		}
	}
	for _, s := range f.Ended {
		h.startMarking(ctx, s, (*Service).markEnded)
	}
	h.found = f.Services
	return h.apply(ctx, patience, h.settings)
}

// startMarking replaces the service of a key by attempts to mark its entry. A successor with the same key, or the end of the agent, waits
// for the attempt under way and cancels the others.
func (h *Host) startMarking(ctx context.Context, settings Settings, mark func(*Service, context.Context) error) {
	c, err := h.connection(&settings)
	if err != nil {
		return // Such a service has never run, and apply reports why.
	}
	old := h.services[settings.Key]
	if old != nil {
		old.end(ErrLeaveEntry)
		old.hurry()
	}
	s := &Service{Settings: settings, connection: c, host: h, entry: entry{key: settings.Key}}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	r := &running{Service: s, end: func(error) {}, hurry: cancel, done: make(chan struct{}), ended: true}
	h.services[s.Key] = r
	h.group.Go(func() {
		defer close(r.done)
		defer cancel()
		defer s.clearFaults()
		if old != nil {
			<-old.done
		}
		_ = s.eventually(ctx, retryPause, "mark the entry as terminated", func() error { // Failures are logged.
			attempt, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*dialTimeout) // The first node may be dead.
			defer cancel()
			return mark(s, attempt)
		})
	})
}

// resume takes the state of the service from its entry; see [Settings.ResumesSince]. Without an entry to continue, it waits until ctx ends
// and returns false.
func (s *Service) resume(ctx context.Context) bool {
	s.status = status{}
	var present client.Node
	err := s.eventually(ctx, retryPause, "read the entry", func() (err error) {
		attempt, cancel := context.WithTimeout(ctx, 2*dialTimeout) // The first node may be dead.
		defer cancel()
		present, err = s.read(attempt, s.entry.key)
		return err
	})
	s.noteFault(faults.Register, nil)
	isSame := withField(present.Value, "weight", "") == withField(s.entry.value, "weight", "") // A restart of the engine changes the weight.
	if err == nil && present.TTL > 0 && isSame {
		age := s.TTL - time.Duration(present.TTL-1)*time.Second // at most, since the TTL is rounded up
		if time.Since(s.ResumesSince) > age {
			s.state = pool.Up
			return true
		}
	}
	<-ctx.Done()
	return false
}

// markEnded marks the service's own entry.
func (s *Service) markEnded(ctx context.Context) error {
	e, err := s.resolve(ctx)
	if err != nil {
		return err
	}
	own, _ := hoststate.Parse(e.value) // Validate has checked it.
	return (&machines.Machines{Client: s.client}).MarkEnded(ctx, e.key, own)
}

// markStale marks the entry at the service's key if it names a port of this machine that the container no longer has. An entry with another
// IP address may be that of a machine with the same name.
func (s *Service) markStale(ctx context.Context) error {
	e, err := s.resolve(ctx)
	if err != nil {
		return err
	}
	present, err := s.read(ctx, e.key)
	if err != nil {
		return err
	}
	own, _ := hoststate.Parse(e.value)         // No address if the container does not run.
	stale, _ := hoststate.Parse(present.Value) // No instance id if there is no entry, or it is not an agent's.
	if stale.InstanceID == "" || present.TTL == 0 || stale.Addr == own.Addr {
		return nil
	}
	if stale.Addr.Addr() != own.Addr.Addr() {
		if ip, err := s.Address(ctx); err != nil || ip != stale.Addr.Addr() {
			return err
		}
	}
	return (&machines.Machines{Client: s.client}).MarkEnded(ctx, e.key, stale)
}
