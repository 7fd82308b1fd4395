package haproxy

import (
	"context"
	"slices"
	"sync"

	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/paths"
	"rollcall/lbsync/pool"
)

// A namedSection is a section whose name can clash with that of a service's backend.
type namedSection struct {
	kind, name, path string
	// conditional is true inside .if, where HAProxy may skip it.
	conditional bool
}

func (s namedSection) isBackend() bool { return s.kind == "backend" || s.kind == "listen" }

// namedSections returns those of a file.
func namedSections(file *haproxyconf.File) (found []namedSection) {
	for _, s := range haproxyconf.Parse(file).Sections {
		if s.IsProxy() || s.Kind() == "defaults" || s.Kind() == "log-forward" {
			found = append(found, namedSection{s.Kind(), s.Name(), file.Path, s.Head.Conditional})
		}
	}
	return found
}

// operatorSections returns those in the files that HAProxy loads and lbsync has not written. Written are paths of lbsync's files.
func (d *Driver) operatorSections(written []string) (found []namedSection) {
	for _, file := range haproxyconf.ReadFiles(d.loading().others()) {
		if !paths.IsAmong(file.Path, written) && !ownFile.MatchString(file.Text) {
			found = append(found, namedSections(file)...)
		}
	}
	return found
}

// findClashes implements [lbsync.Target].FindClashes. It renders the file, since a template may name backends otherwise, or add its own.
func (d *Driver) findClashes(ctx context.Context, written []string) map[string]string {
	pools := make([]pool.Pool, len(d.conf.Services))
	for i, name := range d.conf.Services {
		pools[i].Name = name
	}
	text, _ := d.Render(pools) // A template that needs a server is left to HAProxy's check.
	clashes, backends, others := map[string]string{}, map[string]bool{}, d.operatorSections(written)
	for _, s := range namedSections(&haproxyconf.File{Path: d.conf.Config, Text: string(text)}) {
		if s.isBackend() && !s.conditional && !backends[s.name] {
			backends[s.name] = true
		} else {
			others = append(others, s)
		}
	}
	isStrict := sync.OnceValue(func() bool { return d.needsUniqueNames(ctx) })
	for _, s := range others {
		if backends[s.name] && !s.conditional && (s.isBackend() || s.kind == "log-forward" || isStrict()) {
			clashes[s.name] = s.kind + " " + s.name + " in " + s.path
		}
	}
	return clashes
}

// needsUniqueNames reports whether the HAProxy of the check command refuses a backend with the name of a frontend or a defaults section.
func (d *Driver) needsUniqueNames(ctx context.Context) bool {
	at := d.conf.Check.Program("haproxy")
	return at >= 0 && append(slices.Clone(d.conf.Check[:at+1]), "-cc", "version_atleast(3.3)").Run(ctx, d.options.CheckTimeout) == nil
}
