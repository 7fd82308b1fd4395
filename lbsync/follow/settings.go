package follow

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/settings"
	"rollcall/registry/client"
)

// settingsWait is how long listed hosts wait for settings that fail to load, as behind a proxy that admits only some paths.
const settingsWait = 10 * time.Second

// Settings follows the settings of services in the registry.
//
// A value ends only on purpose: by [setting.Unset], or by a deletion or expiry that the registry shows. If its key is merely missing or
// becomes invalid, the last good value stays.
type Settings struct {
	mirror       *mirror
	log          *slog.Logger
	watchers     []chan<- struct{}
	wakeServices func(names []string)
	hasSaved     bool // whether a file of an earlier run could be read

	// The mirror's lock guards these.
	files        settingsFiles
	failingSince time.Time

	current      atomic.Pointer[settings.Registry]
	hasAnswered  atomic.Bool // whether the registry has, also by a refusal
	isUnreadable atomic.Bool
}

func newSettings(o Options, ledgerFile string) *Settings {
	s := &Settings{log: o.Logger, wakeServices: func([]string) {}, files: settingsFiles{log: o.Logger}}
	s.current.Store(&settings.Registry{})
	s.mirror = o.newMirror(dirs.Settings, s)
	s.mirror.ledger = o.newLedger(dirs.Settings, ledgerFile, settingRules)
	s.mirror.needsCause = func(key string) bool { return !isSettingQuestion(key) }
	return s
}

// settingRules put nothing back into a listing, as for routes. A restore does not undo an unset: the hosts may depend on that by now.
var settingRules = ledgerRules{
	ignores:         isSettingQuestion,
	isVoid:          func(value string) bool { return value == setting.Unset },
	yieldsToRestore: isDeletion,
}

func isSettingQuestion(key string) bool {
	_, _, isQuestion := setting.ParseQuestion(key)
	return isQuestion
}

// Watch adds a signal with one slot for each change. Call it before the Follower runs.
func (s *Settings) Watch(changed chan<- struct{}) { s.watchers = append(s.watchers, changed) }

// Snapshot returns the same pointer until something changes. No service has a pool from the registry before the snapshot is from there too.
func (s *Settings) Snapshot() *settings.Registry { return s.current.Load() }

// UseSaved begins with the settings that an earlier run has saved in one of some files. Call it before the Follower runs.
func (s *Settings) UseSaved(paths []string) {
	if s.hasAnswered.Load() {
		return
	}
	saved := s.files.load(paths)
	s.hasSaved = saved.Settings != nil
	s.begin(saved)
}

// UseApplied adds the settings that a load balancer had in an earlier run, if [Settings.UseSaved] has found no file.
func (s *Settings) UseApplied(applied settings.Table) {
	if s.hasAnswered.Load() || s.hasSaved {
		return
	}
	keys := keysOf(s.Snapshot().Values)
	maps.Copy(keys, keysOf(applied))
	s.begin(savedSettings{Settings: keys})
}

func (s *Settings) begin(saved savedSettings) {
	values := settings.Table{}
	var entries []pool.Entry
	for key, value := range saved.Settings {
		e := setting.ParseEntry(key, value)
		values.Set(placeOf(e), e.Value)
		entries = append(entries, pool.Entry{Key: key, Value: value})
	}
	s.mirror.remember(entries, saved.Index)
	s.current.Store(&settings.Registry{Values: values})
}

// SaveTo has each change saved in some files before it takes effect. Call it before the Follower runs.
func (s *Settings) SaveTo(paths []string) { s.files.paths = paths }

func placeOf(e setting.Entry) settings.Place { return settings.Place{Service: e.Service, Name: e.Name} }

