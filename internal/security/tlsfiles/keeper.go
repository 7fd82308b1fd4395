// Package tlsfiles serves TLS on a port with a certificate and authorities from files. It uses new files without a restart.
package tlsfiles

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"rollcall/internal/base/reread"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/text"
)

const (
	// readInterval is how often a Keeper reads the files. Gossip reads the file with its keys as often.
	readInterval = 2 * time.Second
	// expirySoon is how long before the end of a certificate a Keeper warns. It is longer than a holiday, and shorter than the month
	// before the end in which programs such as certbot renew a certificate.
	expirySoon = 14 * 24 * time.Hour
)

// Config configures TLS on a port for clients: a node's, or lbsync's. The zero value is plain HTTP.
type Config struct {
	// Cert is the path of a PEM file with the certificate and its chain. Default: plain HTTP.
	Cert string
	// Key is the path of a PEM file with the key of cert.
	Key string
	// ClientCA is the path of a PEM file with authorities: clients need a certificate of one of them. Default: none is asked for.
	ClientCA string
	// YAMLKey is the key of lbsync.yaml that holds the files, for errors. Default: the flags of "registry serve" hold them.
	YAMLKey string
	// Reload has the files read again, once for each value. They are also read every two seconds.
	Reload <-chan os.Signal
	// IsRenewed reports whether a certificate is renewed automatically, long before it expires. Default: none is.
	IsRenewed func(*x509.Certificate) bool
}

// setting is how the user calls one of the files: --tls-client-ca, or listen_tls.client_ca.
func (c *Config) setting(name string) string {
	if c.YAMLKey != "" {
		return c.YAMLKey + "." + strings.ReplaceAll(name, "-", "_")
	}
	return "--tls-" + name
}

func (c *Config) isRenewed(cert *x509.Certificate) bool {
	return c.IsRenewed != nil && c.IsRenewed(cert)
}

// IsOn reports whether the port speaks TLS.
func (c *Config) IsOn() bool { return c.Cert != "" }

// Validate refuses files that need others.
func (c *Config) Validate() error {
	switch {
	case (c.Cert == "") != (c.Key == ""):
		return errors.New("--tls-cert and --tls-key must be set together")
	case c.ClientCA != "" && !c.IsOn():
		return errors.New("--tls-client-ca: needs --tls-cert and --tls-key")
	}
	return nil
}

// Scheme begins the URLs of the port.
func (c *Config) Scheme() string {
	if c.IsOn() {
		return "https://"
	}
	return "http://"
}

// A Keeper serves TLS on a port with the current files. A nil one serves plain HTTP.
type Keeper struct {
	cfg     Config
	log     *slog.Logger
	current atomic.Pointer[identity]
	files   reread.Files[contents]
	warned  expiryStage // only the goroutine of Run uses it
}

// New reads the files for the first time, and fails if they cannot be used. It accepts an expired certificate: replication and lbsync
// work without one.
func New(cfg Config, log *slog.Logger) (*Keeper, error) {
	if !cfg.IsOn() {
		return nil, nil //nolint:nilnil // a nil *Keeper is plain HTTP
	}
	k := &Keeper{cfg: cfg, log: log}
	k.files.Read, k.files.Use = cfg.read, k.use
	k.files.Log = func(err error) { log.Error("failed to reload TLS files; keeping the previous ones", "error", err) }
	files, err := cfg.read()
	if err != nil {
		return nil, err
	}
	id, err := newIdentity(cfg, files)
	if err != nil {
		return nil, err
	}
	k.files.Begin(files)
	k.current.Store(id)
	log.Info("TLS enabled for clients", k.describe(id)...)
	k.checkExpiry(time.Now())
	return k, nil
}

// Run reads the files regularly, and at each value of Reload, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	if k == nil {
		return
	}
	tick := time.NewTicker(readInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			k.reread(time.Now(), true)
		case <-k.cfg.Reload:
			k.reread(time.Now(), false)
		}
	}
}

// reread uses the files if they have changed. With wait it logs only what is still wrong at the next read: usually the two files of a pair
// are replaced one after the other.
func (k *Keeper) reread(now time.Time, wait bool) {
	k.files.Reread(!wait)
	k.checkExpiry(now)
}

// use replaces the current files. It refuses an expired certificate.
func (k *Keeper) use(files contents) error {
	if files == k.current.Load().files {
		return nil
	}
	id, err := newIdentity(k.cfg, files)
	if err != nil {
		return err
	}
	if time.Now().After(id.leaf.NotAfter) {
		return fmt.Errorf("%s %s: expired at %s", k.cfg.setting("cert"), k.cfg.Cert, id.leaf.NotAfter.Format(time.RFC3339))
	}
	k.warned = expiryFar
	k.current.Store(id)
	k.log.Info("TLS files reloaded", k.describe(id)...)
	return nil
}

