package lbsync

import (
	"context"
	"fmt"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/settings"
)

// targetSettings bring the registry's settings of services into a target's file. Only the target's goroutine changes them.
type targetSettings struct {
	registry *follow.Settings
	planner  *settings.Planner
	reporter *settings.Reporter
	plan     *settings.Plan // of the goal
	planFrom *settings.Registry
	inDriver settings.Table
}

func (s *Syncer) addSettings(t *target, cfg *config.Config) {
	resolver := t.conf.Settings
	if t.conf.SetServices == nil {
		resolver = nil
	}
	t.settings = targetSettings{
		registry: s.follower.Settings,
		planner:  settings.NewPlanner(resolver, t.conf.Config, t.conf.Services, cfg),
		reporter: settings.NewReporter(reports.Header{Name: s.name, Kind: t.conf.Driver.Kind(), Config: t.conf.Config}),
	}
	s.follower.Settings.Watch(t.poolChanged)
}

func (s *targetSettings) inherit(previous *targetSettings) {
	s.planner.Inherit(previous.planner)
	s.reporter.Inherit(previous.reporter)
}

// settingsFiles returns where the settings are saved: with each copy of the pools, so that no restart has one without the other.
func (s *Syncer) settingsFiles() (paths []string) {
	for _, t := range s.targets {
		paths = append(paths, t.file.SettingsPaths()...)
	}
	if s.feeds.saver != nil {
		paths = append(paths, s.feeds.saver.file.SettingsPath())
	}
	return paths
}

// useSaved takes the settings that an earlier run has applied.
func (s *targetSettings) useSaved(saved map[string]configfile.SavedPool) {
	applied := settings.Table{}
	for service, p := range saved {
		for name, value := range p.Settings {
			applied.Set(settings.Place{Service: service, Name: name}, setting.ParseEntry(service+"/"+string(name), value).Value)
		}
	}
	s.planner.UseSaved(applied)
	s.registry.UseApplied(applied)
}

// addTo notes the settings of the goal in its pools.
func (s *targetSettings) addTo(pools map[string]configfile.SavedPool) {
	for service, p := range pools {
		p.Settings = s.inDriver[service]
		pools[service] = p
	}
}

// takeSettings gives the driver the settings for the next rendering. Call it after collecting the pools: the registry's settings are known
// before any of its hosts.
func (t *target) takeSettings() error {
	s := &t.settings
	from := s.registry.Snapshot()
	plan := s.planner.Plan(from)
	if err := t.giveSettings(plan.Followed); err != nil {
		return err
	}
	s.plan = plan
	s.planFrom = from
	return nil
}

// giveSettings voids the goal if the driver had other settings.
func (t *target) giveSettings(values settings.Table) error {
	s := &t.settings
	if values.Equal(s.inDriver) {
		return nil
	}
	t.file.candidate.Drop()
	t.wanted.refused.DropTrial()
	if err := t.conf.SetServices(namesOf(t.wanted.services), s.planner.Options(values)); err != nil {
		return fmt.Errorf("settings from the registry: %w", err)
	}
	s.inDriver = values
	t.goal.Text = nil
	return nil
}

// failUnlessSetting repeats a failed round if that was the fault of some settings.
func (t *target) failUnlessSetting(ctx context.Context, pools []pool.Pool, step Step, err error) phase {
	if step == StepWrite {
		return t.fail(step, err)
	}
	isFound := t.findRefusedSettings(ctx, pools, err)
	if isFound {
		return t.build
	}
	return t.fail(step, err)
}

// findRefusedSettings reports whether the file can be written with the previous values of some settings.
func (t *target) findRefusedSettings(ctx context.Context, pools []pool.Pool, cause error) bool {
	s := &t.settings
	given := s.inDriver
	goal := t.goal
	plan := s.planner.Plan(s.registry.Snapshot())
	refused := s.planner.FindRefused(plan, func(values settings.Table) bool { return t.trySettings(ctx, pools, values) == nil })
	if err := t.giveSettings(given); err == nil {
		t.goal = goal
	}
	if ctx.Err() != nil {
		return false
	}
	for _, at := range refused {
		t.log.Warn("the load balancer rejects a setting; keeping its previous value", "service", at.Service, "setting", at.Name, "error", cause)
	}
	return len(refused) > 0
}

func (t *target) trySettings(ctx context.Context, pools []pool.Pool, values settings.Table) error {
	t.wanted.refused.DropTrial()
	if err := t.giveSettings(values); err != nil {
		return err
	}
	text, err := t.conf.Driver.Render(pools)
	if err != nil {
		return err
	}
	return t.file.Try(ctx, text)
}

// confirmSettings reports that the load balancer runs the goal, or is stopped and has it in its file.
func (t *target) confirmSettings() {
	s := &t.settings
	seen := t.balancer.Latest()
	s.planner.Accept(s.plan)
	revised := s.planner.Plan(s.planFrom) // The round may have shown other files of the operator's.
	if revised == s.plan || revised.Followed.Equal(s.plan.Followed) {
		s.plan = revised
	} else {
		notify.Wake(t.poolChanged)
	}
	if seen.LacksFile {
		return
	}
	isStopped := seen.State == live.Stopped
	isVerified := seen.State == live.Current || seen.RunsFile || isStopped
	s.reporter.Observe(settings.Observation{Plan: s.plan, Stopped: isStopped, Unverified: !isVerified})
}

// confirmSettingsWithoutHosts answers for a target that writes nothing until its first host.
func (t *target) confirmSettingsWithoutHosts() {
	if len(serversOf(t.file.Text())) > 0 {
		t.settings.reporter.SetError("the registry has no hosts for it, so it keeps its previous file")
		return
	}
	t.settings.reporter.SetError("")
	t.settings.reporter.Observe(settings.Observation{Plan: t.settings.plan, AwaitsHost: true})
}

// reportSettingsError leaves out the error itself, because the load balancer's check may quote a secret.
func (t *target) reportSettingsError(failed Step) {
	seen := t.balancer.Latest()
	reason := ""
	switch {
	case seen.LacksFile:
		reason = seen.IncompleteReason
	case t.settings.registry.IsUnreadable():
		reason = "lbsync cannot read " + dirs.Settings + "; see its log"
	case failed == StepRuntime && seen.State == live.Stopped:
	case failed != "":
		reason = fmt.Sprintf("lbsync fails at the step %q; see its log", failed)
	}
	t.settings.reporter.SetError(reason)
}
