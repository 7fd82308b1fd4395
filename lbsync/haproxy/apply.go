package haproxy

import (
	"context"

	"rollcall/lbsync/guard"
)

// apply sends the commands of a plan. It returns how many have worked, without deletions of disabled servers, and why a
// reload is needed for the rest. An error means that HAProxy does not answer properly. An outdated plan ends before it takes a server
// out, and the next comparison finds what is left.
func (p plan) apply(ctx context.Context, a commandSender, cache *workerCache) (made int, reload []string, err error) {
	for _, c := range p.changes {
		if c.withdraws() || c.kind == kindReplace {
			if outdated, err := p.isOutdated(ctx, a); outdated || err != nil {
				return made, nil, err
			}
		}
		n, refusal, err := c.apply(ctx, a)
		if c.kind != kindDelete {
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
		case c.kind == kindAdd && cannotAdd(refusal.reply):
			cache.addRefusal(c.backend, refusal.reply) // The next plan asks for a reload.
		case c.kind >= kindRemove && hasConnections(refusal.reply):
		default:
			reload = append(reload, refusal.Error())
		}
	}
	return made, reload, nil
}

// isOutdated reports whether somebody has reloaded HAProxy since the plan's worker was read. The new worker has loaded the file in place,
// which may lack the servers that the plan relies on.
func (p plan) isOutdated(ctx context.Context, a commandSender) (bool, error) {
	info, err := a.send(ctx, cmdInfo)
	if err != nil {
		return false, err
	}
	pid, _ := parsePID(info) // A worker that exits replies nothing.
	return pid != p.pid, nil
}

// apply sends the commands of one change and stops at the first that is refused.
func (c change) apply(ctx context.Context, a commandSender) (made int, refusal *replyError, err error) {
	for i, cmd := range c.commands {
		if passed := c.result == guard.ResultPassed; cmd.unlessPassed && passed || cmd.ifPassed && !passed {
			continue
		}
		reply, err := a.send(ctx, cmd.text)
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
			_, err = a.send(ctx, c.undo) // The next read of the worker shows the result.
		}
		if cmd.absent != "" {
			reply = textHasConnections + "\n"
		}
		return made, &replyError{command: cmd.text, reply: reply}, err
	}
	return made, nil, nil
}
