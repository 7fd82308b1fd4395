// Package bootstrap sets a machine up as the first node of a cluster, or as a node, host or load balancer that joins one. It writes the
// files that an operator would write by hand, and starts the service.
//
// Everything is checked before anything is changed. The private key is written first and the certificate last: a key alone marks a run
// that was interrupted, and the next run completes it.
package bootstrap

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// Options are what [Init] and [Join] have in common.
type Options struct {
	// Root is a directory that all paths are below. With it, systemd is not used. Default: /.
	Root string
	// Name is that of the machine. Default: the one that it has joined with, or its host name.
	Name string
	// NoStart only writes the files.
	NoStart bool
	// Node is for a node only.
	Node NodeOptions
	// Out gets the progress.
	Out io.Writer
}

// A machine is this one, in one role.
type machine struct {
	Options
	role pki.Role
	// key is the private key in PEM. It is on disk if hasKey is set.
	key    []byte
	hasKey bool
	// joined is what the certificate on disk says; nil without one.
	joined *pki.Identity
	// isNew is set if this run has created the state directory.
	isNew bool
	// hasMoved is set if this run has changed the address of a node.
	hasMoved bool
	// exited has a flag for each service that this run has started in the background, by its unit's name.
	exited map[string]*atomic.Bool
}

// lock waits until no other init or join runs on this machine. Closing the result ends the lock. It is on a directory, and so leaves no file.
func (o *Options) lock(ctx context.Context) (_ io.Closer, err error) {
	if o.Root == "" && os.Geteuid() != 0 {
		return nil, errors.New("this writes to /etc/rollcall and needs root: use sudo, or choose another directory with --root")
	}
	if o.Root != "" {
		if o.Root, err = filepath.Abs(o.Root); err == nil {
			err = os.MkdirAll(o.Root, 0o755)
		}
		if err != nil {
			return nil, err
		}
	}
	dir, err := os.Open(cmp.Or(o.Root, "/etc"))
	if err != nil {
		return nil, err
	}
	err = await(ctx, lockTimeout, func() error {
		if errors.Is(syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
			return fmt.Errorf("another init or join is still running: it has locked %s", dir.Name())
		}
		return nil // Some file systems have no locks.
	})
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// lockTimeout is longer than several joins take, with their retries.
const lockTimeout = 15 * time.Minute

// open reads what earlier runs have left. It changes nothing.
func open(o Options, role pki.Role) (_ *machine, err error) {
	m := &machine{Options: o, role: role, exited: map[string]*atomic.Bool{}}
	if private := m.path("var/lib/private/rollcall", string(role)); exists(private) && !exists(m.stateDir()) {
		return nil, fmt.Errorf("%s was removed, but it was only systemd's link to %s; remove that too", m.stateDir(), private)
	}
	if m.key, err = smallfile.Read(m.tls().Key); errors.Is(err, fs.ErrNotExist) {
		m.key, err = pki.NewKey()
	} else {
		m.hasKey = true
	}
	if err != nil {
		return nil, err
	}
	if _, err := pki.ParseKey(m.key); err != nil {
		return nil, fmt.Errorf("%s: %w; remove the file to join with a new key", m.tls().Key, err)
	}
	cert, _ := smallfile.Read(m.tls().Cert) // Without one, the machine has not joined.
	if pair, err := tls.X509KeyPair(cert, m.key); err == nil {
		if id, ok := pki.IdentityOf(pair.Leaf); ok {
			m.joined = &id
		}
	}
	return m, m.chooseName()
}

func (m *machine) chooseName() (err error) {
	switch {
	case m.joined != nil && m.Name != "" && m.Name != m.joined.Name:
		return fmt.Errorf("--name %s: this machine has already joined as %s %s", m.Name, m.role, m.joined.Name)
	case m.joined != nil:
		m.Name = m.joined.Name
	case m.Name == "":
		if m.Name, err = os.Hostname(); err != nil {
			return err
		}
	}
	return enroll.CheckName("--name", m.Name)
}

// path returns a path below the root.
func (m *machine) path(parts ...string) string {
	return filepath.Join(append([]string{"/", m.Root}, parts...)...)
}

func (m *machine) etc(name string) string { return m.path("etc/rollcall", name) }

// stateDir holds the key and the certificate. The service may write there.
func (m *machine) stateDir() string { return m.path("var/lib/rollcall", string(m.role)) }

func (m *machine) tls() client.TLSFiles {
	return client.TLSFiles{CACert: m.etc("ca.pem"), Cert: filepath.Join(m.stateDir(), "cert.pem"), Key: filepath.Join(m.stateDir(), "key.pem")}
}

// endpoints returns the URLs of the nodes that the machine knows.
func (m *machine) endpoints() []string { return enroll.Endpoints(m.tls().Cert, nil) }

func (m *machine) client(endpoints []string) (*client.Client, error) {
	conf, err := m.tls().Config()
	if err != nil {
		return nil, err
	}
	return client.New(endpoints, client.Options{TLS: conf})
}

func (m *machine) say(format string, args ...any) { fmt.Fprintf(m.Out, format+"\n", args...) }

// await calls check until it returns nil or [errExited], and returns its last error after a timeout.
func await(ctx context.Context, timeout time.Duration, check func() error) error {
	const interval = 200 * time.Millisecond
	for deadline := time.Now().Add(timeout); ; {
		err := check()
		if err == nil || errors.Is(err, errExited) || time.Now().After(deadline) {
			return err
		}
		if !sleep.For(ctx, interval) {
			return ctx.Err()
		}
	}
}
