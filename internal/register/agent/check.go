package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/httpprobe"
	"rollcall/internal/base/knock"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// A Check says whether a service works.
type Check struct {
	// Target is an http or https URL, tcp://HOST:PORT, grpc://HOST:PORT[/SERVICE], or a command with its arguments, without quotes.
	// Without one the service counts as working.
	Target string
	// Host is the header Host of an HTTP check. Empty is that of the URL.
	Host string
	// HostSetting tells the user where to set Host. Empty is the flag.
	HostSetting string
	// Headers are further headers of an HTTP check, each as "Name: value".
	Headers []string
	// OnResponse, unless nil, gets each response to an HTTP check.
	OnResponse func(httpprobe.Response)
	// AtEntry has an http, https or tcp check connect to the address of the entry, and not to that of the target.
	AtEntry bool
	// Rise is how many good checks in a row bring the service up, Fall how many bad ones take it down.
	Rise, Fall int
	// Interval is the time between two checks, Timeout the limit of each.
	Interval, Timeout time.Duration
	// Fast shortens the default times, see [schedule].
	Fast bool

	// defaultHost is the header Host if Host is empty and the target has been moved to the address of the entry.
	defaultHost string
	// waitsForBody makes an HTTP check return only when it has stopped reading.
	waitsForBody bool
}

// A probe checks once.
type probe func(ctx context.Context) error

func (c *Check) validate() error {
	switch {
	case c.Rise < 1 || c.Fall < 1:
		return errors.New("--rise and --fall must be at least 1")
	case c.Interval <= 0 || c.Timeout <= 0:
		return errors.New("--check-interval and --check-timeout must be positive")
	}
	if _, err := c.header(); err != nil {
		return err
	}
	_, err := c.probe()
	return err
}

// isURL reports whether the target is a URL, and not a command.
func (c *Check) isURL() bool {
	scheme, _, found := strings.Cut(c.Target, "://")
	return found && !strings.ContainsAny(scheme, " /")
}

// probe returns what the target asks for, nil for none.
func (c *Check) probe() (probe, error) {
	scheme, _, _ := strings.Cut(c.Target, "://")
	if words := strings.Fields(c.Target); !c.isURL() {
		if len(words) == 0 {
			return nil, nil
		}
		return func(ctx context.Context) error { return config.Command(words).Run(ctx, c.Timeout) }, nil
	}
	u, err := url.Parse(c.Target)
	if err != nil {
		return nil, fmt.Errorf("--check: %w", err)
	}
	if (scheme == "tcp" || scheme == "grpc") && u.Port() == "" || u.Hostname() == "" {
		return nil, fmt.Errorf("--check %s: needs a host and a port", c.Target)
	}
	switch scheme {
	case "http", "https":
		return httpProbe(c), nil
	case "tcp":
		return tcpProbe(u.Host), nil
	case "grpc":
		return grpcProbe(u.Host, strings.Trim(u.Path, "/")), nil
	}
	return nil, fmt.Errorf("--check %s: must be http, https, tcp, grpc or a command", c.Target)
}

// probe returns that of the service's check. A service may listen only at the address of its entry, so a check of its port that the loopback
// refuses is repeated there.
func (s *Service) probe() (probe, error) {
	moved := s.Check
	if u, err := url.Parse(moved.Target); err == nil && u.Host != "" {
		moved.defaultHost = u.Host
		u.Host = addressIn(s.entry.value)
		moved.Target = u.String()
	}
	if s.Check.AtEntry {
		return moved.probe()
	}
	local, err := s.Check.probe()
	if err != nil || !s.checksOwnPort() {
		return local, err
	}
	moved.defaultHost = ""
	atEntry, err := moved.probe()
	return func(ctx context.Context) error {
		if err := local(ctx); !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		return atEntry(ctx)
	}, err
}

// checksOwnPort reports whether the entry is {ip} with a port, and the check is for that port at 127.0.0.1, as "registry join" writes it.
func (s *Service) checksOwnPort() bool {
	if server, _ := pool.ParseValue(s.entry.value, 0); server.Loopback.IsValid() { // No load balancer connects to {ip}.
		return false
	}
	u, err := url.Parse(s.Check.Target)
	return err == nil && u.Hostname() == "127.0.0.1" && addressIn(s.entry.value) == net.JoinHostPort(s.entry.ip.String(), u.Port())
}

// follow sends the status of the service when its check changes it, until ctx ends. An empty state is that of a service that has not worked
// yet. If its check goes on failing, and the service accepts connections, it is down: perhaps only the check is wrong, and balancers that
// have no other host try it. A check that could not be made changes nothing.
func (s *Service) follow(ctx context.Context, first status, states chan<- status) {
	send := func(next status) {
		select {
		case states <- next:
		case <-ctx.Done():
		}
	}
	try, err := s.probe()
	if try == nil || err != nil { // Validate has found the error.
		send(status{state: pool.Up})
		s.answerQuestions(ctx, newQuestions(0))
		return
	}
	q := newQuestions(min(s.Check.Rise, freshPasses))
	defer background(ctx, func(ctx context.Context) { s.answerQuestions(ctx, q) })()
	s.repeat(ctx, try, first, q, send)
}

