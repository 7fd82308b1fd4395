package nginx

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/paths"
)

var upstreamForm = regexp.MustCompile(`(?m)^[ \t]*upstream\s+["']?([^\s"'{]+)`)

// findClashes implements [lbsync.Target].FindClashes. It renders the file, since a template may name upstreams otherwise, or add its own.
// nginx ignores the case of their names.
func (d *Driver) findClashes(_ context.Context, written []string) map[string]string {
	pools := make([]pool.Pool, len(d.conf.Services))
	for i, name := range d.conf.Services {
		pools[i].Name = name
	}
	text, _ := d.Render(pools) // A template that needs a server is left to nginx's check.
	clashes, taken := map[string]string{}, d.operatorUpstreams(written)
	for _, found := range upstreamForm.FindAllStringSubmatch(string(text), -1) {
		name := strings.ToLower(found[1])
		if other, isTaken := taken[name]; isTaken {
			clashes[name] = other
		}
		taken[name] = "upstream " + found[1] + " in " + d.conf.Config
	}
	return clashes
}

// operatorUpstreams describes those in the block that includes the target's file, http or stream, by their names in lower case. Written
// are paths of lbsync's files.
func (d *Driver) operatorUpstreams(written []string) map[string]string {
	found := map[string]string{}
	c := readWithout(d.main, written...)
	leadsToOwn := func(one *nginxconf.Directive) bool {
		return c.Includes(one, d.conf.Config) || one.Name() == "" && paths.IsAmong(one.File.Path, []string{d.conf.Config})
	}
	for _, block := range c.Main.Find(d.marker.block()) {
		if !slices.ContainsFunc(block.All(), leadsToOwn) {
			continue
		}
		for _, u := range block.Find("upstream") {
			if len(u.Words) > 1 {
				found[strings.ToLower(u.Words[1])] = "upstream " + u.Words[1] + " in " + u.File.Path
			}
		}
	}
	return found
}
