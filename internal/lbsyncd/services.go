package lbsyncd

import (
	"context"
	"maps"
	"path"
	"slices"

	"rollcall/lbsync/config"
)

// An expansion is a configuration whose wildcards are replaced by the directories that were found.
type expansion struct {
	cfg *config.Config
	// prefixes are those of the wildcards. Of the unlisted ones it has no service, perhaps because the registry had not answered.
	prefixes, unlisted []string
}

// expander returns a function that expands a configuration as it is now, each time with the directories of that moment. The results
// share their targets, which have the services of the latest one.
func (d *directories) expander(loaded *config.Config) func() expansion {
	var names [][]string
	for _, t := range loaded.Targets {
		names = append(names, *t.ServiceNames())
	}
	return func() expansion {
		e := expansion{cfg: new(*loaded)}
		e.cfg.Services = maps.Clone(loaded.Services)
		for i, t := range e.cfg.Targets {
			*t.ServiceNames() = names[i]
		}
		e.prefixes = e.cfg.Expand(func(prefix string) []string {
			found := d.of(prefix)
			if len(found) == 0 {
				e.unlisted = append(e.unlisted, prefix)
			}
			return found
		})
		return e
	}
}

// updateServices gives the running syncer the services of the present directories. It reads neither lbsync.yaml nor a template.
func (s *Supervisor) updateServices(ctx context.Context) error {
	previous, next := s.current.cfg.Services, s.current.expand()
	if maps.EqualFunc(previous, next.cfg.Services, func(a, b config.Service) bool { return a.Prefix == b.Prefix }) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.current.unlisted = next.unlisted // A wildcard's first directory may be that of a service in lbsync.yaml.
		return nil
	}
	clashes, err := s.current.syncer.SetServices(ctx, next.cfg)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.current.expansion = next
	s.mu.Unlock()
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(next.cfg.Services)), func(name string) bool { return previous[name].Prefix != "" })
	if len(added) > 0 {
		s.log.InfoContext(ctx, "new services", "services", added)
	}
	for _, dir := range s.directories.ignored.update(next.cfg, clashes) {
		prefix := path.Dir(dir)
		s.directories.ignored.see(prefix, lastEntries(ctx, s.current.source, dir), false, s.directories.has(prefix))
	}
	return nil
}
