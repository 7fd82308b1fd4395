package store

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"

	"github.com/go-chi/chi/v5"

	"rollcall/registry/httpapi"
)

// BareCommand is the first argument that makes this program the bare server instead of the benchmark.
const BareCommand = "bare"

// bareAnswers are the bodies that the bare server sends whatever it is asked: taken from the registry, so that they
// have the size of real ones.
type bareAnswers struct{ Get, Put []byte }

// bareLauncher starts this very program as the bare server, with the answers of the registry to a load.
func (b *bench) bareLauncher(ctx context.Context, registry *server, l load) (launcher, error) {
	self, err := os.Executable()
	if err != nil {
		return launcher{}, err
	}
	if err := fill(ctx, []*server{registry}, directorySize, l.in.put); err != nil {
		return launcher{}, err
	}
	var answers bareAnswers
	if answers.Get, err = registry.send(ctx, l.sample()); err != nil {
		return launcher{}, err
	}
	if answers.Put, err = registry.send(ctx, l.in.put(sampled)); err != nil {
		return launcher{}, err
	}
	text, err := json.Marshal(answers)
	if err != nil {
		return launcher{}, err
	}
	file := filepath.Join(b.Dir, "answers.json")
	return launcher{nameBare, b.Dir, "/health", func(s site, _ []site) []string {
		return []string{self, BareCommand, s.client, file}
	}, nil}, os.WriteFile(file, text, 0o644)
}

// Bare serves the answers of a file on a host:port until ctx ends.
func Bare(ctx context.Context, listen, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var answers bareAnswers
	if err := json.Unmarshal(text, &answers); err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return err
	}
	// The registry's own server: its time-outs cost timers on each request.
	srv := httpapi.NewServer(bareHandler(answers), slog.New(slog.DiscardHandler))
	context.AfterFunc(ctx, func() { _ = srv.Close() })
	if err := srv.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

// bareHandler is the least that a keys API on chi can be: it finds the route, takes the body in, sends bytes.
func bareHandler(answers bareAnswers) http.Handler {
	router := chi.NewRouter()
	router.Get("/health", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	router.Get("/v2/keys/*", func(w http.ResponseWriter, _ *http.Request) { sendFixed(w, answers.Get) })
	router.Put("/v2/keys/*", func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		sendFixed(w, answers.Put)
	})
	return router
}

func sendFixed(w http.ResponseWriter, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // The client went away; wrk counts that.
}
