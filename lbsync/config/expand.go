package config

import (
	"maps"
	"slices"
	"strings"
)

// AnyDirectory is the end of a [Service].Prefix that stands for many services: each directory there is one, with its own name.
const AnyDirectory = "/*"

// Expand replaces each service whose prefix ends in [AnyDirectory] by one for each directory, with the same options. directories returns
// their names. A service that the file names itself stays as it is. Expand returns the prefixes, without their ends.
func (c *Config) Expand(directories func(prefix string) []string) (prefixes []string) {
	patterns := maps.Clone(c.Services)
	maps.DeleteFunc(patterns, func(_ string, s Service) bool { return !strings.HasSuffix(s.Prefix, AnyDirectory) })
	maps.DeleteFunc(c.Services, func(_ string, s Service) bool { return strings.HasSuffix(s.Prefix, AnyDirectory) })
	c.keepWildcards(patterns)
	found := map[string][]string{} // by pattern
	for _, name := range slices.Sorted(maps.Keys(patterns)) {
		prefix := strings.TrimSuffix(patterns[name].Prefix, AnyDirectory)
		prefixes = append(prefixes, prefix)
		for _, directory := range directories(prefix) {
			if _, taken := c.Services[directory]; !taken {
				s := patterns[name]
				s.Pattern, s.Prefix, s.Remote = name, prefix+"/"+directory, s.Remote.at(directory)
				c.Services[directory] = s
				found[name] = append(found[name], directory)
			}
		}
	}
	for _, t := range c.Targets {
		var names []string
		for _, name := range *t.ServiceNames() {
			if _, isPattern := patterns[name]; !isPattern {
				names = append(names, name)
			}
			names = append(names, found[name]...)
		}
		*t.ServiceNames() = names
	}
	return prefixes
}

// keepWildcards records the first wildcard of each target, and of the whole file.
func (c *Config) keepWildcards(patterns map[string]Service) {
	listed := map[string][]string{"": slices.Sorted(maps.Keys(patterns))}
	for _, t := range c.Targets {
		file, _ := t.Paths()
		listed[file] = *t.ServiceNames()
	}
	c.Wildcards = map[string]Service{}
	for file, names := range listed {
		for _, name := range slices.Backward(names) {
			if s, isPattern := patterns[name]; isPattern {
				s.Pattern = name
				c.Wildcards[file] = s
			}
		}
	}
}

// at returns the second site of the service with a directory's name.
func (r *Remote) at(directory string) *Remote {
	if r == nil || r.Prefix == "" {
		return r
	}
	one := *r
	one.Prefix = strings.TrimSuffix(r.Prefix, AnyDirectory) + "/" + directory
	return &one
}
