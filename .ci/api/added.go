package main

import (
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// added returns the exported names of a snapshot that no release has.
func added(now string, releases ...string) ([]string, error) {
	names, err := exportedNames(now)
	if err != nil {
		return nil, err
	}
	for _, release := range releases {
		released, err := exportedNames(release)
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(names, func(name string, _ bool) bool { return released[name] })
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// exportedNames returns the names that a program can spell. Fields and methods are TYPE.NAME.
func exportedNames(snapshot string) (map[string]bool, error) {
	api, err := parse(snapshot)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for _, name := range api.Scope().Names() {
		obj := api.Scope().Lookup(name)
		if !obj.Exported() || strings.HasPrefix(name, foreign) {
			continue
		}
		names[name] = true
		if _, isType := obj.(*types.TypeName); isType {
			for _, member := range exportedMembers(obj.Type()) {
				names[name+"."+member] = true
			}
		}
	}
	return names, nil
}

func exportedMembers(t types.Type) []string {
	members := map[string]bool{}
	addFieldNames(members, t, map[types.Type]bool{})
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		members[method.Obj().Name()] = true
	}
	return slices.DeleteFunc(slices.Collect(maps.Keys(members)), func(name string) bool { return !token.IsExported(name) })
}
