package configfile

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"

	"rollcall/internal/base/stall"
)

// An Identity keeps the name and id under which the balancer of a file is a member of a registry.
type Identity struct {
	file   diskFile
	beside diskFile // where it is without a state directory, which may be new in lbsync.yaml
}

// Identity returns that for a site. The empty one is the own registry.
func (f *File) Identity(site string) Identity {
	suffix := ""
	if site != "" {
		suffix = fmt.Sprintf(".%08x", crc32.ChecksumIEEE([]byte(site)))
	}
	return Identity{file: diskFile{path: f.state.member + suffix}, beside: diskFile{path: openState("", f.disk).member + suffix}}
}

// Label returns what was saved; empty for nothing.
func (i Identity) Label() string {
	text, _ := i.file.read() // An unreadable one is replaced.
	if text == nil {
		text, _ = i.beside.read()
	}
	return strings.TrimSpace(string(text))
}

// SaveLabel replaces it.
func (i Identity) SaveLabel(label string) error {
	err := stall.Save(i.file.path, func() error {
		if err := os.MkdirAll(filepath.Dir(i.file.path), 0o755); err != nil {
			return err
		}
		return i.file.write([]byte(label + "\n"))
	})
	if errors.Is(err, stall.ErrStalled) { // It is saved later, so the member must not take another one.
		return nil
	}
	return err
}
