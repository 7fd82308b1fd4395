package lbsyncd

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/lbsync/config"
)

const (
	transitionPoll    = 200 * time.Millisecond
	transitionTimeout = 2 * time.Second
	// reportLag is how long the reports of a pod that has become ready may still describe its start.
	reportLag = 3 * time.Second
)

// announceTransitions tells the registry while the chart's pod is starting or stopping. Call it before the first report.
func (s *Supervisor) announceTransitions(ctx context.Context) {
	isStarting := s.takeMarker("starting")
	s.takeMarker("stopping") // The preStop hook also runs before a restart of this container.
	if isStarting {
		s.putTransition(ctx, hoststate.TransitionTTL) // It is not renewed, so a pod that is stuck gets reported.
	}
	go func() {
		for !s.takeMarker("stopping") && sleep.For(ctx, transitionPoll) {
			if isStarting && (s.isFirst.Load() || s.Syncer().CheckServing(ctx) == nil) {
				isStarting = false
				s.putTransition(ctx, reportLag)
			}
		}
		for ctx.Err() == nil {
			s.putTransition(ctx, hoststate.TransitionTTL)
			sleep.For(ctx, hoststate.TransitionTTL/4)
		}
	}()
}

// takeMarker reports whether the chart's init container or preStop hook has created a file in state_dir. It deletes the file, because
// visitors may reach a pod whose lbsync has restarted.
func (s *Supervisor) takeMarker(name string) bool {
	dir := s.currentInstance().cfg.StateDir
	return dir != "" && os.Remove(filepath.Join(dir, name)) == nil
}

func (s *Supervisor) putTransition(ctx context.Context, ttl time.Duration) {
	current := s.currentInstance()
	if current.source == nil || current.cfg.Report == config.ReportOff {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transitionTimeout)
	defer cancel()
	hostname, _ := os.Hostname() // Every pod has one.
	name := cmp.Or(current.cfg.Name, hostname)
	key := hoststate.TransitionKey(cmp.Or(current.cfg.Report, dirs.Reports), name)
	if err := current.source.Put(ctx, key, name, ttl); err != nil {
		s.log.InfoContext(ctx, "failed to announce the pod's start or stop; the status may show it as a fault", "error", err)
	}
}
