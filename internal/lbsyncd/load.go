package lbsyncd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"

	"rollcall/internal/security/enroll"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
)

// errLastTarget keeps a truncated lbsync.yaml from ending the updates of all balancers.
var errLastTarget = errors.New("no load balancer is configured any more; to serve only the feeds, restart lbsync")

// start makes the first instance and binds its port. An lbsync that has run before starts in spite of faults, because its load balancer
// serves with or without it.
func (s *Supervisor) start(ctx context.Context) (err error) {
	lastGood, noLastGood := s.settings.home.lastGood()
	templates := &templateCopies{log: s.log, allowCopies: true}
	s.current, err = s.load(ctx, lastGood, templates)
	s.fault = cmp.Or(err, templates.fault)
	if err != nil {
		if noLastGood != nil {
			return err
		}
		if err := s.startWith(ctx, lastGood, templates); err != nil {
			return err
		}
	}
	s.portFault = s.listen(ctx)
	if s.portFault == nil || noLastGood != nil || len(s.current.cfg.Targets) == 0 {
		return s.portFault
	}
	s.log.ErrorContext(ctx, "failed to open lbsync's port; running without it and retrying", "error", s.portFault)
	return nil
}

// startWith makes the first instance from the last good settings. If those fail, a valid file that would have waited is better than none.
func (s *Supervisor) startWith(ctx context.Context, lastGood []byte, templates *templateCopies) (err error) {
	s.directories.names = nil // They were read for the other settings.
	s.current, err = s.loadEarlier(ctx, lastGood)
	if err == nil {
		s.log.ErrorContext(ctx, "invalid configuration; using the last good one", "copy", s.settings.home.settingsFile(), "error", s.fault)
		return nil
	}
	s.log.WarnContext(ctx, "failed to load the last good configuration", "error", err)
	removal, isRemoval := errors.AsType[*removalError](s.fault)
	if !isRemoval {
		return s.fault
	}
	s.directories.names = nil
	s.current, err = s.loadText(ctx, removal.text, templates, s.options.Adopt)
	s.fault = templates.fault
	return err
}

func (s *Supervisor) saveLastGood() {
	if err := s.settings.home.saveLastGood(s.current.text); err != nil {
		s.log.Warn("failed to save a copy of the configuration", "error", err)
	}
}

// load makes an instance from the present files, and saves copies of the templates.
func (s *Supervisor) load(ctx context.Context, lastGood []byte, templates *templateCopies) (instance, error) {
	text, err := s.settings.read()
	if err != nil {
		return instance{}, err
	}
	if err := s.checkRemoval(ctx, lastGood, text); err != nil {
		return instance{}, err
	}
	return s.loadText(ctx, text, templates, s.options.Adopt)
}

// loadEarlier makes an instance from settings that have worked. --adopt was not meant for their files.
func (s *Supervisor) loadEarlier(ctx context.Context, text []byte) (instance, error) {
	return s.loadText(ctx, text, &templateCopies{log: s.log, allowCopies: true}, false)
}

func (s *Supervisor) loadText(ctx context.Context, text []byte, templates *templateCopies, adopt bool) (instance, error) {
	cfg, err := s.settings.parse(text)
	if err != nil {
		return instance{}, err
	}
	cfg.Endpoints = enroll.Endpoints(cfg.TLS.Cert, cfg.Endpoints)
	o := lbsync.Options{Adopt: adopt, Closed: s.options.Closed, Logger: s.log}
	if s.options.Source != nil {
		o.Source = s.options.Source(cfg)
	}
	s.directories.load(cfg)
	expand := s.directories.expander(cfg)
	expanded := expand()
	cfg = expanded.cfg
	needsSource := len(expanded.prefixes) > 0 || cfg.ListenTLS.ClientCA != "" || s.revoked != nil
	if needsSource && o.Source == nil {
		if o.Source, err = follow.ConfiguredSource(cfg, s.log); err != nil {
			return instance{}, err
		}
	}
	o.Discovery, templates.dir = s.directories.discovery(o.Source, expanded.prefixes), cfg.SharedStateDir()
	syncer, err := newSyncer(ctx, cfg, templates, &o)
	if err != nil {
		return instance{}, err
	}
	return instance{expanded, expand, syncer, o.Targets, o.Source, text}, syncer.CheckFiles()
}

