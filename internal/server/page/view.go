package page

import (
	"slices"
	"strings"
)

// maxViews is how many views are kept, so that a browser that has just got the page is sent only what has changed since.
const maxViews = 32

// A view is what the page shows of a look for one search. All viewers with that search and the same permissions share it.
type view struct {
	id, query string // the id is made of those of the look and the permissions
	blocks    []block
	tiles     map[string]renderedTile // of all services, by their keys

	changes map[string][]string // see [Page.changes]; guarded by Page.mu
}

// view returns what a look shows for a search.
func (p *Page) view(l *look, query string, may permissions) *view {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := &view{}
	for _, v := range p.views {
		if v.query == query {
			if last = v; v.id == l.id+may.id {
				return v
			}
		}
	}
	v := newView(l, query, may, last)
	p.views = append(slices.Delete(p.views, 0, max(0, len(p.views)+1-maxViews)), v)
	return v
}

// formerView returns the view with an id; nil if it is not kept any more.
func (p *Page) formerView(id, query string) *view {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.views {
		if v.id == id && v.query == query {
			return v
		}
	}
	return nil
}

// newView renders a view. It takes the tiles that have not changed from the last one.
func newView(l *look, query string, may permissions, last *view) *view {
	v := &view{id: l.id + may.id, query: query, tiles: make(map[string]renderedTile, len(last.tiles)), changes: map[string][]string{}}
	v.blocks = []block{l.summary.block(), problemsBlock(l.problems, may)}
	if len(l.balancers.items) > 0 {
		v.blocks = append(v.blocks, l.balancers)
	}
	drawing := picture{look: l, query: strings.ToLower(query), may: may, tiles: v.tiles, lastTiles: last.tiles}
	v.blocks = append(v.blocks, drawing.blocks()...)
	v.blocks = append(v.blocks, l.nodes)
	return v
}

// changes returns what a browser that shows one view is sent to show another. From is nil for a browser of which that is not known.
func (p *Page) changes(from, to *view) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := ""
	if from != nil {
		id = from.id
	}
	found, known := to.changes[id]
	if !known {
		found = changesOf(from, to)
		to.changes[id] = found
	}
	return found
}

// html returns the content of the element "fleet", one element a line.
func (v *view) html() string {
	var all strings.Builder
	for i := range v.blocks {
		v.blocks[i].write(&all)
	}
	return all.String()
}
