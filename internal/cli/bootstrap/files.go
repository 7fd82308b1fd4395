package bootstrap

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/text"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

// A file is one to write.
type file struct {
	path    string
	content string
	mode    fs.FileMode
	// replaces is set if the content includes all that matters of the present file. Otherwise a present file stays as it is.
	replaces bool
	// keepsAccess gives it the owner and mode of the present file, which the operator may have restricted.
	keepsAccess bool
	// isUnlinked makes it a symbolic link to remove.
	isUnlinked bool
}

// The modes of files. Those with secretMode belong to the group of the node's user.
const (
	publicMode fs.FileMode = 0o644
	secretMode fs.FileMode = 0o640
)

// An owner is a user and its group.
type owner struct{ uid, gid int }

// nodeUser returns the user that a node runs as, and false if that is the user of this process.
func (m *machine) nodeUser() (owner, bool) {
	u, err := user.Lookup("rollcall")
	if err != nil || m.Root != "" || m.role != pki.Node {
		return owner{}, false
	}
	uid, err1 := strconv.Atoi(u.Uid)
	gid, err2 := strconv.Atoi(u.Gid)
	return owner{uid, gid}, err1 == nil && err2 == nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// checkAbsent returns an error for files that exist and that no earlier run has written.
func (m *machine) checkAbsent(paths ...string) error {
	if paths = slices.DeleteFunc(paths, func(path string) bool { return !exists(path) }); m.hasKey || len(paths) == 0 {
		return nil
	}
	return fmt.Errorf("refusing to overwrite %s; move that away, or continue the set-up by hand (docs/guides/by-hand.md)",
		strings.Join(paths, ", "))
}

// checkFlag returns an error if a file of an earlier run lacks the value of a flag. The file stays, so the flag would have no effect.
func checkFlag(path, flag, value string) error {
	if present, err := smallfile.Read(path); err != nil || strings.Contains(string(present), value) {
		return nil //nolint:nilerr // A missing file is written.
	}
	return fmt.Errorf("%s: refusing to overwrite %s, which does not have %q; edit it and restart the service, or omit the flag", flag, path, value)
}

// checkCA returns an error if this machine trusts another CA than the one with a pin.
func (m *machine) checkCA(pin string) error {
	bundle, err := smallfile.Read(m.tls().CACert)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	certs, _ := pki.ParseCerts(bundle) // A file without certificates does not have the CA either.
	if err != nil || slices.ContainsFunc(certs, func(c *x509.Certificate) bool { return pki.Fingerprint(c.RawSubjectPublicKeyInfo) == pin }) {
		return err
	}
	return fmt.Errorf("%s is the CA of another cluster than the token's; see \"Remove a machine\" in docs/access.md", m.tls().CACert)
}

// A change is what a run has written so far, to take it back.
type change struct {
	*machine
	undo []func() error
}

// rollBack takes the change back, and adds its own failures to the error that has caused that.
func (c *change) rollBack(cause error) error {
	for _, undo := range slices.Backward(c.undo) {
		cause = errors.Join(cause, undo())
	}
	return cause
}

// makeDir creates a directory and those above it, whatever the umask.
func (c *change) makeDir(path string, mode fs.FileMode) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := c.makeDir(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.Mkdir(path, mode); err != nil {
		return err
	}
	c.undo = append(c.undo, func() error { return os.Remove(path) })
	return os.Chmod(path, mode)
}

// makeServiceDir creates a directory that only the service can read.
func (c *change) makeServiceDir(path string) error {
	if exists(path) {
		return nil
	}
	if err := c.makeDir(path, 0o700); err != nil {
		return err
	}
	if u, ok := c.nodeUser(); ok {
		return os.Chown(path, u.uid, u.gid)
	}
	return nil
}

// saveKey writes the private key, unless it is on disk.
func (c *change) saveKey() error {
	if c.hasKey {
		return nil
	}
	c.isNew = c.isNew || !exists(c.stateDir())
	if err := c.makeServiceDir(c.stateDir()); err != nil {
		return err
	}
	if err := c.remember(c.tls().Key); err != nil {
		return err
	}
	return enroll.WriteFile(c.tls().Key, c.key)
}

// remember has a rollback restore a file, or remove it if it does not exist now.
func (c *change) remember(path string) error {
	old, err := smallfile.Read(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		c.undo = append(c.undo, func() error { return os.RemoveAll(path) })
		return nil
	case err == nil:
		c.undo = append(c.undo, func() error { return os.WriteFile(path, old, 0o600) })
	}
	return err
}

// write writes a file, unless it exists and is not to be replaced.
func (c *change) write(f file) error {
	if f.isUnlinked {
		return c.unlink(f.path)
	}
	if f.mode.IsDir() {
		return c.makeDir(f.path, f.mode.Perm())
	}
	if exists(f.path) && !f.replaces {
		return nil
	}
	if target, err := filepath.EvalSymlinks(f.path); err == nil { // The link may be the operator's.
		f.path = target
	}
	if err := errors.Join(c.makeDir(filepath.Dir(f.path), 0o755), c.remember(f.path)); err != nil {
		return err
	}
	return atomicfile.Write(f.path, func(w io.Writer) error {
		if err := c.setAccess(w.(*os.File), f); err != nil {
			return err
		}
		_, err := io.WriteString(w, f.content)
		return err
	})
}

func (c *change) unlink(path string) error {
	target, err := os.Readlink(path)
	if err != nil {
		return err
	}
	c.undo = append(c.undo, func() error { return os.Symlink(target, path) })
	return os.Remove(path)
}

func (c *change) setAccess(f *os.File, wanted file) error {
	if wanted.keepsAccess {
		return copyAccess(f, wanted.path)
	}
	mode := wanted.mode
	if mode != secretMode {
		return f.Chmod(mode)
	}
	if u, ok := c.nodeUser(); ok {
		return errors.Join(f.Chown(0, u.gid), f.Chmod(mode))
	}
	return nil // Only its owner can read it.
}

// copyAccess gives a file the owner and the mode of the one at a path.
func copyAccess(f *os.File, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	stat := info.Sys().(*syscall.Stat_t)
	return errors.Join(f.Chown(int(stat.Uid), int(stat.Gid)), f.Chmod(info.Mode().Perm()))
}

// install writes the files of a role, the client settings, and last the certificate, which is empty if the present one stays.
func (c *change) install(files []file, cert string, endpoints []string) error {
	if certs, err := pki.ParseCerts([]byte(cert)); err == nil {
		files = append(files, file{path: c.tls().CACert, content: string(pki.EncodeCerts(certs[len(certs)-1])), mode: publicMode})
	}
	for _, f := range append(files, c.clientSettings(endpoints)) {
		if err := c.write(f); err != nil {
			return err
		}
	}
	if c.role == pki.Node {
		if err := c.makeServiceDir(c.dataDir()); err != nil {
			return err
		}
	}
	if cert == "" {
		return nil
	}
	if err := enroll.SaveEndpoints(c.tls().Cert, endpoints); err != nil {
		return err
	}
	return enroll.WriteFile(c.tls().Cert, []byte(cert))
}

func (m *machine) clientSettings(endpoints []string) file {
	tls := m.tls()
	return file{path: m.etc("client.yaml"), mode: publicMode, content: "# Defaults of the registry commands on this machine. See docs/configuration.md.\n" +
		list("endpoints", endpoints) + setting("cacert", tls.CACert) + setting("cert", tls.Cert) + setting("key", tls.Key)}
}

// credentialFlags returns what a command needs to act in this role, and nothing if the client settings do that.
func (m *machine) credentialFlags() string {
	tls := m.tls()
	if present, _ := smallfile.Read(m.etc("client.yaml")); strings.Contains(string(present), tls.Key) {
		return ""
	}
	return " --cert " + text.ShellWord(tls.Cert) + " --key " + text.ShellWord(tls.Key)
}

// setting returns a line of YAML.
func setting(key, value string) string { return key + ": " + strconv.Quote(value) + "\n" }

// list returns a line of YAML with a list, and nothing for an empty one.
func list(key string, values []string) string {
	if len(values) == 0 {
		return ""
	}
	quoted := make([]string, len(values))
	for i, value := range values {
		quoted[i] = strconv.Quote(value)
	}
	return key + ": [" + strings.Join(quoted, ", ") + "]\n"
}
