package nginxcerts

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
)

// handshakeTime is how long after a reload an old worker may still begin a handshake. nginx's client_header_timeout is usually a minute.
const handshakeTime = 5 * time.Minute

// writeCopies writes the missing copies for nginx's workers.
func (d ownDir) writeCopies(files []certs.File) (copyNames, error) {
	for _, dir := range []string{filepath.Dir(string(d)), string(d), d.file(copiesDir)} {
		if err := makeSearchable(dir); err != nil {
			return nil, err
		}
	}
	password, err := d.password()
	if err != nil {
		return nil, err
	}
	names := copyNames{}
	byPath := map[string]string{}
	for _, f := range files {
		if byPath[f.Path] == "" {
			byPath[f.Path] = copyName(f.PEM, password)
			if err := writeCopy(filepath.Join(d.file(copiesDir), byPath[f.Path]), f, password); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name, err)
			}
		}
		names[f.Name] = byPath[f.Path]
	}
	return names, nil
}

// writePlaceholders gives some names one copy. It lists none of them, and is written once, so that lbsync's restart needs no reload.
func (d ownDir) writePlaceholders(names []https.Name) (copyNames, error) {
	all := copyNames{}
	if len(names) == 0 {
		return all, nil
	}
	password, err := d.password()
	if err != nil {
		return nil, err
	}
	f, err := certs.NewPlaceholder("placeholder.invalid")
	if err != nil {
		return nil, err
	}
	shared := copyName([]byte(f.Name), password)
	for _, name := range names {
		all[name] = shared
	}
	return all, writeCopy(filepath.Join(d.file(copiesDir), shared), f, password)
}

func copyName(content []byte, password string) string {
	digest := hmac.New(sha256.New, []byte(password))
	digest.Write(content)
	return fmt.Sprintf("%.16x.pem", digest.Sum(nil))
}

// makeSearchable creates a directory, and lets everybody pass through it, whatever the umask.
func makeSearchable(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil || info.Mode()&0o011 == 0o011 {
		return err
	}
	return os.Chmod(dir, info.Mode()|0o011)
}

// closedParent returns a directory above d that only root can pass through, or "".
func (d ownDir) closedParent() string {
	for dir := string(d); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		var stat syscall.Stat_t
		err := syscall.Stat(dir, &stat)
		if err == nil && stat.Uid == 0 && stat.Gid == 0 && stat.Mode&0o001 == 0 {
			return dir
		}
	}
	return ""
}

func (d ownDir) password() (string, error) {
	present, err := os.ReadFile(d.file(passwordFile))
	if len(present) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return string(present), err
	}
	password := rand.Text() + rand.Text()
	return password, atomicfile.WriteBytes(d.file(passwordFile), []byte(password))
}

func writeCopy(path string, f certs.File, password string) error {
	const mode = 0o644
	info, err := os.Stat(path)
	if err == nil && info.Mode() == mode {
		return nil
	}
	text, err := encryptPEM(f.PEM, password)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteBytes(path, text); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}

// removeUnusedCopies must be called only while nginx needs no reload. It ignores errors, because the next Sync tries again.
func (o *Outlet) removeUnusedCopies(dir ownDir, used copyNames) {
	files, _ := os.ReadDir(dir.file(copiesDir))
	unused := map[string]time.Time{}
	for _, f := range files {
		since, isKnown := o.unusedSince[f.Name()]
		if !isKnown {
			since = time.Now()
		}
		unused[f.Name()] = since
	}
	for _, name := range used {
		delete(unused, name)
	}
	for name, since := range unused {
		if time.Since(since) > handshakeTime {
			_ = os.Remove(filepath.Join(dir.file(copiesDir), name))
		}
	}
	o.unusedSince = unused
}
