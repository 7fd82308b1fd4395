package hooks

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/text"
)

const (
	// commandTimeout bounds one run of a command.
	commandTimeout = time.Minute
	// maxList is the size in bytes of the longest list.
	maxList = 16 << 20
	// massLossDelay is how long members stay when most of them are missing at once. The list is more likely to be wrong.
	massLossDelay = 10 * time.Minute
)

// A Command is a [Source]: a shell command that prints the members. A list may be cut short without a sign, so a member leaves only when
// two lists in a row do not have it.
type Command struct {
	Line string
	// Port is for members without one.
	Port uint16
	Log  *slog.Logger

	missing map[string]time.Time // until when members stay that the last list does not have
	ignored map[string]bool      // of the last list; the log has it
}

// Members implements [Source].
func (c *Command) Members(ctx context.Context, registered map[string]Member) (map[string]Member, error) {
	printed, err := c.run(ctx)
	if err != nil {
		return nil, err
	}
	l, err := parseList(printed, c.Port)
	if err != nil {
		return nil, err
	}
	if len(l.ignored) > 0 && !maps.Equal(l.ignored, c.ignored) {
		c.Log.WarnContext(ctx, "part of the list is ignored", "cause", fmt.Sprintf("%.1000s", strings.Join(slices.Sorted(maps.Keys(l.ignored)), "; ")))
	}
	c.ignored = l.ignored
	c.keepMissing(l.members, registered, time.Now())
	return l.members, nil
}

// run returns what the command prints.
func (c *Command) run(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, commandTimeout, fmt.Errorf("timed out after %v", commandTimeout))
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	list, complaints := boundedBuffer{overflow: func() { abort(errLongList) }}, boundedBuffer{overflow: func() {}}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", c.Line)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &list, &complaints, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil || ctx.Err() != nil {
		return nil, fmt.Errorf("command failed: %w: %.300q", cmp.Or(context.Cause(ctx), err), bytes.TrimSpace(complaints.content))
	}
	return text.UTF8(list.content), nil
}

var errLongList = fmt.Errorf("its output is larger than the limit of %d MiB", maxList>>20)

// A boundedBuffer keeps the first maxList bytes, and calls overflow when it drops any.
type boundedBuffer struct {
	content  []byte
	overflow func()
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	kept := min(len(p), maxList-len(b.content))
	b.content = append(b.content, p[:kept]...)
	if kept < len(p) {
		b.overflow()
	}
	return len(p), nil
}

// keepMissing adds the registered members that a list does not have, and that are not to leave yet.
func (c *Command) keepMissing(members, registered map[string]Member, now time.Time) {
	missing, isNews := map[string]time.Time{}, false
	for name := range registered {
		if _, listed := members[name]; !listed {
			missing[name] = c.missing[name]
			isNews = isNews || missing[name].IsZero()
		}
	}
	until := now
	if isNews && len(missing) > 1 && 2*len(missing) >= len(registered) {
		until = now.Add(massLossDelay)
		c.Log.Warn(`many members are missing from the list; delaying their removal; use "registry drain" to remove one immediately`,
			"missing", len(missing), "of", len(registered), "until", until.UTC().Format(time.RFC3339))
	}
	for name, end := range missing {
		if missing[name] = cmp.Or(end, until); end.IsZero() || now.Before(end) {
			members[name] = registered[name]
		}
	}
	c.missing = missing
}
