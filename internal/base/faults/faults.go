// Package faults holds what a process currently fails to do. A log names a fault once, when it begins; status and metrics show it for as
// long as it lasts.
package faults

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Kind is a class of faults with one alert.
type Kind string

// The kinds, as metrics name them.
const (
	Register Kind = "register" // An entry cannot be written to the registry.
	Source   Kind = "source"   // Docker, Kubernetes, AWS or a command does not say which hosts there are.
	Config   Kind = "config"   // A file or a label cannot be used.
	Check    Kind = "check"    // A health check cannot be run.
)

// Kinds returns all kinds.
func Kinds() []Kind { return []Kind{Register, Source, Config, Check} }

// A Set holds the current faults. The zero value is empty, and nil ignores all. It is safe for concurrent use.
type Set struct {
	mu  sync.Mutex
	all map[id]fault
}

type id struct {
	kind    Kind
	subject string
}

type fault struct {
	err   error
	until time.Time // zero: until the next success
}

// Note records the outcome of an attempt: an error begins or continues the fault of a subject, and nil ends it.
func (s *Set) Note(kind Kind, subject string, err error) { s.set(id{kind, subject}, fault{err: err}) }

// NoteFor records a fault that ends by itself unless it recurs. It is for callers that cannot tell which success ends it.
func (s *Set) NoteFor(d time.Duration, kind Kind, subject string, err error) {
	s.set(id{kind, subject}, fault{err, time.Now().Add(d)})
}

func (s *Set) set(of id, f fault) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.err == nil {
		delete(s.all, of)
		return
	}
	if s.all == nil {
		s.all = map[id]fault{}
	}
	s.all[of] = f
}

// Has reports whether a subject has a fault of a kind.
func (s *Set) Has(kind Kind, subject string) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[id{kind, subject}].lasts()
}

func (f fault) lasts() bool { return f.err != nil && (f.until.IsZero() || time.Now().Before(f.until)) }

// Lines returns one line for each fault of the given kinds, in a stable order.
func (s *Set) Lines(kinds ...Kind) []string {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var lines []string
	for of, f := range s.all {
		if f.lasts() && slices.Contains(kinds, of.kind) {
			lines = append(lines, oneLine(fmt.Sprintf("%s %s: %v", of.kind, of.subject, f.err)))
		}
	}
	slices.Sort(lines)
	return lines
}

// maxLine bounds a line in characters: an error may quote a server or a command.
const maxLine = 500

// oneLine also keeps an error from adding lines to a message for systemd.
func oneLine(text string) string {
	return fmt.Sprintf("%.*s", maxLine, strings.Join(strings.Fields(text), " "))
}

// Summary returns the first of some faults and the number of the others, to append to a status line. It is empty without faults.
func Summary(lines []string) string {
	switch len(lines) {
	case 0:
		return ""
	case 1:
		return "; " + oneLine(lines[0])
	default:
		return fmt.Sprintf("; %s (and %d more)", oneLine(lines[0]), len(lines)-1)
	}
}
