// Package agent keeps the services of a host in the registry. It checks them, registers those that work, and has the load balancers
// let go of them before they stop.
package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/sleep"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/routes"
	"rollcall/internal/register/transport"
	"rollcall/registry/client"
)

const (
	// retryPause is the time between two attempts at what has to work in the end, such as to find the host's address.
	retryPause = time.Second
	// dialTimeout is how long it takes to find that a node is dead.
	dialTimeout = transport.DialTimeout
)

// Settings are those of one service.
type Settings struct {
	Endpoints []string // URLs of the nodes, in order of preference.
	TLS       client.TLSFiles
	// TokenFile has the token for nodes that ask who calls, empty for none or that of the host.
	TokenFile string
	Cloud     string // Name of the cloud that the machine is in. Empty is none.
	// Key and Value are those of the entry. They may have placeholders, see [expand].
	Key, Value string
	// KeyInServices, unless empty, replaces Key where the name of its directory stands for that directory below /services.
	KeyInServices string
	Interface     string // The network interface with the address for {ip}. Empty is that of the route to the registry.
	TTL           time.Duration
	Check         Check
	// DrainTimeout is how long the end may wait for the balancers.
	DrainTimeout time.Duration
	Reports      string // Directory of the balancers' reports.
	// Routes are names such as shop.example.com/api. Those without a route get one to this service.
	Routes []string
	// OutlivesAgent leaves the entry to its TTL when the agent ends, so that the agent can restart.
	OutlivesAgent bool
	// ResumesSince, unless zero, is the start of a container whose health is unknown. The service then only continues an entry that is up, and
	// that the agent's previous run has renewed since that time.
	ResumesSince time.Time
}

// Defaults returns settings that lack the nodes, a key and a value.
func Defaults() Settings {
	return Settings{
		TTL: 15 * time.Second, DrainTimeout: 30 * time.Second, Reports: dirs.Reports,
		Check: Check{Rise: defaultRise, Fall: defaultFall, Interval: defaultInterval, Timeout: 2 * time.Second},
	}
}

// Validate returns what is wrong with the settings.
func (s *Settings) Validate() error {
	switch {
	case s.Key == "":
		return errors.New("--key is required")
	case s.Value == "":
		return errors.New("--value is required")
	case s.TTL < time.Second:
		return fmt.Errorf("--ttl %v: must be at least 1s", s.TTL)
	case s.DrainTimeout < 0:
		return fmt.Errorf("--drain-timeout %v: must not be negative", s.DrainTimeout)
	}
	if err := s.Check.validate(); err != nil {
		return err
	}
	if _, err := routes.ParseClaims(s.Routes); err != nil {
		return fmt.Errorf("--route: %w", err)
	}
	return s.validateEntry()
}

// ErrLeaveEntry is the cause of a context that ends a service and leaves its entry as it is.
var ErrLeaveEntry = errors.New("the entry stays")

// A Service is one entry that follows the state of a program.
type Service struct {
	Settings
	connection
	host  *Host
	entry entry
	// status is what the entry says at first. An empty state is none: the check decides whether the service is registered.
	status
	registered  chan struct{}
	quiet       quiet
	isWarming   bool   // see [Service.sayReady]
	rival       string // the address of the machine with the same key that the log has named last
	denial      denial
	certChecked time.Time
	drainEnds   time.Time // see [Service.draining]
	hasBadCert  bool
}

// New connects to nothing. The error is about the settings.
func New(s Settings, log *slog.Logger) (*Service, error) { return newService(s, &Host{Log: log}) }

func newService(s Settings, h *Host) (*Service, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	c, err := h.connection(&s)
	if err != nil {
		return nil, err
	}
	service := &Service{Settings: s, connection: c, host: h, entry: entry{key: s.Key}, registered: make(chan struct{})}
	service.quiet.changed = make(chan struct{}, 1)
	return service, nil
}

// Registered is closed when the registry has accepted the entry for the first time.
func (s *Service) Registered() <-chan struct{} { return s.registered }

func (s *Service) isRegistered() bool {
	select {
	case <-s.registered:
		return true
	default:
		return false
	}
}

// noteFault records the outcome of an attempt for the agent's status and metrics.
func (s *Service) noteFault(kind faults.Kind, err error) {
	s.host.Faults.Note(kind, s.Key, err)
	if kind == faults.Register {
		s.noteDenial(err)
	}
}

