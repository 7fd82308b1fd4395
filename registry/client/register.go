package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// defaultDeregisterTimeout is well below the ten seconds that init systems grant a stopping service.
	defaultDeregisterTimeout = 5 * time.Second
	// minHeartbeatTimeout keeps the time-out of a heartbeat usable when the TTL is a second or two.
	minHeartbeatTimeout = 200 * time.Millisecond
	// heartbeatJitter is the share of an interval by which a heartbeat may come early, so that hosts that were started
	// together do not stay together.
	heartbeatJitter = 0.2
	// lastHeartbeat is how long a heartbeat under way may go on after the end of the context. Cut off, it might
	// arrive after the removal and bring the entry back.
	lastHeartbeat = time.Second
)

// RegisterOptions refine [Client.Register]. TTL is required.
type RegisterOptions struct {
	// TTL is how long the entry outlives its last heartbeat, in seconds rounded up.
	TTL time.Duration
	// Interval is the time between two heartbeats; 0 means a third of the TTL, so that two may be lost. Each comes up
	// to a fifth earlier, at random. It must be shorter than the TTL.
	Interval time.Duration
	// DeregisterTimeout bounds the removal of the entry at the end. 0 means 5 seconds.
	DeregisterTimeout time.Duration
	// ShortResponses asks nodes to leave the entry out of the response to a heartbeat that changes nothing. etcd and older nodes ignore it.
	ShortResponses bool
	// OnRegistered, if not nil, is called once, when a node has accepted the entry for the first time.
	OnRegistered func()
	// OnHeartbeat, if not nil, is called with the outcome of each attempt to write or renew the entry. It must be quick.
	OnHeartbeat func(error)
	// OnReplaced, if not nil, is called with a value of somebody else that a heartbeat has replaced. It must be quick.
	OnReplaced func(value string)
	// OnRecreated, if not nil, is called when a heartbeat has found the entry missing and has written it again. It must be quick.
	OnRecreated func()
	// OnQuiet, if not nil, is called after each accepted heartbeat with whether the entry is quiet: nobody has a question for its agent, and
	// the node will close the connection when somebody has; see [Client.ConnectionClosed]. Only joined hosts are told so. It must be quick.
	OnQuiet func(bool)
	// Logger receives changes of state: registered, failing, recovered, removed. nil means the client's.
	Logger *slog.Logger
}

// Register writes an entry and renews it until ctx ends; then it removes the entry, if it still holds the value, and
// returns. The result is nil when the entry is gone at the end. See [Registration.KeepAlive] and [Registration.Remove].
func (c *Client) Register(ctx context.Context, key, value string, opts RegisterOptions) error {
	g, err := c.NewRegistration(key, value, opts)
	if err != nil {
		return err
	}
	if err := g.KeepAlive(ctx); err != nil {
		return err
	}
	return g.Remove(context.WithoutCancel(ctx))
}

// A Registration is one entry that is kept alive. [Client.Register] is enough for an entry whose value stays the same.
type Registration struct {
	client *Client
	key    string
	opts   RegisterOptions
	log    *slog.Logger

	mu     sync.Mutex
	value  string // guarded by mu
	steady bool   // guarded by mu: the entry has the value, as far as is known

	due     chan struct{} // has a value if the entry has to be written at once
	renewed chan struct{} // has a value after another registration has renewed this one
	woken   chan struct{} // has a value after [Client.ConnectionClosed]

	quietUntil atomic.Uint64 // the number of closed connections at which the entry is woken; 0 if it is not quiet

	// What follows belongs to KeepAlive and Remove.

	written  []string // Values that the entry may have: the one that a node has accepted last, and those sent since.
	accepted bool     // A node has accepted the entry at least once.
	failures int      // Heartbeats in a row that failed.
}

