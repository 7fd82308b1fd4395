package snapshot

import (
	"context"
	"strings"

	"rollcall/internal/model/dirs"
)

// shortenNames gives each service in /services its short name, unless [Snapshot.FindServices] or [Source.Locate] would take that for
// something else: a directory at the top, or another service's name in lbsync.yaml.
func (s *Snapshot) shortenNames(files []File) {
	byPrefix := make(map[string]*Service, len(s.Services))
	var inUse []string
	for _, one := range s.Services {
		byPrefix[one.Prefix] = one
		inUse = append(inUse, one.Prefix)
		for b := range one.Reporting {
			if b.Service != dirs.ServiceName(one.Prefix) {
				inUse = append(inUse, "/"+b.Service)
			}
		}
	}
	addIfNamesake := func(key string) { // as /web/vm4 is of /services/web/vm4
		service, host, _ := strings.Cut(strings.TrimPrefix(key, "/"), "/")
		if host == "" || strings.Contains(host, "/") {
			return
		}
		if one := byPrefix[joinedDir(service)]; one != nil && one.Host(host) != nil {
			inUse = append(inUse, key)
		}
	}
	for _, f := range files {
		addIfNamesake(f.Key)
	}
	for key := range s.Marks {
		addIfNamesake(key)
	}
	for i, name := range dirs.ServiceNames(inUse) {
		if one := byPrefix[inUse[i]]; one != nil {
			one.HasShortName = name != one.Prefix
		}
	}
}

// HostLabel returns the shortest name that commands take for the host or the machine with a key. It is for a caller without a snapshot.
func (s Source) HostLabel(ctx context.Context, key string) string {
	name := Name(dirs.HostName(key))
	if meant, _ := s.Locate(ctx, name).Key(); meant != key {
		return key
	}
	return string(name)
}
