package haproxy

import (
	"slices"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/route/haproxyrules"
)

// Review returns what the operator's rules and listeners do wrong with the routes.
func (m *routeMap) Review(table route.Table) route.Findings { return m.rules().Review(table) }

// DirectServices returns the backends that the operator's own rules lead to, or nil if they may lead to any.
func (m *routeMap) DirectServices() map[string]bool {
	if m.rules(); m.hasTemplate { // It may put the hosts of a service into any backend.
		return nil
	}
	return m.direct
}

// rules reads the files once for each worker: a later edit does not apply until the next reload.
func (m *routeMap) rules() *haproxyrules.Config {
	if m.config == nil {
		l := m.loading()
		m.config, m.direct = haproxyrules.NewConfig(l.proxies(), m.path), readRoutes(unique(append(slices.Clone(l.files), l.own)), m.path)
	}
	return m.config
}

// proxies returns the frontend, backend and listen sections of all files.
func (l loading) proxies() (all []haproxyrules.Section) {
	defaults := map[string][]haproxyrules.Line{} // by name; "" is the latest
	for _, path := range unique(append(slices.Clone(l.files), l.own)) {
		text, _ := smallfile.ReadBalancer(path) // HAProxy itself says what is wrong with the file.
		for _, s := range locatedSections(path, text) {
			from := after(s.Head.Words, "from")
			switch s.Head.Words[0] {
			case "defaults":
				defaults[""] = nil
				defaults[""] = slices.Concat(defaults[from], s.Lines)
				defaults[after(s.Head.Words, "defaults")] = defaults[""]
			case "frontend", "backend", "listen":
				all = append(all, haproxyrules.Section{Head: s.Head, Lines: slices.Concat(defaults[from], s.Lines)})
			}
		}
	}
	return all
}

// locatedSections returns those of a file, with lines that know their place.
func locatedSections(path string, text []byte) (all []haproxyrules.Section) {
	depth := 0
	locate := func(l Line) haproxyrules.Line {
		return haproxyrules.Line{File: path, Number: l.Number - 1, Words: l.Words, Conditional: depth > 0}
	}
	for _, s := range Sections("global\n" + string(text)) { // A condition may begin before the first section.
		section := haproxyrules.Section{Head: locate(s.Head)}
		for _, l := range s.Lines {
			switch l.Words[0] {
			case ".if":
				depth++
			case ".endif":
				depth--
			default:
				section.Lines = append(section.Lines, locate(l))
			}
		}
		all = append(all, section)
	}
	return all
}
