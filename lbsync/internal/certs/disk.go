package certs

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/stall"
	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/sitekeys"
)

// draftsAge is the age at which the drafts of another process count as left by a crash.
const draftsAge = 10 * time.Minute

// A file is a [File] with what the store knows about it.
type file struct {
	File
	id       string
	validity https.Validity
	// upload is its key in the registry if an operator has uploaded it.
	upload string
	// shares is the name whose file has the certificate. It is empty if the name has its own.
	shares https.Name
	// stamp is zero while the name's own file lacks this content.
	stamp stamp
}

// A stamp shows that somebody has changed a file.
type stamp struct{ size, modified int64 }

func stampOf(path string) stamp {
	info, err := os.Stat(path)
	if err != nil {
		return stamp{}
	}
	return stamp{info.Size(), info.ModTime().UnixNano()}
}

func (f *file) leaf() *x509.Certificate { return f.Chain[0] }

// hasExpired ignores the start of the validity: after a boot, the clock may be in the past.
func (f *file) hasExpired(now time.Time) bool { return f.validity.HasEnded(now) }

// sourceIn returns what the registry has now in the place that the file came from.
func (f *file) sourceIn(state *https.State) https.Stored {
	if f.upload != "" {
		return state.Uploaded[https.Name(filepath.Base(f.upload))]
	}
	return state.Issued[f.Name]
}

// files are by name.
type files map[https.Name]*file

// covering returns the file that visitors of a name get; nil for none.
func (all files) covering(name https.Name) *file {
	if f := all[name]; f != nil {
		return f
	}
	return all[name.Wildcard()]
}

// parse checks that a text has a chain for a name, and the matching key.
func (d Dir) parse(name https.Name, text []byte) (*file, error) {
	if _, err := tls.X509KeyPair(text, text); err != nil {
		return nil, err
	}
	chain, err := pki.ParseCerts(text)
	if err != nil {
		return nil, err
	}
	if !https.Covers(chain[0], name) {
		return nil, fmt.Errorf("the certificate is not for %s", name)
	}
	f := &file{Name: name, Path: d.File(name), PEM: text, Chain: chain, id: https.IDOf(chain)}
	f.validity = https.ValidityOf(chain, nil)
	return f, nil
}

// names returns those that have a file.
func (d Dir) names() (names []https.Name) {
	entries, _ := os.ReadDir(d.Certs()) // A write reports what is wrong with the directory.
	for _, e := range entries {
		base := strings.TrimSuffix(e.Name(), ".pem")
		if parent, isWildcard := strings.CutPrefix(base, "_."); isWildcard {
			base = "*." + parent
		}
		name, err := https.ParseName(base)
		if err == nil && filepath.Base(d.File(name)) == e.Name() {
			names = append(names, name)
		}
	}
	return names
}

func (d Dir) read(name https.Name) (*file, error) {
	before := stampOf(d.File(name))
	text, err := smallfile.Read(d.File(name))
	if err != nil {
		return nil, err
	}
	f, err := d.parse(name, text)
	if err != nil {
		return nil, err
	}
	f.stamp = before
	return f, nil
}

// isDamaged judges an operator's file leniently, because the load balancer knows more types of keys, and keys in separate files.
func isDamaged(path string, isOwn bool) bool {
	text, err := smallfile.Read(path)
	if err != nil {
		return false
	}
	block, _ := pem.Decode(text)
	_, err = tls.X509KeyPair(text, text)
	return block == nil || isOwn && err != nil
}

// token returns what "rollcall-https join" has saved; empty for nothing.
func (d Dir) token() sitekeys.Token {
	text, _ := smallfile.Read(filepath.Join(string(d), "token")) // Most machines have none.
	return sitekeys.Token(strings.TrimSpace(string(text)))
}

// write runs one operation. It gives up on a stalled disk, because a reload of lbsync waits for it.
func (d Dir) write(op string, do func() error) error {
	err := stall.Do(d.Certs(), op, do)
	errno, isErrno := errors.AsType[syscall.Errno](err)
	switch {
	case errno == syscall.EROFS:
		return fmt.Errorf("lbsync cannot write %s: %w; check the disk, and that its unit has ConfigurationDirectory=rollcall/https", d, errno)
	case isErrno: // Without the file's name, all failures with one cause are logged once.
		return fmt.Errorf("lbsync cannot write %s: %w", d, errno)
	}
	return err
}

func (d Dir) create() error {
	return d.write("create", func() error { return os.MkdirAll(d.Certs(), 0o700) })
}

// draft writes a file outside [Dir.Certs], where the load balancer would load it unchecked.
func (d Dir) draft(f *file) (File, error) {
	draft := f.File
	draft.Path = d.draftPath(f)
	return draft, d.write("draft", func() error {
		if err := os.MkdirAll(d.drafts(), 0o700); err != nil {
			return err
		}
		return atomicfile.Create(draft.Path, func(to *os.File) error {
			_, err := to.Write(draft.PEM)
			return err
		})
	})
}

// drafts differs between processes, because a second lbsync may use the directory too.
func (d Dir) drafts() string { return filepath.Join(string(d), fmt.Sprint("drafts-", os.Getpid())) }

func (d Dir) draftPath(f *file) string { return filepath.Join(d.drafts(), filepath.Base(f.Path)) }

// put moves a file's draft into place. Call endDrafts afterwards.
func (d Dir) put(f *file) error {
	err := d.write("rename", func() error { return os.Rename(d.draftPath(f), f.Path) })
	if err == nil {
		f.stamp = stampOf(f.Path)
	}
	return err
}

// endDrafts makes the new files durable, and deletes the remaining drafts, also those that a crash has left.
func (d Dir) endDrafts() error {
	return d.write("sync", func() error {
		left, _ := filepath.Glob(filepath.Join(string(d), "drafts-*")) // The pattern is valid.
		err := errors.Join(atomicfile.SyncDir(d.Certs()), os.RemoveAll(d.drafts()))
		for _, dir := range left {
			if time.Since(time.Unix(0, stampOf(dir).modified)) > draftsAge {
				err = errors.Join(err, os.RemoveAll(dir))
			}
		}
		return err
	})
}

func (d Dir) remove(f *file) error {
	return d.write("remove", func() error {
		if _, err := os.Lstat(f.Path); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return errors.Join(os.Remove(f.Path), atomicfile.SyncDir(d.Certs()))
	})
}
