package agent

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/systemd"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/register/cloud"
	"rollcall/internal/register/transport"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// readyTimeout is how long systemd waits at most for the services to be registered. Units that start after this one go on then.
const readyTimeout = 10 * time.Second

// A Host runs the services of one machine.
type Host struct {
	// Load returns the settings of all services. Keys must differ.
	Load func() ([]Settings, error)
	// Dir is the directory that they are in, and Invalid says which of its files the latest Load could not use. Both may be zero.
	Dir     string
	Invalid func() string
	// Reload has the settings loaded again for each value.
	Reload <-chan os.Signal
	// Find reports the services that there are beside those of Load, whenever they change. It returns soon after ctx has ended. It may be nil.
	Find func(ctx context.Context, found chan<- Found)
	// FindBase are the settings that Find starts from. Their certificate is renewed even while it finds nothing.
	FindBase Settings
	Notify   *systemd.Notifier
	Log      *slog.Logger
	// Machine says when all services have to leave. nil is never.
	Machine cloud.Machine
	// Left, if not nil, is called when they have left for that reason. Its context ends if they return.
	Left func(ctx context.Context) error
	// Token proves to the nodes who the host is. It may be nil.
	Token *cloud.Token
	// Checks counts them by key and result. nil counts none.
	Checks *prometheus.CounterVec
	// Faults gets what the agent fails to do. nil is a set of its own.
	Faults *faults.Set
	// Version is the program's version, which a joined host reports.
	Version string
	// MetricsAddr is the open port that the nodes list for Prometheus. It may be nil.
	MetricsAddr net.Addr
	// Dial opens the connections to the nodes, so that a benchmark or a simulation can run many hosts. nil is the machine's network.
	Dial transport.Dial
	// Transport carries the requests to the nodes in tests. nil is the network.
	Transport http.RoundTripper

	departureID string // for tests; empty is a random one each time

	renewer   *enroll.Renewer
	settings  []Settings            // of all services, as they were loaded last
	found     []Settings            // the last ones of Find
	clients   map[string]connection // of these services
	services  map[string]*running   // by key
	dirs      sync.Map              // the directory for each name of a service
	troubles  troubles
	group     sync.WaitGroup
	notice    string             // why the machine has to leave, empty if it stays
	isWarming bool               // whether it has started only to wait in a warm pool
	comeBack  context.CancelFunc // ends the context of Left
}

// running is a service that runs, or one that ends.
type running struct {
	*Service
	end   context.CancelCauseFunc
	hurry context.CancelFunc // ends the patience of an end
	done  chan struct{}
	ended bool // end was called
}

// Run runs the services until ctx ends and they have left the registry. See [Service.Run] for patience. An error is about the settings
// at the start. Later faulty settings are logged, and the previous ones stay in use.
func (h *Host) Run(ctx, patience context.Context) error {
	h.services = map[string]*running{}
	if h.Faults == nil { // The caller may be reading its own.
		h.Faults = &faults.Set{}
	}
	if h.Token != nil {
		fresh, stop := context.WithCancel(patience)
		defer stop()
		go h.Token.Run(fresh)
	}
	h.renewer = enroll.NewRenewer(h.Log, h.Faults)
	h.renewer.Version = h.Version
	h.renewer.Agent = h.Dir
	h.renewer.WillReturn = systemd.WillReturn
	h.troubles.renewer = h.renewer
	h.troubles.stopping = ctx.Done()
	h.renewer.Announce(pki.Host, h.MetricsAddr)
	defer h.renewer.Start(patience)()
	notices := h.followMachine(ctx)
	if err := h.load(ctx, patience); err != nil {
		return err
	}
	started := time.Now()
	reload, newNodes, found, ending := h.Reload, h.renewer.NewNodes(), h.find(ctx), ctx.Done()
	var hurry, done <-chan struct{}
	for {
		if ending == nil && found == nil && done == nil {
			done = h.finish()
		}
		select {
		case <-reload:
			h.Notify.Reload(func() {
				h.noteSettings(ctx, "reload", h.load(ctx, patience))
			})
		case <-newNodes:
			h.clients = nil
			h.noteSettings(ctx, "nodes", h.apply(ctx, patience, h.settings))
		case f, open := <-found:
			if !open {
				found = nil
			} else {
				h.noteSettings(ctx, "containers", h.applyFound(ctx, patience, f))
			}
		case <-h.Notify.C():
			registered, all := h.count()
			status := fmt.Sprintf("%d of %d services are registered", registered, all)
			if h.notice != "" {
				status += noticeLabel + h.notice
			}
			h.Notify.Alive(status + faults.Summary(h.Faults.Lines(faults.Kinds()...)))
			if registered == all || h.isWarming || time.Since(started) > readyTimeout {
				h.Notify.SetReady()
			}
		case notice := <-notices:
			h.obey(ctx, patience, notice)
		case <-ending:
			reload, newNodes, notices, ending, hurry = nil, nil, nil, nil, patience.Done()
			h.Notify.Stopping()
		case <-hurry:
			found, hurry = nil, nil
		case <-done:
			return nil
		}
	}
}

