// Package ui serves the nodes' status page on loopback, read-only, with the credential of a client.
//
// A random first path segment keeps other local users out. It is no cookie, because browsers send those to every port of a host. No
// browser is started, because other users could read its arguments. No header of the browser reaches a node.
package ui

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"rollcall/internal/server/page"
	"rollcall/registry/client"
)

// A Server shows the page to those who know its URL.
type Server struct {
	client   *client.Client
	listener net.Listener
	secret   string
}

// Listen checks that a node shows the page to the client, and opens a port on loopback; 0 is any free one.
func Listen(ctx context.Context, c *client.Client, port uint16) (*Server, error) {
	answer, err := c.Page(ctx, "", nil)
	if err != nil {
		return nil, explain(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s has no status page; check --endpoints", c.Preferred())
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return nil, fmt.Errorf("%w; choose another --local-port", err)
	}
	return &Server{client: c, listener: listener, secret: rand.Text()}, nil
}

// Addr returns the IP:PORT of the server.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// URL returns the address of the page, with the secret.
func (s *Server) URL() string { return "http://" + s.Addr() + "/" + s.secret + "/ui" }

// Serve runs until ctx ends.
func (s *Server) Serve(ctx context.Context) error {
	server := &http.Server{Handler: http.HandlerFunc(s.handle), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(s.listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// pagePaths are all that a browser can ask of the nodes.
var pagePaths = regexp.MustCompile(`^ui(|/events|/host|/host/events|/balancer|/assets/\w[\w.-]*)$`)

func (s *Server) handle(w http.ResponseWriter, r *http.Request) {
	setHeaders(w.Header())
	secret, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch {
	case !isLoopback(r.Host) || isFromOtherSite(r):
		http.Error(w, "Refused: open this page directly, at 127.0.0.1 or localhost.", http.StatusForbidden)
	case subtle.ConstantTimeCompare([]byte(secret), []byte(s.secret)) != 1:
		http.Error(w, `Open the whole URL that "registry ui" has printed. It changes with each start.`, http.StatusForbidden)
	case r.Method != http.MethodGet || !pagePaths.MatchString(path):
		http.Error(w, `"registry ui" only shows the status page. Make changes with commands such as "registry drain".`, http.StatusForbidden)
	case strings.HasSuffix(path, "/events"):
		s.stream(r.Context(), w, strings.TrimPrefix(path, "ui"), queryOf(r))
	default:
		s.show(r.Context(), w, strings.TrimPrefix(path, "ui"), queryOf(r))
	}
}

func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", page.Policy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
}

// isLoopback refuses the names of DNS rebinding. It accepts any port, because a tunnel may have another one.
func isLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return name == "localhost" || net.ParseIP(name).IsLoopback()
}

// isFromOtherSite reports whether another page makes a request for itself. A link may lead here, as in a terminal that runs in a browser.
func isFromOtherSite(r *http.Request) bool {
	if origin := r.Header.Get("Origin"); origin != "" && origin != "http://"+r.Host {
		return true
	}
	site := r.Header.Get("Sec-Fetch-Site")
	return (site == "cross-site" || site == "same-site") && r.Header.Get("Sec-Fetch-Dest") != "document"
}

// queryOf returns the query for the node.
func queryOf(r *http.Request) url.Values {
	query := r.URL.Query()
	query.Set(page.ReadOnly, "true")
	if r.Header.Get("Last-Event-ID") != "" {
		query.Del(shownView)
	}
	return query
}

// show relays a document or an asset.
func (s *Server) show(ctx context.Context, w http.ResponseWriter, path string, query url.Values) {
	answer, err := s.client.Page(ctx, path, query)
	if err != nil {
		http.Error(w, "Error: "+explain(err).Error(), http.StatusBadGateway)
		return
	}
	defer answer.Body.Close()
	if answer.Request.Response != nil { // The node has redirected, which it does only to the overview.
		w.Header().Set("Location", "/"+s.secret+"/ui")
		w.WriteHeader(http.StatusSeeOther)
		return
	}
	w.Header().Set("Content-Type", answer.Header.Get("Content-Type"))
	w.WriteHeader(answer.StatusCode)
	if _, err := io.Copy(w, answer.Body); err != nil {
		panic(http.ErrAbortHandler) // The browser must not take a part for the whole.
	}
}

func isRefusal(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Code == client.CodeUnauthorized
}

// explain adds the remedy to a refusal.
func explain(err error) error {
	if !isRefusal(err) {
		return err
	}
	return fmt.Errorf(`the credential is missing, expired or revoked; run "registry token create --role reader" on a node, `+
		`and start "registry ui" with that token in ROLLCALL_TOKEN: %w`, err)
}