// NewRegistration returns the registration of an entry. It sends nothing. The value must not be empty.
func (c *Client) NewRegistration(key, value string, opts RegisterOptions) (*Registration, error) {
	opts.Interval = cmp.Or(opts.Interval, opts.TTL/3)
	opts.DeregisterTimeout = cmp.Or(opts.DeregisterTimeout, defaultDeregisterTimeout)
	opts.Logger = cmp.Or(opts.Logger, c.log)
	if opts.OnHeartbeat == nil {
		opts.OnHeartbeat = func(error) {}
	}
	switch {
	case value == "":
		return nil, errors.New("client: register: the value is empty")
	case opts.TTL <= 0:
		return nil, errors.New("client: register: the TTL must be positive")
	case opts.Interval <= 0 || opts.Interval >= opts.TTL:
		return nil, fmt.Errorf("client: register: the interval %v must be between 0 and the TTL %v", opts.Interval, opts.TTL)
	case opts.DeregisterTimeout < 0:
		return nil, errors.New("client: register: the deregistration timeout must not be negative")
	}
	if _, err := newSet(key, value, SetOptions{TTL: opts.TTL}); err != nil {
		return nil, err
	}
	return &Registration{
		client: c, key: path.Clean("/" + key), value: value, opts: opts, log: opts.Logger.With("key", key),
		due: make(chan struct{}, 1), renewed: make(chan struct{}, 1), woken: make(chan struct{}, 1),
	}, nil
}

// SetValue gives the entry another value, which KeepAlive writes at once. The value must not be empty.
func (g *Registration) SetValue(value string) {
	g.mu.Lock()
	same := value == g.value
	g.value = value
	g.mu.Unlock()
	if !same {
		g.write()
	}
}

// write has KeepAlive write the entry at once.
func (g *Registration) write() {
	g.mu.Lock()
	g.steady = false
	g.mu.Unlock()
	signal(g.due)
}

func (g *Registration) current() (value string, steady bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.value, g.steady
}

// signal fills a channel with one slot.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// KeepAlive writes the entry and renews it until ctx ends. A heartbeat that fails goes on to the next node at once, and when none
// answers is tried again after short, growing pauses; an entry that somebody removes comes back with the next heartbeat.
//
// Before the first success it returns the node's [Error] when it refuses the entry; afterwards refusals are logged and tried again.
//
// Registrations of the same client with the same TTL share their heartbeats.
func (g *Registration) KeepAlive(ctx context.Context) error {
	g.client.registrations.add(g)
	defer g.client.registrations.remove(g)
	for ctx.Err() == nil {
		err := g.heartbeat(ctx)
		if isRefusal(err) && !g.accepted {
			g.opts.OnHeartbeat(err)
			return err
		}
		if ctx.Err() == nil {
			g.note(ctx, err)
		}
		g.awaitNext(ctx)
	}
	return nil
}

// awaitNext waits until the next heartbeat is due or ctx ends.
func (g *Registration) awaitNext(ctx context.Context) {
	next := time.NewTimer(g.wait())
	defer next.Stop()
	for {
		select {
		case <-g.renewed:
			g.note(ctx, nil)
			next.Reset(g.wait())
		case <-g.woken:
			if g.isWoken() && g.failures == 0 {
				next.Reset(g.wait())
			}
		case <-next.C:
			return
		case <-g.due:
			return
		case <-ctx.Done():
			return
		}
	}
}

// heartbeat writes the entry. It goes on for a moment after the end of ctx.
func (g *Registration) heartbeat(ctx context.Context) error {
	sending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(lastHeartbeat, cancel) })
	defer stop()
	select {
	case <-g.renewed: // An earlier success must not hide a failure of this heartbeat.
	default:
	}
	closes := g.beginHeartbeat()
	value, steady := g.current()
	if steady {
		if renewed, err := g.renewAll(sending, closes); renewed {
			return err
		}
	}
	put, err := newSet(g.key, value, SetOptions{TTL: g.opts.TTL})
	if err != nil {
		return err
	}
	put.timeout = g.timeout()
	put.minimal = g.opts.ShortResponses
	if !slices.Contains(g.written, value) {
		g.written = append(g.written, value)
	}
	resp, err := g.client.do(sending, put)
	if err == nil {
		g.noteQuiet(resp.isQuiet, closes)
		g.noteAnswer(ctx, resp)
		g.written = []string{value}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.steady = err == nil && g.value == value
	return err
}

