package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/sleep"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/ops/machines"
	"rollcall/registry/client"
)

// Clones of one image have the same name, and with it the same key. The first one keeps it. Rules may let the second one write no other key,
// so it adds its address to the first one's value, as the field "rival". The next heartbeat of the first one replaces that and sees it, and
// the page finds it in the history.

// awaitKey waits while another machine keeps the service's key alive. It returns false if ctx ends before.
func (s *Service) awaitKey(ctx, patience context.Context) bool {
	var told time.Time
	var other keyHolder
	defer s.host.troubles.set(inventory.Clone, s.Key, "")
	for pause := time.Duration(0); ; sleep.For(ctx, pause) {
		asking, cancel := context.WithTimeout(patience, dialTimeout)
		present, err := s.read(asking, s.entry.key)
		cancel()
		isTaken := err == nil && present.TTL > 0 && s.isOfOtherMachine(present.Value)
		if isTaken {
			other.observe(ctx, s, present.Value)
		}
		switch {
		case err != nil && pause > 0: // The other one may still be there.
			other.lastSeen = time.Now()
		case !isTaken && other.mayReturn(ctx, s):
			err = fmt.Errorf("the machine at %s has the same certificate, and is restarting", other.address)
		case !isTaken:
			return true
		case time.Since(told) >= hoststate.RivalInterval && hoststate.RivalIn(present.Value) == "" && ctx.Err() == nil:
			if err := s.checkKey(ctx); errors.Is(err, machines.ErrNotHost) {
				return true // No machine has the key; awaitWritable waits for it.
			} else if err != nil {
				break
			}
			told = time.Now()
			s.warnOfRival(ctx, addressIn(present.Value), "this machine waits until the other entry is gone")
			_, _ = s.client.Set(ctx, s.entry.key, withField(present.Value, "rival", addressIn(s.entry.value)), // own_address refuses it.
				client.SetOptions{PrevValue: present.Value, TTL: time.Duration(present.TTL) * time.Second})
		}
		if err == nil {
			err = fmt.Errorf("conflicting registration: the machine at %s has this key; give each machine a unique name", addressIn(present.Value))
		}
		s.noteFault(faults.Register, err)
		if pause = retryPause; ctx.Err() != nil {
			return false
		}
	}
}

// awaitWritable waits until the registry confirms that the service's entry would replace no setting or secret. It returns false if ctx
// ends before.
func (s *Service) awaitWritable(ctx context.Context) bool {
	for warned := false; ctx.Err() == nil; sleep.For(ctx, s.TTL/3) {
		var answer error
		err := s.eventually(ctx, retryPause, "register", func() error {
			if answer = s.checkKey(ctx); errors.Is(answer, machines.ErrNotHost) {
				return nil
			}
			return answer
		})
		if err != nil || answer == nil {
			return err == nil
		}
		s.noteFault(faults.Register, answer)
		if !warned {
			s.logger().WarnContext(ctx, "service not registered", "error", answer)
		}
		warned = true
	}
	return false
}

// checkKey returns why the service may not write its entry.
func (s *Service) checkKey(ctx context.Context) error {
	all := machines.Machines{Client: s.client, Reports: s.Reports}
	return all.CheckRegistration(ctx, s.entry.key, s.entry.value)
}

// yieldsTo tells whether the service leaves its key to who has written a value. Of two that have begun together, the lower address stays.
func (s *Service) yieldsTo(ctx context.Context, value string) bool {
	rival, yields := hoststate.RivalIn(value), false
	if s.isOfOtherMachine(value) {
		rival = addressIn(value)
		yields = rival < addressIn(s.entry.value)
	}
	if rival != "" && !yields {
		s.warnOfRival(ctx, rival, "this machine keeps the key")
	}
	return yields
}

func (s *Service) warnOfRival(ctx context.Context, address, outcome string) {
	if s.rival != address {
		s.logger().WarnContext(ctx, "conflicting registration: two machines have this key; give each a unique name", "other", address, "outcome", outcome)
	}
	s.rival = address
}

// isOfOtherMachine tells whether a value has another IP address or host name than the service's, whatever its port is. A host that has
// ended claims no key.
func (s *Service) isOfOtherMachine(value string) bool {
	own, _ := hoststate.Parse(s.entry.value) // Validate has checked it.
	other, err := hoststate.Parse(value)
	return err == nil && !other.Ended && (other.Host != own.Host || other.Addr.Addr() != own.Addr.Addr())
}

func addressIn(value string) string {
	_, address, _ := hoststate.ParseAddress(value) // The callers know that it can be used.
	return address
}
