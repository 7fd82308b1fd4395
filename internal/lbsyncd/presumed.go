package lbsyncd

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// presumedAge is how long listings must lack a presumed directory. A registry that has lost its data gets them back one by one.
const presumedAge = 30 * time.Second

// A presumption is that a backend which no record explains is that of a directory.
type presumption struct {
	prefix string
	// missing is since when listings lack the directory; zero before the first one.
	missing time.Time
}

// presumed are the presumptions by name. They keep the backends of an earlier run until the registry has answered.
type presumed map[string]presumption

// presume returns those for a configuration that is not expanded yet. If a target has several wildcards, the first one gets them.
func presume(cfg *config.Config, known record) presumed {
	named := map[string]bool{}
	for name, s := range cfg.Services {
		if !isWildcard(s) {
			named[name], named[s.Upstream] = true, true
		}
	}
	p := presumed{}
	for _, t := range cfg.Targets {
		listed := *t.ServiceNames()
		at := slices.IndexFunc(listed, func(name string) bool { return isWildcard(cfg.Services[name]) })
		if at < 0 {
			continue
		}
		for _, name := range earlierServices(t, cfg.StateDir) {
			if pool.IsServiceName(name) && !named[name] && !known.has(name) {
				p[name] = presumption{prefix: strings.TrimSuffix(cfg.Services[listed[at]].Prefix, config.AnyDirectory)}
			}
		}
	}
	return p
}

func isWildcard(s config.Service) bool { return strings.HasSuffix(s.Prefix, config.AnyDirectory) }

// builtInSection matches the first line of a service in the files of the built-in templates.
var builtInSection = regexp.MustCompile(`(?m)^(?:backend|upstream) (\S+)`)

// earlierServices returns the names in a target's file. Where a custom template may have changed them, it returns those of the saved pools.
func earlierServices(t config.Target, stateDir string) (names []string) {
	file, template := t.Paths()
	text, _ := smallfile.ReadBalancer(file) // The syncer reports what it cannot read.
	if template != "" || !bytes.HasPrefix(text, []byte("# Written by registry lbsync.")) {
		return slices.Collect(maps.Keys(savedPools(t, stateDir)))
	}
	for _, match := range builtInSection.FindAllSubmatch(text, -1) {
		names = append(names, string(match[1]))
	}
	return names
}

// below returns the names of a prefix.
func (p presumed) below(prefix string) (names []string) {
	for name, one := range p {
		if one.prefix == prefix {
			names = append(names, name)
		}
	}
	return names
}

// expire records a listing of a prefix, and forgets the directories that have been missing for an age. It reports whether there were any.
func (p presumed) expire(prefix string, age time.Duration, now time.Time) bool {
	before := len(p)
	for _, name := range p.below(prefix) {
		if p[name].missing.IsZero() {
			p[name] = presumption{prefix, now}
		}
		if now.Sub(p[name].missing) >= age {
			delete(p, name)
		}
	}
	return len(p) < before
}
