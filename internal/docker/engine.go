// Package docker finds services among the containers of a Docker engine, by their labels. It only reads. It makes three kinds of requests, so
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
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/agent"
	"rollcall/internal/faults"
	"rollcall/lbsync/timing"

	"golang.org/x/sys/unix"
)

const (
	// listInterval is the time between two listings when no event comes.
	listInterval = 10 * time.Second
	// requestTimeout bounds a request that is no stream.
	requestTimeout = 10 * time.Second
	// inspectTimeout bounds a request for which events wait.
	inspectTimeout = time.Second
	// retryPause is the time between two attempts to reach the engine.
	retryPause = 250 * time.Millisecond
	// shutdownTimeout is how long an agent that stops waits for containers that stop with it. Docker kills it after 10 seconds.
	shutdownTimeout = 9 * time.Second
)

// An Engine is the Docker of this machine.
type Engine struct {
	// Faults gets the failures of the engine, and the containers that cannot be registered. It may be nil.
	Faults *faults.Set

	client *http.Client
	log    *slog.Logger

	containers inventory
	hasListed  bool
	isAway     bool
}

// New returns the engine at an address as in DOCKER_HOST; empty is the usual socket. The settings are for what labels do not say.
func New(address string, base agent.Settings, log *slog.Logger) (*Engine, error) {
	network, place, _ := strings.Cut(cmp.Or(address, "unix:///var/run/docker.sock"), "://")
	if network != "unix" && network != "tcp" {
		return nil, fmt.Errorf("DOCKER_HOST=%s: must be unix://PATH or tcp://HOST:PORT", address)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, place)
	}
	// An engine that shuts down may still answer on an open connection. Only a new one shows that it stays.
	client := &http.Client{Transport: &http.Transport{DialContext: dial, ResponseHeaderTimeout: requestTimeout, DisableKeepAlives: true}}
	containers := inventory{base: base, log: log, running: map[string]instance{}, stopping: map[string]time.Time{}}
	return &Engine{client: client, log: log, containers: containers}, nil
}

// Follow reports the containers whenever they may have changed. While the engine is away, it sends nothing.
//
// An engine that shuts down stops the agent together with the other containers, and reassigns their ports when it starts. So after ctx has
// ended, Follow continues until the containers that stop have ended, for shutdownTimeout at most.
func (e *Engine) Follow(ctx context.Context, found chan<- agent.Found) {
	shutdownCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(shutdownTimeout, cancel) })
	for ; ctx.Err() == nil; timing.Sleep(ctx, retryPause) {
		e.noteAnswer(ctx, e.follow(shutdownCtx, ctx.Done(), found))
	}
}

// noteAnswer logs the first failure in a row.
func (e *Engine) noteAnswer(ctx context.Context, err error) {
	if err != nil && !e.isAway && ctx.Err() == nil {
		e.log.WarnContext(ctx, "Docker does not answer, its containers stay as they are", "error", err)
	}
	e.isAway = err != nil
	e.Faults.Note(faults.Source, "Docker", err)
}

// An event is what has happened to a container.
type event struct {
	Action string
	Actor  struct {
		ID         string
		Attributes struct{ Signal string }
	}
}

// follow reports the containers until the stream of events ends, or the agent may exit after stop was closed.
func (e *Engine) follow(ctx context.Context, stop <-chan struct{}, found chan<- agent.Found) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const actions = `"start","kill","die","rename","pause","unpause","health_status"`
	stream, err := e.open(ctx, "/events?filters="+url.QueryEscape(`{"type":["container"],"label":["`+serviceLabel+`"],"event":[`+actions+`]}`))
	if err != nil {
		return err
	}
	defer stream.Close()
	first := e.list(ctx, !e.hasListed)
	if first.err != nil {
		return first.err
	}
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
	return e.watch(ctx, stop, events, found)
}

// watch lists the containers after each event. Events do not wait for that: an engine that shuts down still sends them, while requests fail
// or hang.
func (e *Engine) watch(ctx context.Context, stop <-chan struct{}, events <-chan event, found chan<- agent.Found) error {
	var (
		answer      chan listing // of the listing under way, or nil
		died        []string     // since that listing began
		afterStop   bool         // that listing began after stop was closed
		engineStays bool         // such a listing has succeeded
	)
	next := time.NewTimer(listInterval)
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
				return errors.New("the stream of events has ended")
			}
			if e.note(ctx, one); one.Action == "die" {
				died = append(died, one.Actor.ID)
			}
			next.Reset(0)
		case <-due:
			answer, died, afterStop = make(chan listing, 1), nil, stop == nil
			go func(answer chan<- listing) { answer <- e.list(ctx, false) }(answer)
			next.Reset(listInterval)
		case l := <-answer:
			answer, engineStays = nil, afterStop && l.err == nil
			if e.noteAnswer(ctx, l.err); l.err != nil {
				next.Reset(retryPause)
				continue
			}
			e.containers.update(ctx, slices.DeleteFunc(l.containers, func(c container) bool { return slices.Contains(died, c.ID) }))
		case <-stop:
			stop = nil
			next.Reset(retryPause) // Compose signals the other containers at about the same time.
		}
	}
}

// readEvents closes the channel at the end of the stream.
func readEvents(ctx context.Context, stream io.Reader, events chan<- event) {
	defer close(events)
	for decoder := json.NewDecoder(stream); ; {
		var one event
		if decoder.Decode(&one) != nil {
			return
		}
		select {
		case events <- one:
		case <-ctx.Done():
		}
	}
}

// note records that a container starts, stops or has ended.
func (e *Engine) note(ctx context.Context, one event) {
	switch id := one.Actor.ID; {
	case one.Action == "start":
		delete(e.containers.stopping, id)
	case one.Action == "die":
		e.containers.stopping[id] = time.Now()
		e.containers.end(id)
	case one.Action == "kill" && e.stopsBy(ctx, id, one.Actor.Attributes.Signal):
		e.containers.stopping[id] = time.Now()
	}
}

// stopsBy tells whether the signal with a number stops a container. Others have it read its settings again, for example.
func (e *Engine) stopsBy(ctx context.Context, id, number string) bool {
	n, _ := strconv.Atoi(number)
	signal := syscall.Signal(n)
	if signal == syscall.SIGTERM || signal == syscall.SIGKILL {
		return true
	}
	var c struct{ Config struct{ StopSignal string } }
	if !e.isAway {
		inspecting, cancel := context.WithTimeout(ctx, inspectTimeout)
		defer cancel()
		if err := e.get(inspecting, "/containers/"+id+"/json", &c); errors.Is(err, context.DeadlineExceeded) {
			e.noteAnswer(ctx, err)
		}
	}
	if c.Config.StopSignal == "" {
		return false // If it stops after all, the event "die" follows.
	}
	return c.Config.StopSignal == number || "SIG"+strings.TrimPrefix(strings.ToUpper(c.Config.StopSignal), "SIG") == unix.SignalName(signal)
}

type listing struct {
	containers []container
	err        error
}

// list returns the labelled containers.
func (e *Engine) list(ctx context.Context, withStopped bool) (l listing) {
	query := url.Values{"all": {strconv.FormatBool(withStopped)}, "filters": {`{"label":["` + serviceLabel + `"]}`}}
	l.err = e.get(ctx, "/containers/json?"+query.Encode(), &l.containers)
	return l
}

func (e *Engine) get(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := e.open(ctx, path)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(into)
}

func (e *Engine) open(ctx context.Context, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://docker"+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("%s: HTTP status %s", req.URL.Path, resp.Status)
	}
	return resp.Body, nil
}
