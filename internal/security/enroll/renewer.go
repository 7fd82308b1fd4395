package enroll

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/notify"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry/client"
)

const (
	// retryInterval is the longest time until a failed check-in is retried.
	retryInterval = 10 * time.Second
	// minInterval suits the shortest lifetime, and so a certificate that cannot be read at the moment.
	minInterval = MinLifetime / 8
)

// intervalOf returns the time between two check-ins. Several of them fall between a certificate's renewal time and its expiry.
func intervalOf(cert *x509.Certificate) time.Duration {
	return min(checkInInterval, max(pki.Lifetime(cert)/8, minInterval))
}

// A Renewer does the check-ins of a host or a load balancer, which renew its certificate.
type Renewer struct {
	// Version is the program's version, which check-ins report. Set it before [Renewer.Start].
	Version string
	// Agent tells the agents of one host apart.
	Agent string
	// WillReturn reports whether the program stops only for a restart or a reboot. It may be nil.
	WillReturn func() bool

	log      *slog.Logger
	faults   *faults.Set
	newNodes chan struct{}
	wake     chan struct{}
	// answered has the node of the latest check-in, unless that has failed. Only run uses it.
	answered map[client.TLSFiles]string
	// role and listener are set by [Renewer.Announce].
	role     pki.Role
	listener *net.TCPAddr

	mu    sync.Mutex // guards what follows
	certs map[client.TLSFiles][]string
	links map[client.TLSFiles]*Link
	// troubles are replaced, and never changed.
	troubles map[inventory.TroubleKind]string
}

// NewRenewer returns a renewer without certificates. The set of faults may be nil.
func NewRenewer(log *slog.Logger, set *faults.Set) *Renewer {
	return &Renewer{
		log: log, faults: set,
		newNodes: make(chan struct{}, 1), wake: make(chan struct{}, 1), answered: map[client.TLSFiles]string{},
	}
}

// Use sets the credentials to renew, each with the endpoints that its owner uses. Those that are not from a join are ignored.
func (r *Renewer) Use(certs map[client.TLSFiles][]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !maps.EqualFunc(r.certs, certs, slices.Equal) {
		r.certs = certs
		notify.Wake(r.wake)
	}
}

// Share sets the connections that check-ins may use. Credentials without a link get a new connection each time.
func (r *Renewer) Share(links map[client.TLSFiles]*Link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links = links
}

// Report has the status show a trouble of a host, from now until the detail is empty. A nil renewer reports nothing.
func (r *Renewer) Report(kind inventory.TroubleKind, detail string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.troubles[kind] == detail {
		return
	}
	changed := map[inventory.TroubleKind]string{}
	maps.Copy(changed, r.troubles)
	changed[kind] = detail
	r.troubles = changed
	notify.Wake(r.wake)
}

// request returns what all check-ins say.
func (r *Renewer) request() checkInRequest {
	req := checkInRequest{Addresses: OwnAddresses(), Metrics: r.metricsPort(), Version: r.Version, Agent: r.Agent}
	r.mu.Lock()
	defer r.mu.Unlock()
	req.Troubles = r.troubles
	return req
}

// NewNodes gets a value when the cluster has nodes that the owner does not use yet. [Endpoints] returns them.
func (r *Renewer) NewNodes() <-chan struct{} { return r.newNodes }

// Start checks in regularly, until ctx ends or stop is called. Then it checks out, which may free the name.
func (r *Renewer) Start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { r.run(ctx); r.checkOut(context.WithoutCancel(ctx)) })
	return func() { cancel(); running.Wait() }
}

func (r *Renewer) run(ctx context.Context) {
	failed := failureLog{log: r.log}
	due := map[client.TLSFiles]time.Time{}
	for {
		select {
		case <-r.wake:
			clear(due)
		default:
		}
		r.mu.Lock()
		certs := r.certs
		r.mu.Unlock()
		next := checkInInterval
		for files, endpoints := range certs {
			if !time.Now().Before(due[files]) {
				interval, err := r.checkIn(ctx, files, endpoints)
				failed.note(ctx, files.Cert, err)
				due[files] = time.Now().Add(interval - rand.N(interval/5)) // Machines that started together spread out.
			}
			next = min(next, time.Until(due[files]))
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			clear(due)
		case <-time.After(next):
		}
	}
}