// clearFaults ends those of a service that runs no more.
func (s *Service) clearFaults() {
	for _, kind := range faults.Kinds() {
		s.noteFault(kind, nil)
	}
}

func (s *Service) logger() *slog.Logger { return s.host.Log.With("key", s.entry.key) }

// Run registers the service when its check is good, and has the entry follow the check. When ctx ends, it waits until no balancer uses
// the service, and removes the entry. Then the program may stop. The wait is over at once when patience ends.
//
// If the cause of ctx's end is [ErrLeaveEntry], the entry stays as it is and expires.
func (s *Service) Run(ctx, patience context.Context) {
	defer s.client.Close()
	defer s.clearFaults()
	for again := true; again; {
		again = s.awaitEntry(ctx, patience) && s.runEntry(ctx, patience)
	}
}

// awaitEntry finds the service's entry, and reports whether it has. A service that has to leave meanwhile gets one more attempt: balancers
// may use it since an earlier run, and it needs its key to drain.
func (s *Service) awaitEntry(ctx, patience context.Context) bool {
	var e entry
	err := s.eventually(ctx, retryPause, "find the host's address and key", func() (err error) {
		e, err = s.resolve(ctx)
		return err
	})
	if err != nil && !errors.Is(context.Cause(ctx), ErrLeaveEntry) {
		last, cancel := context.WithTimeout(patience, min(lookupTimeout, s.DrainTimeout))
		defer cancel()
		e, err = s.resolve(last)
	}
	if err != nil {
		return false
	}
	s.entry = e
	s.noteFault(faults.Register, nil) // Its check may never let it send a heartbeat.
	s.warnOfRejection()
	return true
}

// runEntry does the work of Run for one entry. It returns true if the service has to begin again: its address has changed, or it has left its
// key to another machine.
func (s *Service) runEntry(ctx, patience context.Context) (again bool) {
	if !s.ResumesSince.IsZero() && !s.resume(ctx) {
		return false
	}
	s.quiet.set(false)
	states, first := make(chan status), s.status
	defer background(ctx, func(ctx context.Context) { s.follow(ctx, first, states) })()
	if s.isWarming {
		s.sayReady(ctx, states)
		return false
	}
	s.drainEnds = time.Time{}
	if s.state == "" && !s.begin(ctx, patience, states) {
		return false
	}
	replaced, routes := make(chan string, 1), newClaimer()
	r, err := s.newRegistration(replaced, routes)
	if err != nil { // Validate has checked the same.
		s.logger().ErrorContext(ctx, "failed to register", "error", err)
		return false
	}
	stop := s.keepAlive(ctx, r)
	defer stop()
	defer s.claimRoutes(ctx, routes)()
	tick := time.NewTicker(s.TTL / 3)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case s.status = <-states:
			routes.noteValue(s.entry.with(s.status))
			r.SetValue(s.entry.with(s.status))
		case value := <-replaced:
			if s.yieldsTo(ctx, value) {
				stop()
				s.status = status{}
				sleep.For(ctx, s.TTL/2) // for the other's next heartbeat
				return true
			}
		case <-tick.C:
			s.checkCertificate(ctx)
			if s.hasMoved(ctx) {
				if strings.Contains(s.Key, "{ip}") {
					s.remove(ctx, r, stop)
				}
				return true
			}
		case <-ctx.Done():
		}
	}
	if !errors.Is(context.Cause(ctx), ErrLeaveEntry) {
		s.leave(patience, r, stop)
	}
	return false
}

// begin waits until the service has a state, and no other machine has its key. It returns false if there will be nothing to register.
func (s *Service) begin(ctx, patience context.Context, states <-chan status) bool {
	first := s.awaitState(ctx, states)
	if first.state == "" {
		if errors.Is(context.Cause(ctx), ErrLeaveEntry) || !s.isUsed(patience) {
			return false
		}
		if present, err := s.workingEntry(patience); err != nil || present.Value != "" && present.TTL == 0 { // It may be the operator's.
			return false
		}
		first.state = pool.Drain // Balancers have held it since an earlier run.
	}
	if !s.awaitKey(ctx, patience) {
		return false
	}
	s.status = first
	return true
}

