package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/base/text"
)

// Target checks the file that a target writes, and the names of its services.
func (v *Validator) Target(at, config string, names []string) {
	path := filepath.Clean(config)
	switch {
	case config == "" || strings.ContainsRune(config, 0):
		v.Fault(at+".config", "config must be the path of the file to write")
	case v.taken[path]:
		v.Fault(at+".config", "two targets write %s", path)
	}
	v.taken[path] = true
	if len(names) == 0 {
		v.Fault(at+".services", "services needs at least one name")
	}
	seen := make(map[string]bool, len(names))
	for i, name := range names {
		place := fmt.Sprintf("%s.services[%d]", at, i)
		if _, ok := v.services[name]; !ok {
			v.Fault(place, "unknown service %q", name)
		} else if seen[name] {
			v.Fault(place, "duplicate service %q", name)
		}
		seen[name] = true
	}
}

// Template refuses a template that is also the file of a target: lbsync would write over it.
func (v *Validator) Template(at, path string) {
	if path != "" && v.taken[filepath.Clean(path)] {
		v.Fault(at+".template", "template must not be a file that a target writes")
	}
}

// Unique refuses a path or an address that a target uses already.
func (v *Validator) Unique(at, what string) {
	if v.taken[what] {
		v.Fault(at, "%s is used twice", what)
	}
	v.taken[what] = true
}

// Zone checks the name of an availability zone, which may be empty.
func (v *Validator) Zone(at, zone string) {
	if zone != "" && !text.IsWord(zone) {
		v.Fault(at, "zone must contain only letters, digits, '.', '_' and '-', at most %d characters", text.MaxWordLen)
	}
}

// Pace checks the limits of reloads.
func (v *Validator) Pace(at string, p Pace) {
	v.duration(at+".min_gap", p.MinGap)
	v.duration(at+".jitter", p.Jitter)
	v.count(at+".per_minute", p.PerMinute, 1)
}

// Command checks a command that must be there.
func (v *Validator) Command(at string, c Command) {
	if len(c) == 0 || slices.Contains(c, "") {
		v.Fault(at, "%s must be a command: a list of a program and its arguments", LastKey(at))
	}
}
