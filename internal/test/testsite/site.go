// Package testsite is the kit for tests and benchmarks with real programs: a cluster on the loopback ([Site]), load balancers ([Balancer]),
// an application for its hosts ([App]), and [Visitors].
//
// Its files are those of the quick start: it runs "registry init" and "registry join" with a root directory for each machine, and starts the
// commands that they print. So it works with any build of the program. The set-up by hand is a variant.
package testsite

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/registry/client"
)

// Options describe a [Site].
type Options struct {
	// Program is the name or path of the build. Default: registry.
	Program string
	// ByHand selects the manual set-up: no TLS, no access rules, no routes, and each service's directory at the top.
	ByHand bool
	// Static joins each machine with a token of its own. Default: one reusable token for each role, as in a launch template.
	Static bool
	// Nodes is their number. Default: 1.
	Nodes int
	// Places has one for each node, or none. Default: free ports at 127.0.0.1.
	Places []Place
	// Services are known from the start; by hand there are no others. The first gets the requests without a route. Default: web, and by
	// hand frontends.
	Services []string
	// Dir holds the machines, and is left to the caller. Default: a temporary one.
	Dir string
	// Log gets the output of nodes, lbsyncs and agents. Default: a file for each in its machine's var/log.
	Log io.Writer
	// Env has further variables for all machines.
	Env []string
}

// A Site is a running cluster, and the machines that have joined it. Machines may join concurrently.
type Site struct {
	Nodes    []*Node
	Services []string
	// Client is an administrator's, and knows all nodes. TLS are its settings; nil by hand.
	Client *client.Client
	TLS    *tls.Config

	options Options
	setup   setup
	dir     string

	mu      sync.Mutex
	running []*Service // guarded by mu
}

// A setup writes the files of machines, and prepares their services.
type setup interface {
	// prefix returns the directory of a service in the registry.
	prefix(service string) string
	node(ctx context.Context, n *Node) error
	haproxy(ctx context.Context, b *Balancer) error
	nginx(ctx context.Context, b *Balancer) error
	host(ctx context.Context, h *Host) error
}

// Start starts the nodes, and returns when all are ready.
func Start(ctx context.Context, o Options) (_ *Site, err error) {
	s := &Site{options: o, Services: o.Services}
	service := "web"
	if s.setup = (&joined{site: s}); o.ByHand {
		s.setup, service = byHand{s}, "frontends"
	}
	if len(s.Services) == 0 {
		s.Services = []string{service}
	}
	if s.options.Program, err = exec.LookPath(cmp.Or(o.Program, "registry")); err != nil {
		return nil, err
	}
	if s.dir, err = os.MkdirTemp(o.Dir, "site"); err != nil { // The path of a socket must be short.
		return nil, err
	}
	for i := 0; i < max(1, o.Nodes) && err == nil; i++ {
		err = s.addNode(ctx)
	}
	if err == nil {
		s.Client, err = client.New(s.Endpoints(), client.Options{TLS: s.TLS})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, s.Logs()), s.Close())
	}
	return s, nil
}

// Close kills all services, and removes a temporary directory.
func (s *Site) Close() error {
	if s.Client != nil {
		s.Client.Close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, service := range slices.Backward(s.running) {
		service.Kill()
		service.closeLog()
	}
	if s.options.Dir != "" {
		return nil
	}
	return os.RemoveAll(s.dir)
}

// Prefix returns the directory of a service in the registry.
func (s *Site) Prefix(service string) string { return s.setup.prefix(service) }

// Endpoints returns the URLs of all nodes.
func (s *Site) Endpoints() (urls []string) {
	for _, n := range s.Nodes {
		urls = append(urls, n.URL)
	}
	return urls
}

// Command prepares a command of an administrator, who knows all nodes.
func (s *Site) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := s.Nodes[0].Command(ctx, args...)
	cmd.Env = append(cmd.Env, "ROLLCALL_ENDPOINTS="+strings.Join(s.Endpoints(), ","))
	return cmd
}

// Run runs such a command, and returns its output.
func (s *Site) Run(ctx context.Context, args ...string) (string, error) {
	return output(s.Command(ctx, args...))
}

func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), err
}

// Logs returns the log files of all machines.
func (s *Site) Logs() string {
	var b strings.Builder
	names, _ := fs.Glob(os.DirFS(s.dir), "*/var/log/*") // The pattern is valid.
	for _, name := range names {
		if text, err := os.ReadFile(filepath.Join(s.dir, name)); err == nil && len(text) > 0 {
			fmt.Fprintf(&b, "%s:\n%s", name, text)
		}
	}
	return b.String()
}

// await repeats a check while a service runs, until it passes.
func await(ctx context.Context, service *Service, check func() error) error {
	if err := repeat(ctx, service.HasEnded, check); err != nil {
		return fmt.Errorf("%v is not ready: %w", service.Args, err)
	}
	return nil
}

// repeat runs a check until it passes, for at most a minute.
func repeat(ctx context.Context, isHopeless func() bool, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		if isHopeless() || !sleep.For(ctx, 20*time.Millisecond) {
			return err
		}
	}
}