func (k *Keeper) describe(id *identity) []any {
	return []any{
		"cert", k.cfg.Cert, "names", id.names(), "not_after", id.leaf.NotAfter.UTC().Format(time.RFC3339),
		"client_ca", k.cfg.ClientCA,
	}
}

// expiryStage is how near the end of a certificate is.
type expiryStage int

const (
	expiryFar expiryStage = iota
	expiryNear
	expiryPassed
)

func stageOf(notAfter, now time.Time) expiryStage {
	switch left := notAfter.Sub(now); {
	case left <= 0:
		return expiryPassed
	case left <= expirySoon:
		return expiryNear
	default:
		return expiryFar
	}
}

// checkExpiry warns once when the end is near and once when it has come.
func (k *Keeper) checkExpiry(now time.Time) {
	leaf := k.current.Load().leaf
	end := leaf.NotAfter
	stage := stageOf(end, now)
	if stage <= k.warned || stage == expiryNear && k.cfg.isRenewed(leaf) {
		return
	}
	k.warned = stage
	if stage == expiryPassed {
		k.log.Error("the TLS certificate has expired; clients will reject it", "cert", k.cfg.Cert, "not_after", end.UTC().Format(time.RFC3339))
		return
	}
	k.log.Warn("the TLS certificate expires soon", "cert", k.cfg.Cert, "not_after", end.UTC().Format(time.RFC3339), "days", int(end.Sub(now).Hours()/24))
}

// Listen puts TLS on a listener of the server's.
func (k *Keeper) Listen(server *http.Server, l net.Listener) net.Listener {
	if k == nil {
		return l
	}
	k.rememberClients(server)
	return tls.NewListener(l, &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			err := awaitTurn(hello)
			return k.current.Load().conf, err
		},
	})
}

// An admitter is a connection that may delay or refuse its handshake.
type admitter interface {
	Admit(*tls.ClientHelloInfo) error
}

func awaitTurn(hello *tls.ClientHelloInfo) error {
	if c, ok := hello.Conn.(admitter); ok {
		return c.Admit(hello)
	}
	return nil
}

// Stats are the figures of a Keeper.
type Stats struct {
	NotBefore, NotAfter time.Time // of the certificate that clients get
	Failures            uint64    // times that changed files could not be used
	Unusable            bool      // the files could not be used when they were read last
}

// Stats returns the current figures.
func (k *Keeper) Stats() Stats {
	leaf := k.current.Load().leaf
	return Stats{NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter, Failures: k.files.Failures(), Unusable: k.files.Unusable()}
}

// contents is what the files hold.
type contents struct{ cert, key, clientCA string }

func (c *Config) read() (contents, error) {
	cert, err1 := smallfile.Read(c.Cert)
	key, err2 := smallfile.Read(c.Key)
	var ca []byte
	var err3 error
	if c.ClientCA != "" {
		ca, err3 = smallfile.Read(c.ClientCA)
	}
	err := cmp.Or(about(c.setting("cert"), err1), about(c.setting("key"), err2), about(c.setting("client-ca"), err3))
	return contents{string(text.UTF8(cert)), string(text.UTF8(key)), string(text.UTF8(ca))}, err
}

// about adds the setting to an error.
func about(setting string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", setting, err)
}

// An identity is what the files held at one time. It never changes.
type identity struct {
	files     contents
	conf      *tls.Config
	leaf      *x509.Certificate
	clientCAs *x509.CertPool // nil: clients need no certificate
}

// newIdentity makes one. The server speaks HTTP/1.1 alone, as without TLS: the limits on connections and watches are
// about connections, one lost packet must not hold up all watches of a client, and etcd's v2 clients know nothing else.
//
// The server asks clients for a certificate and verifies it at the first request, see [Keeper.Protect]. So the answer can say what is
// wrong, and probes need no certificate.
func newIdentity(cfg Config, files contents) (*identity, error) {
	pair, err := tls.X509KeyPair([]byte(files.cert), []byte(files.key))
	if err != nil {
		return nil, fmt.Errorf("%s %s, %s %s: %w", cfg.setting("cert"), cfg.Cert, cfg.setting("key"), cfg.Key, err)
	}
	id := &identity{files: files, leaf: pair.Leaf, conf: &tls.Config{
		Certificates: []tls.Certificate{pair},
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"http/1.1"},
	}}
	if cfg.ClientCA == "" {
		return id, nil
	}
	id.clientCAs = x509.NewCertPool()
	if !id.clientCAs.AppendCertsFromPEM([]byte(files.clientCA)) {
		return nil, fmt.Errorf("%s %s: no PEM certificate found", cfg.setting("client-ca"), cfg.ClientCA)
	}
	id.conf.ClientAuth, id.conf.ClientCAs = tls.RequestClientCert, id.clientCAs
	return id, nil
}

// names are what clients may call the node.
func (i *identity) names() []string {
	names := append([]string(nil), i.leaf.DNSNames...)
	for _, ip := range i.leaf.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}
