package agent

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// troubles are what keeps the services of a joined host from registering. The check-ins report one of each kind.
type troubles struct {
	renewer *enroll.Renewer
	// stopping is closed when the agent stops. The troubles then stay for its last check-in.
	stopping <-chan struct{}

	mu      sync.Mutex
	details map[inventory.TroubleKind]map[string]string // by the kind and the service's key
}

// set notes a trouble of a service, or its end if the detail is empty.
func (t *troubles) set(kind inventory.TroubleKind, key, detail string) {
	select {
	case <-t.stopping:
		return
	default:
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.details[kind][key] == detail {
		return
	}
	if t.details == nil {
		t.details = map[inventory.TroubleKind]map[string]string{inventory.Clone: {}, inventory.Denied: {}}
	}
	t.details[kind][key] = detail
	if detail == "" {
		delete(t.details[kind], key)
	}
	t.renewer.Report(kind, cmp.Or(slices.Sorted(maps.Values(t.details[kind]))...))
}

// denialGrace is how long a node may refuse an entry before that is reported. The record of a join takes a moment to reach all nodes.
const denialGrace = 2 * time.Second

// A denial is a series of refusals of a service's entry.
type denial struct {
	mu    sync.Mutex
	since time.Time // zero if the latest attempt was not refused
}

// noteDenial takes the outcome of an attempt to register.
func (s *Service) noteDenial(err error) {
	s.denial.mu.Lock()
	defer s.denial.mu.Unlock()
	refusal, isRefusal := errors.AsType[*client.Error](err)
	if !isRefusal || client.IsUnavailable(err) || s.link == nil {
		s.denial.since = time.Time{}
		s.host.troubles.set(inventory.Denied, s.Key, "")
		return
	}
	s.denial.since = cmp.Or(s.denial.since, time.Now())
	if time.Since(s.denial.since) >= denialGrace {
		s.host.troubles.set(inventory.Denied, s.Key, s.Key+": "+refusal.Cause)
	}
}
