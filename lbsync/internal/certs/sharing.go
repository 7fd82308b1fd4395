package certs

import (
	"maps"
	"slices"

	"rollcall/internal/model/https"
)

// shareInstalled gives sites the certificates that other names already have, and returns the remaining sites.
func (r *round) shareInstalled(sites https.Sites) (remaining https.Sites) {
	byID := map[string]*file{}
	for _, f := range r.files {
		byID[f.id] = f
	}
	for _, site := range sites {
		installed := byID[site.Certificate.ID()]
		if installed == nil {
			remaining = append(remaining, site)
			continue
		}
		delete(r.failures, site.Name)
		current := r.files[site.Name]
		if current == nil || current.id != installed.id {
			r.files[site.Name] = r.dir.ownFile(site.Name, installed, uploadOf(site))
		}
	}
	return remaining
}

// assignPaths keeps each certificate in the file of the first name that gets it, because HAProxy loads every file with all of its names.
// Another name has its own file only if the operator's configuration needs that.
func (r *round) assignPaths() {
	firstByID := map[string]*file{}
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		f := r.files[name]
		first := firstByID[f.id]
		if first != nil && r.namedIn(name) == "" {
			if f.shares == "" && stampOf(f.Path) != (stamp{}) {
				r.log.Info("removing a duplicate certificate file", "file", f.Path, "kept", first.Path)
			}
			r.retire(f)
			r.files[name] = sharedFile(name, first, f.upload)
			continue
		}
		if f.shares != "" {
			r.files[name] = r.dir.ownFile(name, f, f.upload)
		}
		delete(r.leaving, name)
		if first == nil {
			firstByID[f.id] = r.files[name]
		}
	}
}

// recallShares finds the certificates of the names that had no file of their own in an earlier run.
func (s *store) recallShares() {
	for name, n := range s.memory.Notes {
		first := s.files[n.Shares]
		if s.files[name] == nil && first != nil && https.Covers(first.leaf(), name) {
			s.files[name] = sharedFile(name, first, n.Upload)
		}
	}
}

// ownFile returns a name's own file with the content of another one. It is not written yet.
func (d Dir) ownFile(name https.Name, other *file, upload string) *file {
	own := &file{File: other.File, id: other.id, validity: other.validity, upload: upload}
	own.Name = name
	own.Path = d.File(name)
	return own
}

// sharedFile returns the file of a name that uses the first name's.
func sharedFile(name https.Name, first *file, upload string) *file {
	shared := &file{File: first.File, id: first.id, validity: first.validity, upload: upload, shares: first.Name}
	shared.Name = name
	return shared
}
