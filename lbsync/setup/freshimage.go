package setup

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxycerts"
)

// A machine may bring the frontend file of another load balancer. It stays as it is, and the plan supplies what it names.

// isJoinedFrontend reports whether a file comes from a join, whatever became of its first line.
func isJoinedFrontend(f *ownFile) bool {
	return strings.HasPrefix(f.text, frontendHeader) ||
		slices.ContainsFunc(sectionsOf([]*ownFile{f}), func(one *section) bool { return one.IsFrontend() && one.Name() == "rollcall.http" })
}

// A namedService is one that a rule of the frontend file names. HAProxy does not start without its backend.
type namedService struct {
	Name  string
	IsTCP bool
}

// servicesOfFrontend returns the default service of the frontend file, or else that of the options, and the others that the file names.
func (s *freshSite) servicesOfFrontend() (fallback string, others []namedService) {
	all := sectionsOf(append(slices.Clone(s.own), s.frontend))
	isOperators := func(name string) bool {
		return slices.ContainsFunc(all, func(one *section) bool { return one.IsBackend() && one.Name() == name })
	}
	for _, one := range all {
		for _, line := range one.Lines {
			name := targetOf(line)
			if !pool.IsServiceName(name) || isOperators(name) {
				continue
			}
			if one.Name() == "rollcall.http" && line.Words[0] == "default_backend" {
				fallback = name
			}
			if !slices.ContainsFunc(others, func(other namedService) bool { return other.Name == name }) {
				others = append(others, namedService{name, one.value("mode") != config.ModeHTTP})
			}
		}
	}
	fallback = cmp.Or(fallback, s.Service)
	return fallback, slices.DeleteFunc(others, func(other namedService) bool { return other.Name == fallback })
}

// httpsDir is where lbsync keeps the files for HTTPS; empty without TLS.
func (s *freshSite) httpsDir() certs.Dir {
	if s.TLS.CACert == "" {
		return ""
	}
	return certs.DirBeside(s.TLS.CACert)
}

// missingHTTPSFiles returns the directory of certificates and the tables, all empty, as far as the frontend names them and they do not
// exist. lbsync fills them without a reload.
func (s *freshSite) missingHTTPSFiles() (files []File) {
	dir := s.httpsDir()
	if dir == "" {
		return nil
	}
	all := []File{{Path: dir.Certs(), Mode: fs.ModeDir | 0o700}}
	for _, path := range haproxycerts.TablePaths(dir) {
		all = append(all, File{Path: path, Mode: 0o644})
	}
	return slices.DeleteFunc(all, func(f File) bool {
		_, err := os.Stat(f.Path)
		return err == nil || !strings.Contains(s.frontend.text, f.Path)
	})
}

// withEmptyHTTPS returns a text in which the missing files for HTTPS are temporary ones in dir.
func (s *freshSite) withEmptyHTTPS(text, dir string) (string, error) {
	files := s.missingHTTPSFiles()
	for i, f := range files {
		files[i].Path = filepath.Join(dir, filepath.Base(f.Path))
		text = strings.ReplaceAll(text, f.Path, files[i].Path)
	}
	return text, writeFiles(files)
}
