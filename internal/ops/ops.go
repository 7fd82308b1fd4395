// Package ops has what the commands for routes, settings and certificates share. Each has a package below it.
package ops

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/reports"
)

// A Session is one run of a command.
type Session struct {
	snapshot.Source
	// Wait is the maximum time until all load balancers have confirmed a change; zero is no wait.
	Wait time.Duration
	// Flags are appended to the commands that it suggests, so that they reach the same cluster.
	Flags []string
	// Progress gets warnings, and a line for each load balancer.
	Progress io.Writer
}

// Printf prints a line of progress.
func (s Session) Printf(format string, args ...any) {
	fmt.Fprintln(s.Progress, text.Printable(fmt.Sprintf(format, args...)))
}

// Command returns a command line to copy.
func (s Session) Command(args ...string) string {
	words := []string{"registry"}
	for _, word := range slices.Concat(args, s.Flags) {
		words = append(words, text.ShellWord(word))
	}
	return strings.Join(words, " ")
}

// Follow begins a rollout that watches some keys, the reports on a topic, and the members. Without a wait, it watches nothing.
func (s Session) Follow(ctx context.Context, topic *reports.Topic, limit time.Duration, keys ...string) *wait.Rollout {
	var watched []string
	if s.Wait > 0 {
		watched = slices.Concat(keys, []string{topic.Dir(s.Reports), reports.MemberDir(s.Reports)})
	}
	return wait.NewRollout(ctx, s.Source, limit, s.Progress, watched...)
}

// A RefusedError says why nothing was written.
type RefusedError struct{ message string }

func (e *RefusedError) Error() string { return e.message }

// Refuse returns a [RefusedError].
func Refuse(format string, args ...any) error {
	return &RefusedError{text.Printable(fmt.Sprintf(format, args...))}
}
