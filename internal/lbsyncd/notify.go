package lbsyncd

import (
	"fmt"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/lbsync"
)

// startTimeout is how long the start of lbsync waits for the balancers. After that lbsync is ready without the registry, or with a
// balancer that is down: services that start after lbsync must not wait for these.
const startTimeout = 10 * time.Second

// notify sends the state of lbsync, which began at a time, to systemd. The loop that also reloads calls it.
func (s *Supervisor) notify(began time.Time) {
	stats := s.Stats()
	status, inSync := statusLine(stats)
	if !s.Reloads().LastOK {
		status += ", failed to reload lbsync.yaml"
	}
	if s.tls != nil && s.tls.Stats().Unusable {
		status += ", failed to load the listen_tls files"
	}
	if inSync || time.Since(began) > startTimeout {
		s.options.Notify.SetReady()
	}
	s.options.Notify.Alive(status)
}

// statusLine returns one line about lbsync, and whether all balancers run what they should.
func statusLine(stats lbsync.Stats) (line string, inSync bool) {
	n := 0
	for _, t := range stats.Targets {
		if t.InSync {
			n++
		}
	}
	line = fmt.Sprintf("%d of %s in sync", n, text.Count(len(stats.Targets), "file"))
	if stats.FeedsLoading {
		line = "feeds not loaded yet"
	} else if len(stats.Targets) == 0 {
		line = "serving feeds"
	}
	if !stats.Registry.Reachable {
		line += ", registry unreachable"
	} else if stats.ReportsFailing {
		line += ", failed to publish reports"
	}
	if slices.ContainsFunc(stats.Services, func(s lbsync.ServiceStats) bool { return s.Remote != nil && !s.Remote.Reachable }) {
		line += ", remote site unreachable"
	}
	return line, n == len(stats.Targets) && !stats.FeedsLoading
}