func (s *Settings) update(_ context.Context, u update) {
	previous := s.Snapshot()
	next := &settings.Registry{Values: settings.Table{}, Kept: map[settings.Place]bool{}, Questions: map[string]string{}}
	maps.Copy(next.Values, previous.Values)
	maps.Copy(next.Kept, previous.Kept)
	maps.Copy(next.Questions, previous.Questions)
	for key, cause := range u.removed {
		s.remove(next, key, cause)
	}
	for _, entry := range u.set {
		s.set(next, entry)
	}
	changed := next.Values.Changed(previous.Values)
	valuesChanged := len(changed) > 0
	s.files.save(next.Values, u.index, valuesChanged)
	if valuesChanged || !maps.Equal(next.Kept, previous.Kept) || !maps.Equal(next.Questions, previous.Questions) {
		s.current.Store(next)
		wake(s.watchers)
	}
	if valuesChanged {
		s.wakeServices(changed)
	}
	s.hasAnswered.Store(true)
	s.isUnreadable.Store(false)
}

func (s *Settings) set(r *settings.Registry, entry pool.Entry) {
	if service, id, isQuestion := setting.ParseQuestion(entry.Key); isQuestion {
		r.Questions[id] = service
		return
	}
	e := setting.ParseEntry(entry.Key, entry.Value)
	if e.Err != nil {
		s.log.Warn("setting rejected", "key", text.Shorten(e.Key), "error", e.Err)
		keep(r, placeOf(e))
		return
	}
	s.change(r, placeOf(e), e.Value)
}

func (s *Settings) remove(r *settings.Registry, key string, cause guard.Cause) {
	at := placeOf(setting.ParseEntry(key, setting.Unset))
	_, id, isQuestion := setting.ParseQuestion(key)
	switch {
	case isQuestion:
		delete(r.Questions, id)
	case cause == guard.CauseUnknown:
		keep(r, at)
	default:
		s.change(r, at, "")
	}
}

func keep(r *settings.Registry, at settings.Place) {
	if r.Values[at.Service][at.Name] != "" {
		r.Kept[at] = true
	}
}

func (s *Settings) change(r *settings.Registry, at settings.Place, value string) {
	if r.Values[at.Service][at.Name] != value && s.hasAnswered.Load() {
		s.log.Info("setting changed", "service", at.Service, "setting", at.Name, "value", cmp.Or(value, setting.Unset))
	}
	r.Values.Set(at, value)
	delete(r.Kept, at)
}

// ready returns nil once the registry has answered. A service calls it before it uses a listing, so that no host gets a request without
// its settings. If they cannot be read, the saved ones stay.
func (s *Settings) ready(ctx context.Context) error {
	if s.hasAnswered.Load() {
		return nil
	}
	s.mirror.lock()
	defer s.mirror.unlock()
	if s.hasAnswered.Load() { // Another caller has asked meanwhile.
		return nil
	}
	_, err := s.mirror.listLocked(ctx)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if s.failingSince.IsZero() {
		s.failingSince = time.Now()
	}
	if !isRefusal(err) && time.Since(s.failingSince) < settingsWait {
		return err
	}
	s.setUnreadable(err)
	s.hasAnswered.Store(true)
	return nil
}

// fail notes only a refusal. The services say it if the registry does not answer.
func (s *Settings) fail(err error) {
	if isRefusal(err) {
		s.setUnreadable(err)
	}
}

func isRefusal(err error) bool {
	_, isAnswer := errors.AsType[*client.Error](err)
	return isAnswer && !client.IsUnavailable(err) || errors.Is(err, errNotDirectory)
}

func (s *Settings) setUnreadable(err error) {
	wasUnreadable := s.isUnreadable.Swap(true)
	if !wasUnreadable {
		s.log.Warn("failed to read the settings of services", "error", err)
	}
}

// IsUnreadable reports whether the registry shows hosts, but no settings.
func (s *Settings) IsUnreadable() bool { return s.isUnreadable.Load() }

func (s *Settings) inherit(previous *Settings) {
	s.mirror.inherit(previous.mirror)
	s.current.Store(previous.Snapshot())
	s.isUnreadable.Store(previous.IsUnreadable())
	s.hasAnswered.Store(previous.hasAnswered.Load())
}
