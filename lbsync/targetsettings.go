package lbsync

import (
	"fmt"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/settings"
)

// targetSettings choose which of the registry's settings a target's file gets, and report those that its load balancer runs. Only
// the target's [loop] changes them.
type targetSettings struct {
	registry *follow.Settings
	planner  *settings.Planner
	reporter *settings.Reporter
	changed  chan<- struct{} // starts a round
	plan     *settings.Plan  // of the goal
	planFrom *settings.Registry
	inDriver settings.Table
}

func newTargetSettings(conf *Target, header reports.Header, with common, changed chan<- struct{}) *targetSettings {
	resolver := conf.Settings
	if conf.SetServices == nil {
		resolver = nil
	}
	with.follower.Settings.Watch(changed)
	return &targetSettings{
		registry: with.follower.Settings,
		planner:  settings.NewPlanner(resolver, conf.Config, conf.Services, with.cfg),
		reporter: settings.NewReporter(header),
		changed:  changed,
	}
}

func (s *targetSettings) inherit(previous *targetSettings) {
	s.planner.Inherit(previous.planner)
	s.reporter.Inherit(previous.reporter)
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

// confirm reports that the load balancer runs the goal, or is stopped and has it in its file.
func (s *targetSettings) confirm(seen live.Observation) {
	s.planner.Accept(s.plan)
	revised := s.planner.Plan(s.planFrom) // The round may have shown other files of the operator's.
	if revised == s.plan || revised.Followed.Equal(s.plan.Followed) {
		s.plan = revised
	} else {
		notify.Wake(s.changed)
	}
	if seen.LacksFile {
		return
	}
	isStopped := seen.State == live.Stopped
	isVerified := seen.State == live.Current || seen.RunsFile || isStopped
	s.reporter.Observe(settings.Observation{Plan: s.plan, Stopped: isStopped, Unverified: !isVerified})
}

// confirmWithoutHosts answers for a target that writes nothing until its first host.
func (s *targetSettings) confirmWithoutHosts(installed []byte) {
	if len(serversOf(installed)) > 0 {
		s.reporter.SetError("the registry has no hosts for it, so it keeps its previous file")
		return
	}
	s.reporter.SetError("")
	s.reporter.Observe(settings.Observation{Plan: s.plan, AwaitsHost: true})
}

// reportError leaves out the error itself, because the load balancer's check may quote a secret.
func (s *targetSettings) reportError(failed Step, rejected string, seen live.Observation) {
	reason := ""
	switch {
	case seen.LacksFile:
		reason = seen.IncompleteReason
	case s.registry.IsUnreadable():
		reason = "lbsync cannot read " + dirs.Settings + "; see its log"
	case failed == StepRuntime && seen.State == live.Stopped:
	case rejected != "":
		reason = rejected
	case failed != "":
		reason = fmt.Sprintf("lbsync fails at the step %q; see its log", failed)
	}
	s.reporter.SetError(reason)
}
