// Package docker finds services among the containers of Docker or Podman, by their labels. It only reads. It makes four kinds of requests, so
// it speaks plain HTTP.
package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/sleep"
	"rollcall/internal/register/agent"
)

const (
	// listInterval is the time between two listings when no event comes.
	listInterval = 10 * time.Second
	// podmanInterval replaces it for Podman, which sends no event when a container begins to stop.
	podmanInterval = 500 * time.Millisecond
	// settlePause is the time until the second listing after an event, since engines send some events before their listings change. It
	// doubles with each further listing.
	settlePause = 50 * time.Millisecond
	// requestTimeout bounds a request that is no stream.
	requestTimeout = 10 * time.Second
	// inspectTimeout bounds a request for which events wait.
	inspectTimeout = time.Second
	// retryPause is the least time between the starts of two attempts to reach the engine.
	retryPause = 250 * time.Millisecond
	// shutdownTimeout is how long an agent that stops waits for containers that stop with it. Docker kills it after 10 seconds.
	shutdownTimeout = 9 * time.Second
)

// DefaultAddress is that of Docker's usual socket.
const DefaultAddress = "unix:///var/run/docker.sock"

// An Engine is the Docker of this machine.
type Engine struct {
	// Faults gets the failures of the engine, and the containers that cannot be registered. It may be nil.
	Faults *faults.Set
	// Exit ends the agent, so that Docker restarts its container with the current socket. It may be nil.
	Exit func(cause error)

	client *http.Client
	log    *slog.Logger
	socket mountedSocket

	containers inventory
	own        netip.Addr
	hasListed  bool
	failure    error  // of the latest request
	endBridge  func() // ends the latest [inventory.bridgeRestart]
}

// New returns the engine at an address as in DOCKER_HOST; empty is the usual socket. The settings are for what labels do not say.
func New(address string, base agent.Settings, log *slog.Logger) (*Engine, error) {
	network, place, _ := strings.Cut(cmp.Or(address, DefaultAddress), "://")
	if network != "unix" && network != "tcp" {
		return nil, fmt.Errorf("DOCKER_HOST=%s: must be unix://PATH or tcp://HOST:PORT", address)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, place)
	}
	// An engine that shuts down may still answer on an open connection. Only a new one shows that it stays.
	client := &http.Client{Transport: &http.Transport{DialContext: dial, ResponseHeaderTimeout: requestTimeout, DisableKeepAlives: true}}
	containers := inventory{base: newTemplate(base), log: log, running: map[string]instance{}, stopping: map[string]time.Time{}}
	e := &Engine{client: client, log: log, containers: containers, endBridge: func() {}}
	if network == "unix" {
		e.socket = mountedSocket{path: place, proc: "/proc", delay: restartDelay}
	}
	return e, nil
}

// AsJoined treats containers like the other services of a joined host: they register below /services, and drain when the agent stops.
func (e *Engine) AsJoined() { e.containers.base.asJoined = true }

// List returns the services of the containers that run now, and why others have none. Do not call it beside [Engine.Follow].
func (e *Engine) List(ctx context.Context) (services []agent.Settings, warning string, err error) {
	a, stream, err := connect(ctx, e.client)
	if err != nil {
		return nil, "", err
	}
	defer stream.Close()
	a.own = e.ownAddress(ctx)
	l := a.list(ctx, false)
	e.containers.update(ctx, l.containers)
	if fault := e.containers.fault(); fault != nil {
		warning = fault.Error()
	}
	return e.containers.report().Services, warning, l.err
}

// Follow reports the containers whenever they may have changed. While the engine is away, only their weights change.
//
// An engine that shuts down stops the agent together with the other containers, and reassigns their ports when it starts. So after ctx has
// ended, Follow continues until the containers that stop have ended, for shutdownTimeout at most.
func (e *Engine) Follow(ctx context.Context, found chan<- agent.Found) {
	shutdownCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer func() { e.endBridge() }()
	context.AfterFunc(ctx, func() { time.AfterFunc(shutdownTimeout, cancel) })
	for ctx.Err() == nil {
		began := time.Now()
		err := e.follow(shutdownCtx, ctx.Done(), found)
		if err != nil && e.socket.isStale() {
			err = errStaleSocket
			if e.Exit != nil && e.socket.needsRestart() {
				e.Exit(err)
			}
		}
		e.noteAnswer(ctx, err)
		sleep.For(ctx, retryPause-time.Since(began))
	}
}

// noteAnswer logs the first failure in a row, and that the socket has become stale.
func (e *Engine) noteAnswer(ctx context.Context, err error) {
	isNews := e.failure == nil || errors.Is(err, errStaleSocket) && !errors.Is(e.failure, errStaleSocket)
	if err != nil && isNews && ctx.Err() == nil {
		e.log.WarnContext(ctx, "Docker is unreachable; keeping the current container registrations", "error", err)
	}
	e.failure = err
	e.Faults.Note(faults.Source, "Docker", err)
}

// An event is what has happened to a container.
type event struct {
	Action string
	Actor  struct {
		ID         string
		Attributes map[string]string // its labels, and the signal
	}
}

