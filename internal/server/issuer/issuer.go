// Package issuer obtains and renews the certificates for visitors by ACME. Every node with the cluster CA's key runs it, without a lock.
//
// For each name the live nodes take turns, in the order of a hash. A node whose turn has come logs in to the CA, stores its attempt, and
// orders. The others see the attempt, and wait for its outcome. A node that cannot reach the CA never gets that far, so it delays the next
// one by one turn. The stored order has the back-off and the CA's Retry-After for all nodes, and its times are the CA's.
//
// The schedule is pure: see [facts.next], with due.go, backoff.go and record.go.
package issuer

import (
	"context"
	"crypto/x509"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/security/sitekeys"
	"rollcall/registry"
)

const (
	// pollInterval is how often a node checks whether it is ready, and whether HTTPS has been set up. A watch would show in its metrics.
	pollInterval = 250 * time.Millisecond
	// Passes are at least minRest and at most maxRest apart.
	minRest = 20 * time.Millisecond
	maxRest = time.Minute
)

// Options describe a node.
type Options struct {
	Name    string
	Store   *registry.Store
	Keyring *sitekeys.Keyring
	// IsReady reports whether the store has the other nodes' changes, and the clock agrees with theirs.
	IsReady func() bool
	// Peers returns the names of the other nodes.
	Peers func() (alive, missing []string)
	// Elsewhere returns the directories of reports besides the default.
	Elsewhere func() []string
	Log       *slog.Logger
}

type issuer struct {
	Options
	ca           acmeClient
	roots        func() *x509.CertPool
	advisor      *advisor
	view         atomic.Pointer[view]
	session      atomic.Pointer[session]
	isLoggingIn  atomic.Bool
	changed      signal
	group        sync.WaitGroup
	storeWarning rate.Sometimes

	// Only the loop uses these.
	followed    map[string]bool
	seen        map[https.Name]sighting
	jobs        map[https.Name]*job
	unconfirmed map[https.Name]time.Time
	wakeAt      time.Time
}

// Run works until the context ends.
func Run(ctx context.Context, o Options) {
	newIssuer(o, newRemote(sitekeys.SystemRoots), sitekeys.SystemRoots).run(ctx)
}

func newIssuer(o Options, ca acmeClient, roots func() *x509.CertPool) *issuer {
	i := &issuer{
		Options: o, ca: ca, roots: roots, changed: make(signal, 1), storeWarning: rate.Sometimes{Interval: time.Minute},
		followed: map[string]bool{}, jobs: map[https.Name]*job{},
	}
	i.advisor = &advisor{ca: ca, log: o.Log, added: make(signal, 1), changed: i.changed}
	i.view.Store(&view{})
	i.session.Store(&session{})
	return i
}

func (i *issuer) run(ctx context.Context) {
	defer i.group.Wait()
	i.spawn(func() { i.advisor.run(ctx) })
	for ctx.Err() == nil {
		_, index := i.get(dirs.HTTPS)
		if index == 0 || !i.IsReady() {
			i.seen = nil
			sleep.For(ctx, pollInterval)
			continue
		}
		began := time.Now()
		i.wakeAt = began.Add(maxRest)
		i.pass(ctx)
		sleep.For(ctx, min(max(minRest, 4*time.Since(began)), pollInterval))
		sleep.Unless(ctx, i.changed, time.Until(i.wakeAt))
	}
}

// pass reads the keys, and does or starts all that is due.
func (i *issuer) pass(ctx context.Context) {
	defer i.survive()
	source := snapshot.Source{Store: snapshot.NewStore(i.Store, nil), Reports: dirs.Reports, Elsewhere: i.Elsewhere()}
	i.follow(ctx, dirs.HTTPS)
	i.follow(ctx, dirs.Routes)
	for _, root := range source.Roots() {
		i.follow(ctx, reports.HTTPS.Dir(root))
		i.follow(ctx, reports.MemberDir(root))
	}
	i.forgetEndedJobs()
	v := i.read(ctx, source)
	i.view.Store(v)
	if !v.IsUsed() {
		return
	}
	if v.CanOrder() && v.Thumbprint != v.thumbprint {
		i.write(v, https.ThumbprintKey, v.thumbprint)
	}
	i.confirm(v)
	i.dispatch(ctx, v)
	i.findAccount(ctx, v)
	i.cleanUp(v)
}

// wakeIn asks for another pass.
func (i *issuer) wakeIn(d time.Duration) { i.wakeAt = earlier(i.wakeAt, time.Now().Add(d)) }

// spawn runs a function in the background, and a pass after it.
func (i *issuer) spawn(f func()) {
	i.group.Go(func() {
		defer i.survive()
		f()
		i.changed.send()
	})
}

// survive logs a panic. All nodes have the same keys and the same CA, so it would otherwise end them all.
func (i *issuer) survive() {
	if cause := recover(); cause != nil {
		i.Log.Error("failed to manage the certificates for visitors", "panic", cause)
	}
}

// A signal wakes one goroutine, and never blocks the sender.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}
