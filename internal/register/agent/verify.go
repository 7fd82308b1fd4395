package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
)

// The methods in this file let another process than the agent judge a service that it has set up. They write nothing.

// ErrLoopbackOnly means that a service passes its check, and that no load balancer on another machine can reach it.
var ErrLoopbackOnly = errors.New("the service listens on 127.0.0.1, but not where load balancers connect")

// Try runs the service's check once. The settings must have no placeholder of a cloud.
func (s *Service) Try(ctx context.Context) (err error) {
	if s.entry, err = s.resolve(ctx); err != nil {
		return err
	}
	s.Check.waitsForBody = true // The process may exit next, which would cut the body off.
	try, err := s.probe()
	if try == nil {
		return err
	}
	if err := try.within(ctx, s.Check.Timeout); err != nil {
		return fmt.Errorf("the check %s fails: %w", s.Check.Target, err)
	}
	if s.checksOwnPort() && !s.Listens(ctx) {
		return fmt.Errorf("%w: %s", ErrLoopbackOnly, addressIn(s.entry.value))
	}
	return nil
}

// ErrNoEntry means that the registry lacks a service's entry, or has one that the agent has yet to replace.
var ErrNoEntry = errors.New("the agent has not registered it as up")

// Verify returns the service's address if the registry has its own entry, and that is up. Otherwise the error says why not. The agent's check
// decides, since its file may have more settings. With [ErrNoEntry], the address belongs to an entry in another state, if any.
func (s *Service) Verify(ctx context.Context) (netip.AddrPort, error) {
	failure := s.Try(ctx)
	address, err := s.readOwn(ctx)
	if errors.Is(failure, ErrLoopbackOnly) || failure != nil && errors.Is(err, ErrNoEntry) {
		err = failure
	}
	return address, err
}

func (s *Service) readOwn(ctx context.Context) (netip.AddrPort, error) {
	present, err := s.read(ctx, s.entry.key)
	if err != nil {
		return netip.AddrPort{}, err
	}
	own, _ := hoststate.Parse(s.entry.value)
	found, _ := hoststate.Parse(present.Value)
	switch {
	case s.isOfOtherMachine(present.Value) && !ownaddr.IsLocal(found.Addr.Addr()):
		err = fmt.Errorf("the machine at %s has that key; on a clone, delete the files in %s and %s, and join with another --name",
			addressIn(present.Value), filepath.Dir(s.TLS.Key), filepath.Join(filepath.Dir(s.TLS.CACert), "register.d"))
	case found.Addr.Port() != own.Addr.Port() || found.Loopback != own.Loopback || found.State != pool.Up || present.TTL == 0:
		err = ErrNoEntry
	}
	return found.Addr, err
}
