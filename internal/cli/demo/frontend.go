package demo

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path"
	"time"

	"rollcall/internal/register/agent"
)

// frontend is a web server that registers itself, as "registry register" does for a real one.
type frontend struct {
	// Key is that of its entry.
	Key      string
	listener net.Listener
	service  *agent.Service
	crash    chan struct{} // POST /crash: gone without a word.
	leave    chan struct{} // POST /leave: gone in good order.
}

func newFrontend(ctx context.Context, key, registry string, log *slog.Logger) (*frontend, error) {
	f := &frontend{Key: key, crash: make(chan struct{}, 1), leave: make(chan struct{}, 1)}
	var err error
	if f.listener, err = new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0"); err != nil {
		return nil, err
	}
	settings := agent.Defaults()
	settings.Endpoints, settings.Key, settings.Value, settings.TTL = []string{registry}, key, f.listener.Addr().String(), ttl
	settings.DrainTimeout = ttl // Without HAProxy, lbsync never lets go.
	settings.Check.Target, settings.Check.Interval = f.URL(), checkInterval
	f.service, err = agent.New(settings, log)
	return f, err
}

// URL is where the frontend answers by itself.
func (f *frontend) URL() string { return "http://" + f.listener.Addr().String() }

// run serves and heartbeats until ctx ends. A frontend that has crashed or left waits for that in silence.
func (f *frontend) run(ctx context.Context) error {
	server := &http.Server{Handler: f.handler(), ReadHeaderTimeout: 5 * time.Second}
	served := make(chan error, 1)
	go func() { served <- server.Serve(f.listener) }()

	registration, end := context.WithCancelCause(ctx)
	defer end(nil)
	left := make(chan struct{})
	go func() {
		defer close(left)
		f.service.Run(registration, ctx) // At the end of ctx nobody waits for the balancer.
	}()

	var err error
	select {
	case <-ctx.Done():
		<-left
		err = shutDown(ctx, server)
	case <-f.leave:
		end(nil)
		<-left
		err = shutDown(ctx, server)
	case <-f.crash:
		end(agent.ErrLeaveEntry)
		err = shutDown(ctx, server)
		<-left
	case err := <-served:
		return err
	}
	<-ctx.Done()
	return err
}

// shutDown lets the answers under way go out, also after the end of ctx.
func shutDown(ctx context.Context, server *http.Server) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := server.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return server.Close()
}

func (f *frontend) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "Hello from %s at %s\n", path.Base(f.Key), f.listener.Addr())
	})
	mux.HandleFunc("POST /crash", f.end(f.crash, "%s has crashed: its entry expires within %v.\n"))
	mux.HandleFunc("POST /leave", f.end(f.leave, "%s is draining: its entry is removed as soon as the load balancer stops using it, not after %v.\n"))
	return mux
}

// end answers, and has run see the signal.
func (f *frontend) end(signal chan<- struct{}, format string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		fmt.Fprintf(w, format, path.Base(f.Key), ttl)
		select {
		case signal <- struct{}{}:
		default: // It is ending already.
		}
	}
}
