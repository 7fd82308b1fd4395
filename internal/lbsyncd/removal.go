package lbsyncd

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"rollcall/internal/security/enroll"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
)

// A removalError says that lbsync.yaml has lost all services with hosts, as after a typo in a wildcard. A load balancer keeps those until
// another service has a host. With the last good settings, it continues to get their changes and to report on them.
type removalError struct {
	service string // one of them
	text    []byte // of lbsync.yaml
	source  follow.Source
}

func (e *removalError) Error() string {
	return "removes " + e.service + ", and is not in use until lbsync finds a host in another service"
}

// checkRemoval returns a [removalError] if the text of lbsync.yaml has to wait. A move to another registry never waits.
func (s *Supervisor) checkRemoval(ctx context.Context, lastGood, text []byte) error {
	if s.settings.home == "" || bytes.Equal(text, lastGood) {
		return nil
	}
	cfg, err := s.settings.parse(text)
	if err != nil {
		return err
	}
	earlier, _ := s.settings.parse(lastGood) // At the first start it is empty, which does not parse.
	if earlier == nil || !slices.Equal(cfg.Endpoints, earlier.Endpoints) {
		return nil
	}
	earlier.Expand(savedDirectories(earlier).of)
	cfg.Expand(savedDirectories(cfg).of)
	removed := removedServices(earlier, cfg)
	if len(removed) == 0 {
		return nil
	}
	removal := &removalError{service: slices.Min(removed), text: text}
	cfg.Endpoints = enroll.Endpoints(cfg.TLS.Cert, cfg.Endpoints)
	if s.options.Source != nil {
		removal.source = s.options.Source(cfg)
	}
	if removal.source == nil {
		removal.source, err = follow.ConfiguredSource(cfg, s.log)
	}
	if err != nil || s.findsHosts(ctx, removal) {
		return err
	}
	return removal
}

// isRemovalDue reports whether an lbsync.yaml that has waited may be loaded now.
func (s *Supervisor) isRemovalDue(ctx context.Context) bool {
	removal, isWaiting := errors.AsType[*removalError](s.fault)
	return isWaiting && !s.settings.isBeingEdited() && s.findsHosts(ctx, removal)
}

// findsHosts reports whether a service of the new file has an entry, or needs none.
func (s *Supervisor) findsHosts(ctx context.Context, removal *removalError) bool {
	cfg, err := s.settings.parse(removal.text)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	cfg.Expand(func(prefix string) []string {
		listing, _ := removal.source.List(ctx, prefix) // The next look asks again.
		return namesOf(listing.Entries)
	})
	for _, service := range cfg.Services {
		if service.LeftOut != "" && !service.Covered {
			continue
		}
		needsNoEntry := service.OnEmpty == guard.OnEmptyEmpty || len(service.Fallback) > 0 || service.Remote != nil
		if needsNoEntry || len(lastEntries(ctx, removal.source, service.Prefix)) > 0 {
			return true
		}
	}
	return false
}

// savedDirectories returns those that lbsync has found so far, without presumed ones.
func savedDirectories(cfg *config.Config) *directories {
	names, _ := recordFilesOf(cfg).load() // The start logs what it cannot read.
	return &directories{names: names}
}

// removedServices returns the earlier services with saved hosts that the targets have lost. It returns none if a target keeps any host.
func removedServices(earlier, next *config.Config) (removed []string) {
	for _, t := range next.Targets {
		for name, saved := range savedPools(t, next.StateDir) {
			listsIt := func(t config.Target) bool { return slices.Contains(*t.ServiceNames(), name) }
			switch {
			case len(saved.Hosts) == 0:
			case listsIt(t):
				return nil
			case slices.ContainsFunc(earlier.Targets, listsIt):
				removed = append(removed, name)
			}
		}
	}
	return removed
}

func savedPools(t config.Target, stateDir string) map[string]configfile.SavedPool {
	file, _ := t.Paths()
	saved, _ := configfile.Open(configfile.Options{Path: file, StateDir: stateDir}).Pools().Load() // The syncer reports what it cannot read.
	return saved
}