// noteAnswer passes on what the answer to a write says beside success.
func (g *Registration) noteAnswer(ctx context.Context, resp *Response) {
	if resp.Warning != "" {
		g.log.LogAttrs(ctx, slog.LevelWarn, "warning from the registry", slog.String("warning", resp.Warning))
	}
	if resp.Node == nil && g.opts.ShortResponses { // The entry was as it should be.
		return
	}
	if resp.PrevNode == nil && g.accepted && g.opts.OnRecreated != nil {
		g.opts.OnRecreated()
	}
	if prev := resp.PrevNode; prev != nil && g.accepted && g.opts.OnReplaced != nil && !slices.Contains(g.written, prev.Value) {
		g.opts.OnReplaced(prev.Value)
	}
}

// timeout bounds one attempt at one node, so that a heartbeat is with another node when the next one is due. A node that hangs is left in
// half of that time.
func (g *Registration) timeout() time.Duration {
	return min(g.client.timeout, max(g.opts.Interval, minHeartbeatTimeout))
}

// wait is the time to the next heartbeat: the interval, or less while the entry is in danger or may have a question.
func (g *Registration) wait() time.Duration {
	if g.failures > 0 {
		return min(pause(g.failures), g.opts.Interval)
	}
	if g.isWoken() {
		return g.wakeDelay()
	}
	return jitter(g.opts.Interval, heartbeatJitter)
}

// note counts the outcome of a heartbeat and logs it when it differs from the last one.
func (g *Registration) note(ctx context.Context, err error) {
	g.opts.OnHeartbeat(err)
	switch {
	case err != nil:
		g.failures++
		level := slog.LevelDebug
		if g.failures == 1 {
			level = slog.LevelWarn
		}
		g.log.LogAttrs(ctx, level, "heartbeat failed", errAttr(err))
		return
	case !g.accepted:
		g.accepted = true
		g.log.LogAttrs(ctx, slog.LevelInfo, "registered", slog.Duration("ttl", g.opts.TTL))
		if g.opts.OnRegistered != nil {
			g.opts.OnRegistered()
		}
	case g.failures > 0:
		g.log.LogAttrs(ctx, slog.LevelInfo, "heartbeat recovered", slog.Int("failures", g.failures))
	}
	g.failures = 0
}

// Remove deletes the entry if it is still this one: an entry that another process has taken over stays. It tries until a node says
// that the entry is gone or another's, or until the time-out of the options. Call it after KeepAlive has returned.
func (g *Registration) Remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, g.opts.DeregisterTimeout)
	defer cancel()
	for _, value := range g.written {
		if err := g.removeValue(ctx, value); err != nil {
			return fmt.Errorf("client: deregister %s: %w", g.key, err)
		}
	}
	if len(g.written) > 0 {
		g.log.LogAttrs(ctx, slog.LevelInfo, "deregistered")
	}
	g.written = nil
	return nil
}

// removeValue deletes the entry if it has this value. That it is gone, or has another value, is as good as success, so the request
// can be repeated, unlike other conditional ones.
func (g *Registration) removeValue(ctx context.Context, value string) error {
	request, err := newDelete(g.key, DeleteOptions{PrevValue: value})
	if err != nil {
		return err
	}
	request.repeatable, request.timeout = true, g.timeout()
	for n := 1; ; n++ {
		_, err := g.client.do(ctx, request)
		switch {
		case err == nil || IsNotFound(err) || IsTestFailed(err):
			return nil
		case !IsUnavailable(err), sleep(ctx, pause(n)) != nil:
			return err
		}
	}
}
