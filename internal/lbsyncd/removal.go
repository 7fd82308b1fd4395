package lbsyncd

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"

	"rollcall/internal/security/enroll"
	"rollcall/lbsync"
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
	return "removes " + e.service + " and leaves no service with hosts, so it is not in use until one has a host"
}

// checkRemoval returns a [removalError] if the text of lbsync.yaml has to wait. A move to another registry never waits.
func (s *Supervisor) checkRemoval(ctx context.Context, text []byte) error {
	cfg, err := s.settings.parse(text)
	if err != nil {
		return err
	}
	lastGood, _ := s.settings.home.lastGood() // Without one, the empty text does not parse.
	earlier, _ := s.settings.parse(lastGood)
	if earlier == nil || bytes.Equal(text, lastGood) || !slices.Equal(cfg.Endpoints, earlier.Endpoints) {
		return nil
	}
	removal := &removalError{text: text}
	if s.options.Source != nil {
		removal.source = s.options.Source(cfg)
	}
	if s.mustWait(ctx, removal) {
		return removal
	}
	return nil
}

// isRemovalDue reports whether an lbsync.yaml that has waited may be loaded now.
func (s *Supervisor) isRemovalDue(ctx context.Context) bool {
	removal, isWaiting := errors.AsType[*removalError](s.fault)
	return isWaiting && !s.settings.isBeingEdited() && !s.mustWait(ctx, removal)
}

// mustWait completes a removal, and reports whether it is one. It asks the registry only about a file that removes all known hosts.
func (s *Supervisor) mustWait(ctx context.Context, removal *removalError) bool {
	cfg, err := s.settings.parse(removal.text)
	if err != nil {
		return false
	}
	found := &directories{log: slog.New(slog.DiscardHandler)}
	found.load(cfg)
	found.presumed = nil // They would make the removed services look like directories of a wildcard.
	expand := found.expander(cfg)
	known := expand()
	removal.service = lastRemoved(known.cfg)
	if removal.service == "" {
		return false
	}
	if removal.source == nil {
		cfg.Endpoints = enroll.Endpoints(cfg.TLS.Cert, cfg.Endpoints)
		removal.source, err = follow.ConfiguredSource(cfg, found.log)
		if err != nil { // Loading the file reports it.
			return false
		}
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for _, prefix := range known.prefixes {
		_, _ = found.list(ctx, cfg, &lbsync.Options{Source: removal.source}, prefix) // It has a source and saves nothing, so it cannot fail.
	}
	return !hasAnyPool(ctx, expand().cfg, removal.source)
}

// lastRemoved returns a service with saved hosts that a target has lost. It is empty if any target keeps a service with hosts.
func lastRemoved(cfg *config.Config) (service string) {
	for _, t := range cfg.Targets {
		for name, saved := range savedPools(t, cfg.StateDir) {
			if len(saved.Hosts) == 0 {
				continue
			}
			if slices.Contains(*t.ServiceNames(), name) {
				return ""
			}
			service = max(service, name)
		}
	}
	return service
}

func savedPools(t config.Target, stateDir string) map[string]configfile.SavedPool {
	file, _ := t.Paths()
	saved, _ := configfile.Open(configfile.Options{Path: file, StateDir: stateDir}).Pools().Load() // The syncer reports what it cannot read.
	return saved
}

// hasAnyPool reports whether a service in use has an entry, or needs none.
func hasAnyPool(ctx context.Context, cfg *config.Config, source follow.Source) bool {
	for _, s := range cfg.Services {
		if s.LeftOut != "" && !s.Covered {
			continue
		}
		needsNoEntry := s.OnEmpty == guard.OnEmptyEmpty || len(s.Fallback) > 0 || s.Remote != nil || s.RegistryNodes
		if needsNoEntry || len(lastEntries(ctx, source, s.Prefix)) > 0 {
			return true
		}
	}
	return false
}