// loadAgain makes the next instance. A template must be good now; no copy stands in for it.
func (s *Supervisor) loadAgain(ctx context.Context) (instance, error) {
	next, err := s.load(ctx, s.current.text, &templateCopies{log: s.log})
	if err == nil && len(next.cfg.Targets) == 0 && len(s.current.cfg.Targets) > 0 {
		err = errLastTarget
	}
	s.fault = err
	if err != nil {
		s.isProvisional = s.isProvisional || errors.As(err, new(*removalError))
		return instance{}, err
	}
	s.isProvisional = s.portFault != nil
	return next, nil
}

// loadSuccessor makes the instance that new nodes or services need. Invalid files do not hold those up.
func (s *Supervisor) loadSuccessor(ctx context.Context) (instance, error) {
	next, err := s.loadAgain(ctx)
	if err == nil {
		return next, nil
	}
	s.log.ErrorContext(ctx, "invalid configuration; keeping the previous one", "config", s.options.Path, "error", err)
	return s.loadEarlier(ctx, s.current.text)
}

// reviewSettings looks for faults in changed files. After a start in spite of faults, it returns an instance for the corrected ones.
// It also returns one for a file that has waited for a host.
func (s *Supervisor) reviewSettings(ctx context.Context) instance {
	if !s.settings.haveChanged() && !s.isOtherFileRepaired() && !s.isRemovalDue(ctx) {
		return instance{}
	}
	if s.isProvisional {
		next, err := s.loadAgain(ctx)
		s.recordReload(next, err)
		return next
	}
	s.fault = s.checkSettings()
	if s.fault != nil {
		s.log.ErrorContext(ctx, "invalid configuration; keeping the previous one", "config", s.options.Path, "error", s.fault)
	}
	return instance{}
}

// isOtherFileRepaired reports whether a fault has ended that was in a file which the settings name, such as a missing certificate.
func (s *Supervisor) isOtherFileRepaired() bool {
	isInOtherFile := errors.As(s.fault, new(*fs.PathError)) || errors.Is(s.fault, lbsync.ErrForeign)
	return isInOtherFile && !s.settings.isBeingEdited() && s.checkSettings() == nil
}

func (s *Supervisor) checkSettings() error {
	return s.settings.check(s.directories.of, len(s.current.cfg.Targets) > 0)
}

func (s *Supervisor) publishFault() {
	s.current.syncer.SetSettingsFault(s.settings.describe(cmp.Or(s.fault, s.portFault)))
}

// reload returns an instance only if the files can be used.
func (s *Supervisor) reload(ctx context.Context, sig os.Signal) (next instance) {
	select {
	case s.reloadTLS <- sig:
	default: // A reload is waiting already.
	}
	s.options.Notify.Reload(func() {
		var err error
		next, err = s.loadAgain(ctx)
		s.recordReload(next, err)
	})
	return next
}

// recordReload counts and logs the result of a reload.
func (s *Supervisor) recordReload(next instance, err error) {
	s.mu.Lock()
	s.reloads.LastOK = err == nil
	if err == nil {
		s.reloads.Success++
	} else {
		s.reloads.Failure++
	}
	previous := s.current.cfg
	s.mu.Unlock()
	if err != nil {
		s.log.Error("failed to reload configuration; keeping the previous one", "config", s.options.Path, "error", err)
		return
	}
	s.log.Info("configuration reloaded", "config", s.options.Path, "endpoints", next.cfg.Endpoints)
	next.cfg.Warn(s.log)
	if s.portFault != nil { // The next attempt uses the new settings.
		return
	}
	if next.cfg.Listen != previous.Listen {
		s.log.Warn("changing listen requires a restart", "listen", next.cfg.Listen, "still", s.Addr())
	}
	if next.cfg.ListenTLS != previous.ListenTLS {
		s.log.Warn("changing listen_tls requires a restart; replacing the files at the same paths does not")
	}
}
