package haproxy

import (
	"context"
	"slices"
	"sync"

	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/paths"
)

// operatorSections returns those in the files that HAProxy loads and lbsync has not written. Written are paths of lbsync's files.
func (d *Driver) operatorSections(written []string) []*haproxyconf.Section {
	isWritten := func(f *haproxyconf.File) bool { return paths.IsAmong(f.Path, written) || ownFile.MatchString(f.Text) }
	return haproxyconf.Parse(slices.DeleteFunc(haproxyconf.ReadFiles(d.loading().others()), isWritten)...).Sections
}

// findClashes implements [lbsync.Target].FindClashes. It renders the file, since a template may name backends otherwise, or add its own.
func (d *Driver) findClashes(ctx context.Context, written []string) map[string]string {
	text, _ := d.renderer.renderBare() // A template that needs a server is left to HAProxy's check.
	clashes, backends, others := map[string]string{}, map[string]bool{}, d.operatorSections(written)
	for _, s := range haproxyconf.Parse(&haproxyconf.File{Path: d.conf.Config, Text: string(text)}).Sections {
		if s.IsBackend() && !s.Head.Conditional && !backends[s.Name()] {
			backends[s.Name()] = true
		} else {
			others = append(others, s)
		}
	}
	isStrict := sync.OnceValue(func() bool { return d.needsUniqueNames(ctx) })
	for _, s := range others {
		if !backends[s.Name()] || s.Head.Conditional {
			continue
		}
		if s.IsBackend() || s.Kind() == "log-forward" || (s.IsFrontend() || s.Kind() == "defaults") && isStrict() {
			clashes[s.Name()] = s.Kind() + " " + s.Name() + " in " + s.Head.File.Path
		}
	}
	return clashes
}

// needsUniqueNames reports whether the HAProxy of the check command refuses a backend with the name of a frontend or a defaults section.
func (d *Driver) needsUniqueNames(ctx context.Context) bool {
	at := d.conf.Check.Program("haproxy")
	return at >= 0 && append(slices.Clone(d.conf.Check[:at+1]), "-cc", "version_atleast(3.3)").Run(ctx, d.options.CheckTimeout) == nil
}