// newRegistration returns that of the entry. The channel gets values of others that its heartbeats replace.
func (s *Service) newRegistration(replaced chan<- string, routes *claimer) (*client.Registration, error) {
	routes.noteValue(s.entry.with(s.status))
	return s.client.NewRegistration(s.entry.key, s.entry.with(s.status), client.RegisterOptions{
		TTL:            s.TTL,
		ShortResponses: s.link != nil,
		OnHeartbeat:    func(err error) { s.noteFault(faults.Register, err); routes.noteHeartbeat(err) },
		OnRecreated:    func() { routes.recreated.Store(true) },
		OnQuiet:        s.quiet.set,
		OnRegistered: func() {
			if !s.isRegistered() {
				close(s.registered)
			}
		},
		OnReplaced: func(value string) {
			select {
			case replaced <- value:
			default: // Who lives writes again.
			}
		},
	})
}

// hasMoved tells whether {ip} is another address now. While the machine has none, the entry stays.
func (s *Service) hasMoved(ctx context.Context) bool {
	if !s.entry.ip.IsValid() {
		return false
	}
	ip, err := s.Address(ctx)
	if err != nil || ip == s.entry.ip {
		return false
	}
	s.logger().InfoContext(ctx, "host address changed", "from", s.entry.ip, "to", ip)
	return true
}

// checkCertificate warns once of a renewed certificate that nodes would refuse. Nothing else shows that before the former one ends.
func (s *Service) checkCertificate(ctx context.Context) {
	if time.Since(s.certChecked) < time.Minute {
		return
	}
	err := s.TLS.CheckCert()
	s.noteFault(faults.Config, err)
	if err != nil && !s.hasBadCert {
		s.logger().WarnContext(ctx, "failed to reload the certificate; the previous one stays in use until it expires or the agent restarts", "error", err)
	}
	s.certChecked, s.hasBadCert = time.Now(), err != nil
}

// Listens reports whether the service accepts connections where its entry says. Without a port there it is not known.
func (s *Service) Listens(ctx context.Context) bool {
	server, err := pool.ParseValue(s.entry.value, 0)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.Check.Timeout)
	defer cancel()
	host := cmp.Or(server.Host, server.ListenAddr().Addr().String())
	return tcpProbe(net.JoinHostPort(host, strconv.Itoa(int(server.Addr.Port()))))(ctx) == nil
}

// keepAlive sends heartbeats until stop is called, which waits for the last one. A refusal is tried again, too: somebody may put right
// its cause, and the program works meanwhile.
func (s *Service) keepAlive(ctx context.Context, r *client.Registration) (stop func()) {
	return background(context.WithoutCancel(ctx), func(ctx context.Context) {
		if s.awaitWritable(ctx) {
			_ = s.eventually(ctx, s.TTL/3, "register", func() error { return r.KeepAlive(ctx) }) // Failures are logged.
		}
	})
}

// background runs f until ctx ends or stop is called, which waits for it.
func background(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() { cancel(); running.Wait() }
}

// read returns what the registry has at a key, and the zero value if it has nothing.
func (s *Service) read(ctx context.Context, key string) (client.Node, error) {
	switch resp, err := s.client.Get(ctx, key, client.GetOptions{}); {
	case client.IsNotFound(err):
		return client.Node{}, nil
	case err != nil || resp.Node == nil:
		return client.Node{}, err
	default:
		return *resp.Node, nil
	}
}

// eventually calls f until it succeeds or ctx ends, with a pause after each failure, and returns its last error. It logs the first one.
// A failure counts as a fault of the service until a heartbeat succeeds.
func (s *Service) eventually(ctx context.Context, pause time.Duration, action string, f func() error) error {
	for told := false; ; sleep.For(ctx, pause) {
		err := f()
		deadline, hasDeadline := ctx.Deadline() // A timer of f's may fire before that of ctx.
		if err == nil || ctx.Err() != nil || hasDeadline && time.Until(deadline) <= 0 {
			return err
		}
		s.noteFault(faults.Register, fmt.Errorf("failed to %s: %w", action, err))
		if !told {
			s.logger().WarnContext(ctx, "operation failed; retrying", "action", action, "error", err)
		}
		told = true
	}
}
