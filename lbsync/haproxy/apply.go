package haproxy

import (
	"context"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
)

// apply sends the commands of a plan. It returns how many have worked, without deletions of disabled servers, and why a
// reload is needed for the rest. An error means that HAProxy does not answer properly.
func (p plan) apply(ctx context.Context, a haproxyapi.Sender, cache *workerCache) (made int, reload []refusedChange, err error) {
	for _, c := range p.changes {
		sender := a
		if c.kind == kindReplace && len(reload) == 0 { // Otherwise a reload follows anyway.
			sender = idleWaiter{a}
		}
		n, refusal, err := c.apply(ctx, sender)
		if c.kind != kindDelete && !isReserve(c.server) { // Its removal repairs no drift.
			made += n
		}
		if err != nil {
			return made, reload, err
		}
		if refusal == nil {
			cache.record(c)
			continue
		}
		switch {
		case c.kind == kindAdd && cannotAdd(refusal.Reply):
			cache.addRefusal(c.backend, refusal.Reply)
			reload = append(reload, refusedChange{c.backend, cache.refusals[c.backend]})
		case c.kind >= kindRemove && hasConnections(refusal.Reply):
		default:
			reload = append(reload, refusedChange{c.backend, refusal.Error()})
		}
	}
	return made, reload, nil
}

// apply sends the commands of one change and stops at the first that is refused.
func (c change) apply(ctx context.Context, a haproxyapi.Sender) (made int, refusal *haproxyapi.ReplyError, err error) {
	for i, cmd := range c.commands {
		if passed := c.result == guard.ResultPassed; cmd.unlessPassed && passed || cmd.ifPassed && !passed {
			continue
		}
		reply, err := a.Send(ctx, cmd.text)
		if err != nil {
			return made, nil, err
		}
		if cmd.worked(reply) {
			if cmd.absent == "" {
				made++
			}
			continue
		}
		if i > 0 && c.undo != "" {
			_, err = a.Send(ctx, c.undo) // The next read of the worker shows the result.
		}
		if cmd.absent != "" {
			reply = textHasConnections + "\n"
		}
		return made, &haproxyapi.ReplyError{Command: cmd.text, Reply: reply}, err
	}
	return made, nil, nil
}

// idleCloseTime is how long HAProxy may take to close the idle connections of a server in maintenance. Each thread closes its own.
const idleCloseTime = 100 * time.Millisecond

// An idleWaiter repeats a refused deletion for [idleCloseTime], as "wait srv-removable" does from HAProxy 3.0 on.
type idleWaiter struct{ next haproxyapi.Sender }

func (w idleWaiter) Send(ctx context.Context, command string, more ...string) (string, error) {
	deadline := time.Now().Add(idleCloseTime)
	for {
		isLast := time.Now().After(deadline)
		reply, err := w.next.Send(ctx, command, more...)
		if err != nil || !hasConnections(reply) || isLast {
			return reply, err
		}
		sleep.For(ctx, idleCloseTime/20)
	}
}
