package issuer

import (
	"context"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/security/sitekeys"
	"rollcall/registry"
)

const (
	shop   https.Name = "shop.example.com"
	testCA string     = "https://127.0.0.1:1/dir"
)

// A cluster is nodes that share one store.
type cluster struct {
	t        testing.TB
	store    *registry.Store
	caKey    []byte
	keyring  *sitekeys.Keyring
	roots    *x509.CertPool
	nodes    []string
	isPaused atomic.Bool
	passes   atomic.Int64
}

func newCluster(tb testing.TB, nodes ...string) *cluster {
	tb.Helper()
	c := &cluster{t: tb, store: registry.New(registry.Options{Tag: 1}), roots: x509.NewCertPool(), nodes: nodes}
	c.caKey = httpstest.NewCA("cluster").KeyPEM()
	c.keyring = must(sitekeys.NewKeyring(c.caKey))
	return c
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (c *cluster) trusted() *x509.CertPool { return c.roots }

func (c *cluster) options(node string) Options {
	others := slices.DeleteFunc(slices.Clone(c.nodes), func(name string) bool { return name == node })
	return Options{
		Name: node, Store: c.store, Keyring: c.keyring, Log: slog.New(failOnError{slog.DiscardHandler, c.t}),
		IsReady:   func() bool { return !c.isPaused.Load() },
		Peers:     func() (alive, missing []string) { return others, nil },
		Elsewhere: func() []string { c.passes.Add(1); return nil },
	}
}

func (c *cluster) start(node string, ca acmeClient) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var group sync.WaitGroup
	group.Go(func() { newIssuer(c.options(node), ca, c.trusted).run(ctx) })
	stop = func() {
		cancel()
		group.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

// failOnError keeps a recovered panic from passing unnoticed.
type failOnError struct {
	slog.Handler
	t testing.TB
}

func (failOnError) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelError }

func (h failOnError) Handle(ctx context.Context, r slog.Record) error {
	return slog.NewTextHandler(h, nil).Handle(ctx, r)
}

func (h failOnError) Write(line []byte) (int, error) {
	h.t.Errorf("%s", line)
	return len(line), nil
}

func (c *cluster) set(key, value string) {
	must(c.store.Put(registry.Key(key), registry.PutOptions{Value: value}))
}

func (c *cluster) remove(key string) {
	must(c.store.Delete(registry.Key(key), registry.DeleteOptions{}))
}

// enable routes some names, and has one load balancer answer their challenges.
func (c *cluster) enable(url string, names ...https.Name) {
	c.set(https.EmailKey, "ops@example.com")
	c.set(https.CAKey, url)
	c.set(https.EnabledKey, https.Yes)
	for _, name := range names {
		c.set(route.Name(name).Key(), "web")
	}
	c.report("lb1", https.Served{Answers: true}, names...)
}

func (c *cluster) report(balancer string, s https.Served, names ...https.Name) {
	r := https.Report{Name: balancer, Thumbprint: c.account().Thumbprint(), Sites: map[https.Name]https.Served{}}
	for _, name := range names {
		r.Sites[name] = s
	}
	c.set(reports.HTTPS.Key(dirs.Reports, r.Header), r.Text())
}

func (c *cluster) state() *snapshot.HTTPS {
	return must(snapshot.Source{Store: snapshot.NewStore(c.store, nil), Reports: dirs.Reports}.ReadHTTPS(c.t.Context(), nil))
}

func (c *cluster) account() sitekeys.Account       { return c.keyring.Account(c.state().Account) }
func (c *cluster) certificate() *https.Certificate { return c.state().Issued[shop].Certificate }
func (c *cluster) order() https.Order              { return c.state().Orders[shop] }

func (c *cluster) await(limit time.Duration, what string, isTrue func() bool) {
	c.t.Helper()
	for end := time.Now().Add(limit); !isTrue(); time.Sleep(limit / 1000) {
		if time.Now().After(end) {
			c.t.Fatalf("no %s after %v; orders: %+v", what, limit, c.state().Orders)
		}
	}
}

// awaitNew waits for a certificate other than a previous one, which may be nil.
func (c *cluster) awaitNew(limit time.Duration, previous *https.Certificate) *https.Certificate {
	c.t.Helper()
	c.await(limit, "new certificate", func() bool {
		found := c.certificate()
		return found != nil && (previous == nil || found.ID() != previous.ID()) && !isRunning(c.order())
	})
	return c.certificate()
}

func (c *cluster) ask(limit time.Duration, r https.Request) https.Order {
	c.t.Helper()
	c.set(shop.Key(https.RequestsDir), r.Text())
	c.await(limit, "answer", func() bool {
		o := c.order()
		return o.Request == r.ID && !isRunning(o)
	})
	return c.order()
}
