package lbsyncd

import (
	"maps"
	"time"
)

// StartTimeout is for tests.
const StartTimeout = startTimeout

// SendStatus sends the state of lbsync to systemd, as Run does.
func (s *Supervisor) SendStatus(began time.Time) { s.notify(began) }

// SkipADay takes a directory for empty since yesterday, and ends the pause between reviews.
func (s *Supervisor) SkipADay(prefix, name string) {
	s.directories.mu.Lock()
	defer s.directories.mu.Unlock()
	names := maps.Clone(s.directories.names[prefix])
	names[name] = time.Now().Add(-directoryAge)
	s.directories.names[prefix] = names
	s.directories.reviews = reviews{}
}
