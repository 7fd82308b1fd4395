package lbsyncd

import (
	"context"
	"slices"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
)

// openTarget makes a target without the directories whose names its load balancer has already: it would refuse the whole file. A service
// that lbsync.yaml names stays, so that the load balancer's check reports the mistake.
func openTarget(ctx context.Context, cfg *config.Config, conf config.Target, template string) (lbsync.Target, error) {
	opener := conf.(lbsync.Opener)
	t, err := opener.Open(template, cfg.Services)
	if err != nil || t.FindClashes == nil {
		return t, err
	}
	var written []string
	for _, one := range cfg.Targets {
		file, _ := one.Paths()
		written = append(written, file)
	}
	found, clashes := t.FindClashes(ctx, written), map[string]string{}
	kept := slices.DeleteFunc(slices.Clone(t.Services), func(name string) bool {
		if found[name] != "" {
			clashes[name] = found[name]
		}
		return found[name] != "" && cfg.Services[name].Pattern != ""
	})
	if len(kept) < len(t.Services) {
		*conf.ServiceNames() = kept
		t, err = opener.Open(template, cfg.Services)
	}
	t.Clashes = clashes
	return t, err
}