// follow reports the containers until the stream of events ends, or the agent may exit after stop was closed.
func (e *Engine) follow(parent context.Context, stop <-chan struct{}, found chan<- agent.Found) error {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	a, stream, err := connect(ctx, e.client)
	if err != nil {
		return err
	}
	defer stream.Close()
	a.own = e.ownAddress(ctx)
	e.socket.learn(ctx, a)
	first := a.list(ctx, !e.hasListed || a.isPodman) // Podman counts a container that is stopping as stopped.
	if first.err != nil {
		return first.err
	}
	e.endBridge()
	if !e.hasListed {
		e.containers.inherit(first.containers)
	}
	e.hasListed = true
	e.noteAnswer(ctx, nil)
	clear(e.containers.stopping) // They may have started again while the engine was away.
	e.containers.catchUp(first.containers)
	e.containers.update(ctx, first.containers)
	events := make(chan event, 256)
	go readEvents(ctx, stream, events)
	err = e.watch(ctx, a, stop, events, found)
	e.endBridge = e.containers.bridgeRestart(parent, found)
	return err
}

// ownAddress returns what {ip} is, or the zero address.
func (e *Engine) ownAddress(ctx context.Context) netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	if ip, err := e.containers.base.Address(ctx); err == nil {
		e.own = ip
	}
	return e.own
}

// watch lists the containers after each event. Events do not wait for that: an engine that shuts down still sends them, while requests fail
// or hang.
func (e *Engine) watch(ctx context.Context, a *api, stop <-chan struct{}, events <-chan event, found chan<- agent.Found) error {
	var (
		answer      chan listing // of the listing under way, or nil
		died        []string     // since that listing began
		afterStop   bool         // that listing began after stop was closed
		engineStays bool         // such a listing has succeeded
		isPlanned   bool         // next was set since that listing began
	)
	pause := settlePause
	next := time.NewTimer(pause)
	defer next.Stop()
	for {
		e.Faults.Note(faults.Config, "labels", e.containers.fault())
		select {
		case found <- e.containers.report():
		case <-ctx.Done():
			return ctx.Err()
		}
		if stop == nil && (len(e.containers.running) == 0 || engineStays && !e.containers.anyStopping()) {
			return nil
		}
		due := next.C
		if answer != nil {
			due = nil
		}
		select {
		case one, open := <-events:
			if !open {
				return errors.New("the event stream was closed")
			}
			if e.note(ctx, a, one); one.Action == "die" {
				died = append(died, one.Actor.ID)
			}
			pause, isPlanned = settlePause, true
			next.Reset(0)
		case <-due:
			answer, died, afterStop, isPlanned = make(chan listing, 1), nil, stop == nil, false
			go func(answer chan<- listing) { answer <- a.list(ctx, false) }(answer)
		case l := <-answer:
			answer, engineStays = nil, afterStop && l.err == nil
			if e.noteAnswer(ctx, l.err); l.err != nil {
				next.Reset(retryPause)
				continue
			}
			if !isPlanned {
				next.Reset(pause)
				pause = min(2*pause, a.interval())
			}
			e.containers.update(ctx, slices.DeleteFunc(l.containers, func(c container) bool { return slices.Contains(died, c.ID) }))
		case <-stop:
			stop, isPlanned = nil, true
			next.Reset(retryPause) // Compose signals the other containers at about the same time.
		}
	}
}

// readEvents passes on the events of labelled containers. It closes the channel at the end of the stream.
func readEvents(ctx context.Context, stream io.Reader, events chan<- event) {
	defer close(events)
	for decoder := json.NewDecoder(stream); ; {
		var one event
		if decoder.Decode(&one) != nil {
			return
		}
		if _, isLabelled := one.Actor.Attributes[serviceLabel]; !isLabelled {
			continue
		}
		select {
		case events <- one:
		case <-ctx.Done():
		}
	}
}

// note records that a container starts, stops or has ended.
func (e *Engine) note(ctx context.Context, a *api, one event) {
	switch id := one.Actor.ID; {
	case one.Action == "start":
		delete(e.containers.stopping, id)
	case one.Action == "die":
		e.containers.stopping[id] = time.Now()
		e.containers.end(id)
	case one.Action == "kill" && e.stopsBy(ctx, a, id, one.Actor.Attributes["signal"]):
		e.containers.stopping[id] = time.Now()
	}
}

// stopsBy reports whether the signal with a number stops a container. Others have it read its settings again, for example.
func (e *Engine) stopsBy(ctx context.Context, a *api, id, number string) bool {
	n, _ := strconv.Atoi(number)
	signal := syscall.Signal(n)
	if signal == syscall.SIGTERM || signal == syscall.SIGKILL {
		return true
	}
	var c details
	if e.failure == nil {
		inspecting, cancel := context.WithTimeout(ctx, inspectTimeout)
		defer cancel()
		var err error
		if c, err = a.inspect(inspecting, id); errors.Is(err, context.DeadlineExceeded) {
			e.noteAnswer(ctx, err)
		}
	}
	if c.Config.StopSignal == "" {
		return false // If it stops after all, the event "die" follows.
	}
	return c.Config.StopSignal == number || "SIG"+strings.TrimPrefix(strings.ToUpper(c.Config.StopSignal), "SIG") == unix.SignalName(signal)
}