// repeat does the work of follow with a probe.
func (s *Service) repeat(ctx context.Context, try probe, first status, q *questions, send func(status)) {
	late := &lateProbe{try: try, limit: max(healthcheck.HangTime, 2*s.Check.Timeout)}
	if s.Check.isURL() { // A command may not be safe to run concurrently.
		try = late.until(ctx)
	}
	checks := newSchedule(&s.Check)
	t := tally{rise: s.Check.Rise, fall: s.Check.Fall, status: first, causeSeen: time.Now()}
	result := ""
	var due time.Time // of the next regular check
	for {
		pending := q.pending()
		err := checks.run(ctx, &s.Check, try, t.state)
		if ctx.Err() != nil {
			return
		}
		result = s.noteResult(ctx, err, result, t.state)
		cause := late.explain(err)
		isRegular := !time.Now().Before(due) // The extra checks for a wait do not hasten rise and fall.
		if isRegular && (result != resultUnknown || t.state == "") {
			next := t.note(cause, checks.provesHang(err))
			if s.accepts(ctx, t.status, next, err) {
				t.set(next)
				send(next)
			}
		}
		if isRegular {
			due = time.Now().Add(checks.pause(result, t.state))
		}
		again := q.note(pending, cause)
		q.sleep(ctx, time.Until(due), again)
	}
}

// accepts reports whether the entry changes to a status, and logs a new state.
func (s *Service) accepts(ctx context.Context, present, next status, err error) bool {
	switch {
	case next.state == present.state:
		return next.cause != present.cause
	case next.state == pool.Up:
		s.logger().InfoContext(ctx, "health check passed; service is up")
	case present.state == "" && !s.Listens(ctx):
		return false
	default:
		s.logger().WarnContext(ctx, "health check failed; service is down", "error", err)
	}
	return true
}

// noteResult counts and returns the result of a check. It logs one that differs from the previous result and changes no state.
func (s *Service) noteResult(ctx context.Context, err error, previous string, state pool.State) string {
	result := resultOf(err)
	s.host.countCheck(s.entry.key, result)
	if result == resultUnknown {
		s.noteFault(faults.Check, err)
	} else {
		s.noteFault(faults.Check, nil)
	}
	switch {
	case result == previous:
	case result == resultUnknown:
		s.logger().WarnContext(ctx, "failed to run the health check; service state unchanged", "error", err)
	case result == resultBad && state == "":
		s.logger().WarnContext(ctx, "health check failed; service not registered yet", "error", err)
	}
	return result
}

// The results of a check.
const (
	resultGood    = "good"
	resultBad     = "bad"
	resultUnknown = "unknown"
)

// resultOf tells a check that fails from one that could not be made, which says nothing about the service: its program cannot be started,
// or this machine has no memory, no files or no name server left for it.
func resultOf(err error) string {
	if err == nil {
		return resultGood
	}
	for _, local := range []syscall.Errno{syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.EADDRNOTAVAIL} {
		if errors.Is(err, local) {
			return resultUnknown
		}
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok || config.NotRun(err) || errors.Is(err, errTooFast) {
		return resultUnknown
	}
	return resultBad
}

// A timeoutError is the time that a check has exceeded.
type timeoutError time.Duration

func (e timeoutError) Error() string { return healthcheck.TimedOut + time.Duration(e).String() }

// A rateLimitError is the status 429. Without the header Retry-After it may also mean a standby, as it does for Vault.
type rateLimitError struct {
	hasRetryAfter bool
	retryAfter    time.Duration // 0 if the header is no number of seconds
}

func newRateLimitError(retryAfter string) rateLimitError {
	wait, _ := time.ParseDuration(retryAfter + "s")
	return rateLimitError{hasRetryAfter: retryAfter != "", retryAfter: wait}
}

func (e rateLimitError) Error() string {
	if e.hasRetryAfter {
		return healthcheck.TooManyRequests + healthcheck.WithRetryAfter
	}
	return healthcheck.TooManyRequests
}

// within checks with a time limit.
func (try probe) within(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, timeoutError(timeout))
	defer cancel()
	err := try(ctx)
	if deadline, _ := ctx.Deadline(); err != nil && (ctx.Err() != nil || time.Now().After(deadline)) {
		<-ctx.Done() // A connection can notice the deadline before the context does.
		return context.Cause(ctx)
	}
	return err
}

// tcpProbe leaves no line in the server's log.
func tcpProbe(address string) probe {
	return func(ctx context.Context) error {
		conn, err := knock.NewDialer().DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// countCheck counts a check of a service. Its first one makes all results appear.
func (h *Host) countCheck(key, result string) {
	if h.Checks == nil {
		return
	}
	for _, r := range []string{resultGood, resultBad, resultUnknown} {
		h.Checks.WithLabelValues(key, r)
	}
	h.Checks.WithLabelValues(key, result).Inc()
}
