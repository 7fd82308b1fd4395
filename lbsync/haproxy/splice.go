package haproxy

import (
	"bytes"
	"slices"

	"rollcall/lbsync/pool"
)

// maxSpliced is how many backends are replaced in the latest rendering. Each costs a copy of the text.
const maxSpliced = 16

// splice returns the latest rendering with the backends of changed pools replaced. It returns false if the whole file must be rendered.
// Only in the built-in template is it known that a pool's servers change nothing but their own lines.
func (d *Driver) splice(pools []pool.Pool) (rendering, bool) {
	r := d.latest
	if d.conf.Template != "" || r.parsed == nil || r.parsed.allStatic || len(pools) != len(r.view.Pools) {
		return r, false
	}
	var changed []int
	for i, p := range pools {
		if !r.view.Pools[i].isViewOf(p, d.cache.backends[p.Name]) {
			changed = append(changed, i)
		}
		if p.Name != r.view.Pools[i].Name || len(changed) > maxSpliced {
			return r, false
		}
	}
	for _, i := range changed {
		next, ok := r.view.Pools[i], false
		next.Servers = newPool(pools[i], next.Servers, d.cache.backends[next.Name]).Servers
		if r, ok = d.withPool(r, i, next); !ok {
			return r, false
		}
	}
	return r, true
}

// isViewOf reports whether [newPool] would return the same servers.
func (v *Pool) isViewOf(p pool.Pool, running runningServers) bool {
	if len(v.Servers) != len(p.Servers) {
		return false
	}
	ids := idAssigner{running: running}
	for i, s := range v.Servers {
		if s.source != p.Servers[i] || s.ID != ids.assign(s.Name, s.source.Addr) {
			return false
		}
	}
	return true
}

// withPool returns a copy of a rendering in which the pool at an index has other servers. It returns false if that changes the structure.
func (d *Driver) withPool(r rendering, i int, p Pool) (rendering, bool) {
	before, parsedBefore := d.renderSection(r.view, r.view.Pools[i])
	after, parsedAfter := d.renderSection(r.view, p)
	if before == nil || after == nil || !bytes.Equal(parsedBefore.structure, parsedAfter.structure) {
		return r, false
	}
	at := slices.IndexFunc(r.parsed.backends, func(b *backend) bool { return b.name == p.Name })
	head, tail, found := bytes.Cut(r.text, before)
	if at < 0 || !found {
		return r, false
	}
	parsed := *r.parsed
	parsed.backends, parsed.rows = slices.Clone(parsed.backends), nil
	parsed.backends[at] = parsedAfter.backends[len(parsedAfter.backends)-1]
	r.text, r.parsed, r.view.Pools = bytes.Join([][]byte{head, after, tail}, nil), &parsed, slices.Clone(r.view.Pools)
	r.view.Pools[i] = p
	return r, true
}

// renderSection renders a file with one pool. It returns the pool's backend, from the line feed before it through the empty line after it,
// and the whole file parsed. Both are nil after an error, which the full rendering reports.
func (d *Driver) renderSection(view View, p Pool) ([]byte, *parsedFile) {
	view.Pools = []Pool{p}
	var out bytes.Buffer
	err := d.template.Execute(&out, view)
	text := out.Bytes()
	from, to := bytes.LastIndex(text, []byte("\nbackend "+p.Name)), bytes.LastIndex(text, []byte("# End of the file."))
	if err != nil || from < 0 || to < from {
		return nil, nil
	}
	return text[from:to], parseFile(text)
}
