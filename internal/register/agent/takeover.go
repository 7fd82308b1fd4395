package agent

import (
	"context"
	"errors"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/registry/client"
)

var errKeepsEntry = errors.New("the key has an entry that is up, and this service has not worked yet; check its port and its health check")

// awaitState returns the first status to register, and nothing if ctx ends before. A service that has never worked does not replace an entry
// that is up, such as one from "lbsync init": its check or its port may be wrong. An entry of the agent's previous run expires meanwhile.
func (s *Service) awaitState(ctx context.Context, states <-chan status) (first status) {
	for again := (<-chan time.Time)(nil); ; again = time.After(s.Check.Interval) {
		select {
		case first = <-states:
		case <-again:
		case <-ctx.Done():
			return status{}
		}
		err := s.checkTakeover(ctx, first.state)
		if err == nil {
			return first
		}
		if s.noteFault(faults.Register, err); again == nil && ctx.Err() == nil {
			s.logger().WarnContext(ctx, "service not registered", "error", err)
		}
	}
}

// checkTakeover returns an error if a first state may replace a working entry with a failing one.
func (s *Service) checkTakeover(ctx context.Context, state pool.State) error {
	own, err := pool.ParseValue(s.entry.value, 0)
	isLocal := err == nil && s.entry.ip.IsValid() && own.Addr.Addr() == s.entry.ip // This machine may not reach another address.
	if state == pool.Up && !own.Loopback.IsValid() && (!isLocal || s.Listens(ctx)) {
		return nil
	}
	present, err := s.workingEntry(ctx)
	if present.Value != "" && (state == pool.Down || s.isElsewhere(own, present)) {
		return errKeepsEntry
	}
	return err
}

// isElsewhere reports whether an entry may lead to another server than the service's own. For a service on loopback, only an operator's
// entry counts: load balancers on other machines may need it, as when it is a proxy in front of the service.
func (s *Service) isElsewhere(own pool.Server, present client.Node) bool {
	if !own.Loopback.IsValid() {
		return addressIn(present.Value) != addressIn(s.entry.value)
	}
	server, _ := pool.ParseValue(present.Value, own.Addr.Port()) // A working entry is valid.
	return present.TTL == 0 && server.ListenAddr() != own.ListenAddr()
}

// workingEntry returns the entry at the service's key if that is up, and otherwise the zero value.
func (s *Service) workingEntry(ctx context.Context) (client.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout) // The first node may be dead.
	defer cancel()
	present, err := s.read(ctx, s.entry.key)
	if err != nil {
		return client.Node{}, err
	}
	server, _ := hoststate.Parse(present.Value)                                                              // An invalid value has no state.
	if isRival := present.TTL > 0 && s.isOfOtherMachine(present.Value); isRival || server.State != pool.Up { // awaitKey waits for the other machine.
		return client.Node{}, nil
	}
	return present, nil
}
