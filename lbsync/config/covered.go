package config

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"rollcall/internal/base/yamlfile"
)

// Warn logs what is valid in the file, and probably not meant.
func (c *Config) Warn(log *slog.Logger) {
	yamlfile.Warn(log, c.Unset)
	for _, name := range slices.Sorted(maps.Keys(c.Services)) {
		if reason := c.Services[name].LeftOut; reason != "" {
			log.Warn("service has no backend; to give it one, add its name to services in the section haproxy or nginx",
				"service", name, "reason", reason)
		}
	}
}

// placeUnlisted keeps each service that no target lists in the targets of the wildcard that covers its directory, or records why not.
func (v *Validator) placeUnlisted(c *Config, mayServeFeeds bool) {
	listed := map[string]bool{}
	served := map[string]bool{} // by prefix
	for _, t := range c.Targets {
		for _, name := range *t.ServiceNames() {
			listed[name] = true
			served[path.Clean(c.Services[name].Prefix)] = true
		}
	}
	names := slices.Sorted(maps.Keys(c.Services))
	wildcards := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !strings.HasSuffix(c.Services[name].Prefix, AnyDirectory)
	})
	for _, name := range names {
		s := c.Services[name]
		if served[path.Clean(s.Prefix)] || slices.Contains(wildcards, name) { // A placeholder's hosts have a backend with another name.
			continue
		}
		covers := func(wildcard string) bool {
			return path.Join(path.Dir(c.Services[wildcard].Prefix), name) == path.Clean(s.Prefix)
		}
		i := slices.IndexFunc(wildcards, covers) // The first one gets the directories.
		switch {
		case i >= 0 && listed[wildcards[i]]:
			s.LeftOut = v.cover(c, name, wildcards[i], mayServeFeeds)
		case c.Listen == "":
			s.LeftOut = "no load balancer lists it, or a wildcard that covers it"
		}
		if s.LeftOut != "" {
			c.Services[name] = s
		}
	}
}

// cover adds a service to those targets of a wildcard that accept it. If none gets it, cover returns why.
func (v *Validator) cover(c *Config, name, wildcard string, mayServeFeeds bool) (reason string) {
	own := c.Services[name]
	switch {
	case reflect.DeepEqual(own, Service{Prefix: own.Prefix, Generated: own.Generated}):
		return "a service with only a prefix keeps its directory out of the wildcard"
	case own.Mode != "" && (own.Mode == ModeTCP) != (c.Services[wildcard].Mode == ModeTCP):
		return "its mode differs from the wildcard's"
	case own.Verbatim || own.Upstream != "" || own.RegistryNodes:
		return "it has verbatim, upstream or registry_nodes"
	case mayServeFeeds:
		return "listen is set, so it may be meant only for the feeds"
	}
	merged := v.inherit(name, c.Services[wildcard])
	c.Services[name] = merged
	for _, t := range c.Targets {
		if !slices.Contains(*t.ServiceNames(), wildcard) {
			continue
		}
		if err := v.tryAdding(t, name); err != nil {
			reason = err.Error()
			continue
		}
		merged.Covered = true
	}
	if !merged.Covered {
		return reason
	}
	merged.LeftOut = reason
	c.Services[name] = merged
	return ""
}

// tryAdding adds a service to a target, unless that would make the file invalid.
func (v *Validator) tryAdding(t Target, name string) error {
	previous := *t.ServiceNames()
	*t.ServiceNames() = append(slices.Clone(previous), name)
	trial := &Validator{services: v.services, taken: map[string]bool{}, hasLimits: v.hasLimits}
	trial.balancing("$", v.services[name].Balancing)
	t.Validate(trial, "$")
	fault, isRefused := errors.AsType[*Error](errors.Join(trial.faults...))
	if !isRefused {
		return nil
	}
	*t.ServiceNames() = previous
	file, _ := t.Paths()
	return fmt.Errorf("%s cannot take it: %s", file, fault.Message)
}

// inherit returns a service with the wildcard's value for each key that it lacks.
func (v *Validator) inherit(name string, wildcard Service) Service {
	own := v.services[name]
	wildcard.Remote = wildcard.Remote.at(name)
	merged := own
	fields := reflect.ValueOf(&merged).Elem()
	for _, f := range reflect.VisibleFields(fields.Type()) {
		field := fields.FieldByIndex(f.Index)
		if !f.Anonymous && field.IsZero() && !v.Given("$.services."+name+"."+f.Tag.Get("yaml")) {
			field.Set(reflect.ValueOf(wildcard).FieldByIndex(f.Index))
		}
	}
	if own.OnEmpty != "" {
		merged.Fallback = own.Fallback
	}
	merged.Extra = map[string]string{}
	maps.Copy(merged.Extra, wildcard.Extra)
	maps.Copy(merged.Extra, own.Extra)
	// The wildcard's lines may deny requests. HAProxy lets a later line win, whereas nginx refuses a repeated directive.
	const haproxy = "haproxy"
	inherited := wildcard.ExtraLines(haproxy)
	added := slices.DeleteFunc(own.ExtraLines(haproxy), func(line string) bool { return slices.Contains(inherited, line) })
	merged.Extra[haproxy] = strings.Join(append(inherited, added...), "\n")
	return merged
}
