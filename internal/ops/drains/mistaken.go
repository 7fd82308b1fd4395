package drains

import (
	"context"
	"errors"
	"fmt"
	"path"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
)

// warnIfService warns if a target without a host has the name of a service.
func (o *Operator) warnIfService(ctx context.Context, t target) {
	if !t.isMachine() {
		return
	}
	_, _, err := o.Get(ctx, path.Join(dirs.Services, string(t)))
	if errors.Is(err, snapshot.ErrIsDir) {
		o.warnf("%s is a service, and its hosts stay in use; for a maintenance page, see docs/tasks.md#show-a-maintenance-page", t)
	}
}

// adviseUndo says how to end the drain of a target without a host. That drain is allowed, because the host may be about to start.
func (o *Operator) adviseUndo(t target) {
	name := string(t)
	if t.isMachine() {
		name = t.String()
	}
	const advice = `Hint:     if the name is wrong, run "registry undrain %s"; "registry hosts" lists the hosts`
	fmt.Fprintln(o.Progress, text.Printable(fmt.Sprintf(advice, text.ShellWord(name))))
}
