package setup

import (
	"slices"
	"strings"
)

// A new backend inherits from the same defaults section as the old one, so HAProxy itself gives it the same settings. lbsync's file is
// loaded last: any other section than the last one must be named there.

// lastDefaults returns the defaults section that applies to lbsync's file, or nil.
func lastDefaults(all []*section) *section {
	for _, s := range slices.Backward(all) {
		if s.Kind() == "defaults" {
			return s
		}
	}
	return nil
}

// checkDefaults returns why a new backend cannot inherit what the old one does, or "".
func checkDefaults(old *section, all []*section) (why string) {
	isNamesake := func(s *section) bool {
		return s != old.defaults && s.Kind() == "defaults" && s.Name() != "" && s.Name() == old.defaults.Name()
	}
	switch last := lastDefaults(all); {
	case old.defaults == last && old.From() == "":
		return ""
	case old.defaults == nil:
		return "it comes before the first defaults section, and would inherit from the last one"
	case slices.ContainsFunc(all, isNamesake):
		return "two defaults sections have the name " + old.defaults.Name()
	}
	return ""
}

// A defaultsNamer has new backends name their defaults sections.
type defaultsNamer struct {
	all   []*section
	taken names
	// named are the sections that new backends name, with their names.
	named map[*section]string
	// addsName is true if a section has got a name. lbsync's file is then invalid beside the unchanged files.
	addsName bool
}

// from returns the name that the new backend has to give, or "". It changes the operator's files for that.
func (n *defaultsNamer) from(old *section) string {
	d := old.defaults
	if d == lastDefaults(n.all) && old.From() == "" {
		return ""
	}
	if n.named[d] != "" {
		return n.named[d]
	}
	name := d.Name()
	if name == "" {
		name, n.addsName = n.taken.free("defaults-"+old.Name()), true
		*d.row(d.Head) = strings.Replace(*d.row(d.Head), "defaults", "defaults "+name, 1)
	}
	for _, s := range n.all { // HAProxy warns if some name a section, and others do not.
		if row := s.row(s.Head); s.defaults == d && s.From() == "" && *row != "" {
			*row = appendWords(*row, "from "+name)
		}
	}
	n.named[d] = name
	return name
}
