package haproxycerts

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/paths"
)

// users finds the files that need a certificate's path, also by crt-base or a symbolic link.
func (c configuration) users(dir certs.Dir) certs.Users {
	ours := paths.Resolve(dir.Certs())
	byBase := map[string]string{}
	add := func(written, user string) {
		for _, path := range filesAt(c.withBase(written), ours) {
			if paths.Resolve(filepath.Dir(path)) == ours {
				byBase[filepath.Base(path)] = user
			}
		}
	}
	for _, b := range c.binds {
		for _, path := range slices.Concat(b.paths("crt"), b.paths("default-crt")) {
			add(path, b.File.Path)
		}
		for _, path := range b.paths("crt-list") {
			for _, list := range haproxyconf.ReadFiles([]string{c.withBase(path)}) {
				for l := range list.Lines() {
					add(l.Words[0], list.Path)
				}
			}
		}
	}
	return func(path string) string {
		for _, b := range c.binds {
			if c.needs(b, path) {
				return b.File.Path
			}
		}
		return cmp.Or(byBase[filepath.Base(path)], c.fileWith(path))
	}
}

// withBase returns a certificate's path as HAProxy opens it.
func (c configuration) withBase(path string) string {
	for _, l := range c.global {
		if len(l.Words) == 2 && l.Words[0] == "crt-base" && !filepath.IsAbs(path) {
			return filepath.Join(l.Words[1], path)
		}
	}
	return path
}

// filesAt returns the file at a path, or those of a directory, without symbolic links. Our own directory needs no particular file.
func filesAt(path, ours string) (files []string) {
	path = paths.Resolve(path)
	if path == ours {
		return nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return []string{path}
	}
	for _, entry := range entries {
		files = append(files, paths.Resolve(filepath.Join(path, entry.Name())))
	}
	return files
}

// needs reports whether a bind line has only a path's directory, and cannot do without the file. Without strict-sni, the first file is
// the default certificate. With it, an empty directory causes a warning.
func (c configuration) needs(b bind, path string) bool {
	dir := filepath.Dir(path)
	if b.has("crt-list") || !slices.Equal(b.paths("crt"), []string{dir}) {
		return false
	}
	isStrict := c.isStrict(b)
	if isStrict && !c.hasGlobal("zero-warning") {
		return false
	}
	files, _ := os.ReadDir(dir) // A missing directory has no first file.
	if isStrict {
		return len(files) == 1
	}
	return len(files) > 0 && files[0].Name() == filepath.Base(path)
}
