package lbsyncd

import (
	"context"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
)

// openTarget makes a target without the directories whose names its load balancer has already.
func openTarget(ctx context.Context, cfg *config.Config, conf config.Target, template string) (lbsync.Target, error) {
	opener := conf.(lbsync.Opener)
	t, err := opener.Open(template, cfg.Services)
	if err != nil {
		return t, err
	}
	kept, clashes := t.WithoutClashes(ctx, cfg)
	if len(kept) < len(t.Services) {
		*conf.ServiceNames() = kept
		t, err = opener.Open(template, cfg.Services)
	}
	t.Clashes = clashes
	return t, err
}
