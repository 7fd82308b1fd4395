package lbsync

import (
	"context"
	"log/slog"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/live"
)

// targetCerts reload a target's load balancer for the certificates. Package certs does all else, in its own goroutines. Only the target's
// [loop] uses them.
type targetCerts struct {
	installer *certs.Balancer // nil if the load balancer takes no certificates for visitors
	reloadAt  time.Time       // zero: they need no reload

	driver    Driver
	file      *targetFile
	balancer  *live.Balancer
	schedule  *schedule
	published *published
	log       *slog.Logger
}

// wake has the load balancer's certificates examined again.
func (c *targetCerts) wake() { c.installer.Wake() }

// requireReload reports whether the certificates need a reload, and the pace allows it now. Until then the load balancer counts as
// current, so a reload that waits or keeps failing delays no host. The last round of a loop waits for the pace.
func (c *targetCerts) requireReload(ctx context.Context, isLastRound bool) bool {
	reason := c.installer.ReloadReason()
	if reason == "" {
		c.reloadAt = time.Time{}
		return false
	}
	if c.reloadAt.IsZero() {
		c.reloadAt = c.balancer.NextReload(time.Now())
	}
	if isLastRound {
		sleep.For(ctx, time.Until(c.reloadAt))
	}
	if time.Now().Before(c.reloadAt) {
		if c.schedule.wakeAt.IsZero() {
			c.schedule.wakeAt = c.reloadAt
		}
		return false
	}
	err := c.balancer.RequireReload(reason)
	if err != nil {
		c.fail(err)
	}
	return err == nil
}

// reloadInstalled checks the file that is in place, and has it loaded again. It is for a target that has no goal.
func (c *targetCerts) reloadInstalled(ctx context.Context) {
	c.file.candidate.Drop()
	c.file.Read()
	err := c.file.Try(ctx, c.file.Text())
	if err == nil {
		err = c.driver.CheckInstalled(ctx)
	}
	if err == nil {
		r := c.balancer.Reload(ctx)
		c.published.setReload(r)
		err = r.Err
	}
	if err != nil {
		c.fail(err)
		return
	}
	c.noteReload(nil)
}

func (c *targetCerts) fail(err error) {
	c.log.Error("failed to reload for certificates", "error", err)
	c.noteReload(err)
}

// noteReload records any attempt to reload.
func (c *targetCerts) noteReload(err error) {
	c.reloadAt = time.Time{}
	c.installer.NoteReload(err)
}
