package sim

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing/synctest"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/internal/test/memnet"
	"rollcall/registry/client"
)

// A machine has a directory, a certificate and an address, and runs one program at a time.
type machine struct {
	site *site
	name string
	ip   string
	dir  string
	tls  client.TLSFiles
	// port is where its requests come from.
	port     *gossiptest.Transport
	sessions tls.ClientSessionCache
	// stop ends the program and waits for that. It is nil while none runs.
	stop func()
}

func (s *site) newMachine(id pki.Identity) *machine {
	s.machines++
	m := &machine{site: s, name: id.Name, ip: fmt.Sprint("127.77.0.", s.machines), dir: filepath.Join(s.dir, id.Name)}
	m.port = s.net.Transport(m.ip + ":1")
	m.sessions = tls.NewLRUClientSessionCache(0)
	keyPEM := must(pki.NewKey())
	key := must(pki.ParseKey(keyPEM))
	cert := must(s.ca.Issue(id, key.Public(), []string{m.ip}, time.Now(), enroll.DefaultLifetime))
	m.tls = client.TLSFiles{
		CACert: m.write("etc/ca.pem", pki.EncodeCerts(s.ca.Cert)),
		Cert:   m.write("etc/cert.pem", pki.EncodeCerts(cert)),
		Key:    m.write("etc/key.pem", keyPEM),
	}
	return m
}

func (m *machine) String() string { return m.name }

// write returns the path of the file.
func (m *machine) write(name string, content []byte) string {
	path := filepath.Join(m.dir, name)
	check(os.MkdirAll(filepath.Dir(path), 0o700))
	check(os.WriteFile(path, content, 0o600))
	return path
}

// transport returns the way from the machine to the nodes.
func (m *machine) transport() *http.Transport {
	conf := must(m.tls.Config())
	conf.CurvePreferences = []tls.CurveID{tls.X25519} // This and the sessions save CPU time.
	conf.ClientSessionCache = m.sessions
	return &http.Transport{
		DialContext: memnet.Dialer(m.port), TLSClientConfig: conf, TLSHandshakeTimeout: memnet.DialTimeout, MaxIdleConnsPerHost: 64,
	}
}

func (m *machine) isRunning() bool { return m.stop != nil }

// run starts the machine's program.
func (m *machine) run(program func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- program(ctx) }()
	m.stop = func() {
		m.stop = nil
		cancel()
		if err := <-done; err != nil {
			m.site.failf("%v has ended with an error: %v", m, err)
		}
	}
}

// kill ends the program, and undoes what it has written while it ended. The caller keeps it from the network meanwhile.
func (m *machine) kill() {
	synctest.Wait()
	before := m.dir + ".killed"
	check(copyDir(before, m.dir))
	m.stop()
	check(os.RemoveAll(m.dir))
	check(os.Rename(before, m.dir))
}

// copyDir keeps the modes, which os.CopyFS does not.
func copyDir(to, from string) error {
	return filepath.Walk(from, func(path string, info os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(to, must(filepath.Rel(from, path)))
		if info.IsDir() {
			return os.Mkdir(target, info.Mode().Perm())
		}
		return os.WriteFile(target, must(os.ReadFile(path)), info.Mode().Perm())
	})
}

// check and must are for steps that fail only on a broken test machine. Any goroutine may call them.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
