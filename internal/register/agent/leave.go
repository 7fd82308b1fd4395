package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/registry/client"
)

// lingerShare is the part of DrainTimeout in which a service goes on without an entry, if clients have not left it by themselves. A
// balancer may send them to it again and again, because of a cookie.
const lingerShare = 4

// lastLook is the time for one more answer of the balancers. It only decides whether the agent warns.
const lastLook = 250 * time.Millisecond

// leave removes the entry when no balancer needs the service. It returns when the program may stop. stop ends the heartbeats.
func (s *Service) leave(patience context.Context, r *client.Registration, stop func()) {
	waiter, err := wait.ForHost(s.source(), wait.Options{Key: s.entry.key, Goal: hoststate.Gone, ValueIsUnique: true})
	if err != nil || !s.isRegistered() && !s.isUsed(patience) { // No balancer has the service.
		s.remove(patience, r, stop)
		return
	}
	limit := wait.LingerTime
	isBalanced, err := s.drain(patience, r, waiter)
	if err != nil {
		limit = s.DrainTimeout / lingerShare
	}
	s.remove(patience, r, stop)
	last := s.linger(patience, waiter, limit)
	if late, isLate := errors.AsType[*wait.Error](last); isLate && !late.Unknown && isBalanced && err == nil {
		last = s.finishRequests(patience, waiter, last)
	}
	switch {
	case last == nil:
		s.logger().InfoContext(patience, "service drained; no load balancer uses it")
	case (isBalanced || err != nil) && patience.Err() == nil:
		if _, saysWhy := errors.AsType[*wait.Error](last); saysWhy || err == nil {
			err = last
		}
		s.logger().WarnContext(patience, "load balancers may still use the service", "error", err)
	}
}

func (s *Service) source() snapshot.Source {
	return snapshot.Source{Client: s.client, Reports: s.Reports}
}

// draining returns the time for balancers to let go of the entry. All steps of one departure share it.
func (s *Service) draining(shutdownCtx context.Context) (context.Context, context.CancelFunc) {
	s.drainEnds = cmp.Or(s.drainEnds, time.Now().Add(s.DrainTimeout-s.DrainTimeout/lingerShare))
	return context.WithDeadline(shutdownCtx, s.drainEnds)
}

func (s *Service) remove(ctx context.Context, r *client.Registration, stop func()) {
	stop()
	if err := r.Remove(context.WithoutCancel(ctx)); err != nil {
		s.logger().WarnContext(ctx, "failed to deregister; the entry remains until its TTL expires", "error", err)
	}
}

// drain waits until no balancer uses the service, or only those that have no other host, for the most of DrainTimeout. Where none follows
// it, there is nothing to wait for. The value gets a random id, so that no report of an earlier departure is taken for an answer.
func (s *Service) drain(patience context.Context, r *client.Registration, waiter *wait.Host) (isBalanced bool, err error) {
	ctx, cancel := s.draining(patience)
	defer cancel()
	deadline, _ := ctx.Deadline()
	balancers := 0
	err = s.eventually(ctx, retryPause, "list the load balancers that use the service", func() (err error) {
		balancers, err = waiter.Balancers(ctx)
		return err
	})
	if err == nil && balancers == 0 {
		return false, nil
	}
	last := status{state: pool.Drain}
	if s.state == pool.Down {
		last = s.status
	}
	r.SetValue(withField(s.entry.with(last), "departure", cmp.Or(s.host.departureID, drain.NewID())))
	if err != nil {
		return false, err
	}
	return true, s.eventually(ctx, retryPause, "check whether load balancers use the service", func() error {
		return waiter.WaitOrLast(patience, time.Until(deadline))
	})
}

// linger waits until no balancer uses a service whose entry has gone, and fails if that is not so in time. Some have sent it
// requests until now, because they had no other host.
func (s *Service) linger(patience context.Context, waiter *wait.Host, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(patience, limit)
	defer cancel()
	deadline, _ := ctx.Deadline()
	return s.eventually(ctx, retryPause, "check whether load balancers use the service", func() error { return waiter.Wait(patience, time.Until(deadline)) })
}

// finishRequests gives the rest of DrainTimeout to requests from balancers that have got another host only after the drain. It fails if
// one still uses the service. late is the error of [Service.linger].
func (s *Service) finishRequests(patience context.Context, waiter *wait.Host, late error) error {
	left := time.Until(s.drainEnds) + s.DrainTimeout/lingerShare
	if left <= 0 {
		return late
	}
	if err := waiter.WaitOrLast(patience, left); err != nil {
		return err
	}
	if err := waiter.Wait(patience, lastLook); err != nil { // It is still the last host.
		return late
	}
	return nil
}

var errNoBalancers = errors.New("no load balancer has reported yet")

// isUsed reports whether a balancer may send requests to the service, or have some under way there, as from an earlier run. A registry that
// has just started without its data gets some time to learn of the first balancer.
func (s *Service) isUsed(patience context.Context) (used bool) {
	ctx, cancel := s.draining(patience)
	defer cancel()
	var firstAnswer time.Time
	err := s.eventually(ctx, retryPause, "check whether load balancers use the service", func() error {
		known, err := s.source().ReadHost(ctx, s.entry.key)
		if _, isRefused := errors.AsType[*client.Error](err); isRefused && !client.IsUnavailable(err) {
			return nil // Waiting does not help.
		}
		if err != nil {
			return err
		}
		if known.Roster.HoldsElsewhere(s.entry.key, nil) { // The wait looks closer.
			used = true
			return nil
		}
		found := known.Balancers
		if firstAnswer = cmp.Or(firstAnswer, time.Now()); len(found) == 0 && time.Since(firstAnswer) < wait.LingerTime {
			return errNoBalancers
		}
		hasEntry := known.HasTTL && !s.isOfOtherMachine(known.Value) // A balancer may fail open to it at any moment.
		used = slices.ContainsFunc(found, func(b hoststate.Balancer) bool {
			host := hoststate.Host{Key: strings.TrimPrefix(s.entry.key, b.Prefix+"/")}
			return hasEntry || !b.Reports() || b.Lists(host) && !b.Of(host).SafeToStop()
		})
		return nil
	})
	if err != nil && !errors.Is(err, errNoBalancers) && !errors.Is(err, context.Canceled) {
		s.logger().WarnContext(ctx, "load balancers may still use the service", "error", err)
	}
	return used
}