// checkIn returns the time until the next check-in.
func (r *Renewer) checkIn(ctx context.Context, files client.TLSFiles, used []string) (time.Duration, error) {
	cert, err := ReadCert(files.Cert)
	switch {
	case files.Cert == "" || err == nil && !IsRenewed(cert):
		return checkInInterval, nil
	case err != nil:
		return minInterval, nil //nolint:nilerr // The owner reports files that it cannot read.
	}
	order := slices.Clone(Endpoints(files.Cert, used))
	if r.answered[files] != "" { // The first one goes where the heartbeats do, so that the nodes learn the address that those come from.
		rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	answer, err := r.send(ctx, files, cert, NetworkOf(files.Cert).Sort(order))
	if err == nil {
		err = answer.save(files.Cert)
	}
	if err != nil {
		if ctx.Err() == nil {
			delete(r.answered, files)
		}
		if pki.IsDue(cert, time.Now()) {
			r.faults.Note(faults.Config, files.Cert, fmt.Errorf("failed to renew the certificate, which expires at %s: %w", stamp(cert.NotAfter), err))
		}
		return min(retryInterval, intervalOf(cert)), err
	}
	r.answered[files] = answer.endpoint
	r.faults.Note(faults.Config, files.Cert, nil)
	if renewed, err := pki.ParseCerts([]byte(answer.Certificate)); err == nil {
		cert = renewed[0]
		r.log.InfoContext(ctx, "certificate renewed", "cert", files.Cert, "not_after", stamp(cert.NotAfter))
	}
	if len(Endpoints(files.Cert, used)) > len(used) {
		notify.Wake(r.newNodes)
	}
	return intervalOf(cert), nil
}

// send checks in by way of the link, first at the node of the heartbeats. There are two exceptions:
//   - A certificate that is due needs a new connection. A kept one is served once more after its certificate has expired, and that must
//     not renew it.
//   - A first node in another network stays the first. That is how the cluster learns the host's address there.
func (r *Renewer) send(ctx context.Context, files client.TLSFiles, cert *x509.Certificate, order []string) (*Answer, error) {
	req := r.request()
	r.mu.Lock()
	link := r.links[files]
	r.mu.Unlock()
	if link == nil || len(order) == 0 || pki.IsDue(cert, time.Now()) {
		return req.send(ctx, files, order)
	}
	node := link.client.Preferred()
	if seeSameAddress(ctx, node, order[0]) {
		others := slices.DeleteFunc(order, func(endpoint string) bool { return endpoint == node })
		order = slices.Concat([]string{node}, others, []string{node}) // The first attempt may only close an outdated connection.
	}
	return firstAnswer(ctx, order, func(endpoint string, _ time.Duration) (*Answer, error) { return link.send(ctx, endpoint, cert, req) })
}

// checkOutTimeout is how long a node that hangs can delay a shutdown.
const checkOutTimeout = time.Second

func (r *Renewer) checkOut(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkOutTimeout)
	defer cancel()
	last := r.request()
	last.IsLast = true
	last.WillReturn = r.WillReturn != nil && r.WillReturn()
	for files, endpoint := range r.answered {
		_, _ = last.send(ctx, files, Endpoints(files.Cert, []string{endpoint})) // Otherwise the name is free after onlineTTL.
	}
}

// failureRepeat is the least time between two log lines about failed check-ins with one certificate.
const failureRepeat = time.Hour

// A failureLog logs when check-ins begin to fail, when a node gives a new reason, and once an hour while they do.
type failureLog struct {
	log    *slog.Logger
	logged map[string]failure // by certificate
}

// A failure is one that was logged.
type failure struct {
	at   time.Time
	code Code // empty if no node has refused
}

func (f *failureLog) note(ctx context.Context, cert string, err error) {
	now := failure{at: time.Now()}
	if refusal, ok := errors.AsType[*RefusedError](err); ok {
		now.code = refusal.Code
	}
	switch last := f.logged[cert]; {
	case err == nil:
		delete(f.logged, cert)
	case ctx.Err() == nil && (now.at.Sub(last.at) > failureRepeat || now.code != "" && now.code != last.code):
		if f.logged == nil {
			f.logged = map[string]failure{}
		}
		f.logged[cert] = now
		f.log.WarnContext(ctx, "failed to check in for certificate renewal; retrying", "cert", cert, "error", err)
	}
}
