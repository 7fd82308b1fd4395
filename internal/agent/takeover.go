package agent

import (
	"context"
	"errors"
	"time"

	"rollcall/internal/faults"
	"rollcall/lbsync/pool"
	"rollcall/registry/client"
)

var errKeepsEntry = errors.New("the key has an entry that is up, and this service has not worked yet; check its port and its health check")

// awaitState returns the first state to register, and nothing if ctx ends before. A service that has never worked does not replace an entry
// that is up, such as one from "lbsync init": its check or its port may be wrong. An entry of the agent's previous run expires meanwhile.
func (s *Service) awaitState(ctx context.Context, states <-chan pool.State) (state pool.State) {
	for again := (<-chan time.Time)(nil); ; again = time.After(s.Check.Interval) {
		select {
		case state = <-states:
		case <-again:
		case <-ctx.Done():
			return ""
		}
		if !s.wouldBreakEntry(ctx, state) {
			return state
		}
		if s.noteFault(faults.Register, errKeepsEntry); again == nil {
			s.logger().WarnContext(ctx, "service not registered", "error", errKeepsEntry)
		}
	}
}

func (s *Service) wouldBreakEntry(ctx context.Context, state pool.State) bool {
	if state == pool.Down {
		return s.workingEntry(ctx) != nil
	}
	own, err := pool.ParseValue(s.entry.value, 0)
	if err != nil || !s.entry.ip.IsValid() || own.Addr.Addr() != s.entry.ip || s.Listens(ctx) { // Only its own address is sure to be reachable from this machine.
		return false
	}
	present := s.workingEntry(ctx)
	return present != nil && addressIn(present.Value) != addressIn(s.entry.value)
}

// workingEntry returns the entry at the service's key if that is up. Otherwise, or if no node answers, it returns nil.
func (s *Service) workingEntry(ctx context.Context) *client.Node {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout) // The first node may be dead.
	defer cancel()
	resp, err := s.client.Get(ctx, s.entry.key, client.GetOptions{})
	if err != nil || resp.Node == nil || resp.Node.TTL > 0 && s.isOfOtherMachine(resp.Node.Value) { // awaitKey waits for a rival.
		return nil
	}
	if server, err := pool.ParseValue(resp.Node.Value, 1); err != nil || server.State != pool.Up {
		return nil
	}
	return resp.Node
}