// noteSettings takes the outcome of a change of the settings.
func (h *Host) noteSettings(ctx context.Context, subject string, err error) {
	if h.Faults.Note(faults.Config, subject, err); err != nil {
		h.Log.ErrorContext(ctx, "invalid settings; keeping the previous ones", "error", err)
	}
}

// finish ends the services that outlive the agent. The channel is closed when all services have ended.
func (h *Host) finish() <-chan struct{} {
	for _, r := range h.services {
		if r.OutlivesAgent {
			r.end(ErrLeaveEntry)
		}
	}
	done := make(chan struct{})
	go func() { h.group.Wait(); close(done) }()
	return done
}

// count returns how many services there are, and of how many the registry has accepted the latest heartbeat.
func (h *Host) count() (registered, all int) {
	for _, r := range h.services {
		if r.ended {
			continue
		}
		all++
		if r.isRegistered() && !h.Faults.Has(faults.Register, r.Key) {
			registered++
		}
	}
	return registered, all
}

// load has the services be as the settings say now.
func (h *Host) load(ctx, patience context.Context) error {
	all, err := h.Load()
	if h.Invalid != nil {
		h.renewer.Report(inventory.InvalidSettings, h.Invalid())
	}
	if err != nil {
		return err
	}
	if len(all) == 0 && h.Find == nil {
		h.Log.WarnContext(ctx, "no services to register")
	}
	h.clients = nil // Their files may have changed.
	return h.apply(ctx, patience, all)
}

// apply starts, changes and ends services as the settings say. None runs while the machine has to leave.
func (h *Host) apply(ctx, patience context.Context, all []Settings) error {
	wanted := map[string]*Service{}
	certs := map[client.TLSFiles][]string{h.FindBase.TLS: enroll.Endpoints(h.FindBase.TLS.Cert, h.FindBase.Endpoints)}
	for _, settings := range slices.Concat(all, h.found) {
		settings.Endpoints = enroll.Endpoints(settings.TLS.Cert, settings.Endpoints)
		certs[settings.TLS] = settings.Endpoints
		if wanted[settings.Key] != nil {
			return fmt.Errorf("two services have the same key %s", settings.Key)
		}
		s, err := newService(settings, h)
		if err != nil {
			return err
		}
		s.isWarming = h.isWarming
		wanted[settings.Key] = s
	}
	h.settings = all
	if h.notice != "" && !h.isWarming {
		clear(wanted)
	}
	for key, old := range h.services {
		if wanted[key] == nil {
			old.leave()
			select {
			case <-old.done:
				delete(h.services, key)
			default:
			}
		}
	}
	for key, s := range wanted {
		old := h.services[key]
		if old != nil && !old.ended && old.isWarming == s.isWarming && reflect.DeepEqual(old.Settings, s.Settings) {
			continue
		}
		if old != nil {
			old.end(ErrLeaveEntry)
			old.hurry()
			<-old.done
		}
		if old != nil && !old.ended && !old.isWarming { // Another value or check does not interrupt the service.
			s.status = old.status
		}
		h.services[key] = h.start(ctx, patience, s)
	}
	h.renewer.Share(h.links())
	h.renewer.Use(certs)
	return nil
}

// leave has a service leave the registry.
func (r *running) leave() {
	r.ended = true
	r.end(nil)
}

func (h *Host) start(ctx, patience context.Context, s *Service) *running {
	r := &running{Service: s, done: make(chan struct{})}
	if s.OutlivesAgent {
		ctx = context.WithoutCancel(ctx) // Run ends it.
	}
	ctx, r.end = context.WithCancelCause(ctx)
	patience, r.hurry = context.WithCancel(patience)
	h.group.Go(func() {
		defer close(r.done)
		s.Run(ctx, patience)
		r.end(nil)
		r.hurry()
	})
	return r
}
