package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/haproxycerts"
	"rollcall/lbsync/internal/procs"
	"rollcall/registry/client"
)

// Fresh describes the setup of an HAProxy that has no frontend, listen or backend section yet, or of an nginx without sites.
// Empty paths default to Debian's.
type Fresh struct {
	// File is haproxy.cfg. It is never changed: frontend.cfg, pools.cfg and routes.map are created beside it.
	File string
	// ServiceFile has the arguments of HAProxy's service. On Red Hat, sysconfig/haproxy takes the place of default/haproxy.
	ServiceFile string
	// Config is the path of lbsync.yaml.
	Config string
	// StateDir and Name are the keys state_dir and name of lbsync.yaml.
	StateDir, Name string
	// Service receives the frontend's requests; empty is "web". Its hosts register in /services/SERVICE. Every other directory
	// in /services gets a backend, too.
	Service string
	// Bind is the frontend's address; empty is ":80". Without an IP, it includes IPv6 if the machine has that.
	Bind string
	// RealIP says which proxies pass on the visitor's address, and how, as the flag --real-ip of "registry join" does.
	// It also changes a frontend that exists. Empty leaves that as it is.
	RealIP string
	// Endpoints are the URLs of registry nodes. At least one.
	Endpoints []string
	// TLS are the files for https endpoints. They need not exist yet.
	TLS client.TLSFiles
}

var (
	// ErrNotFresh reports that the load balancer is not installed, or is configured already.
	ErrNotFresh = errors.New("no fresh HAProxy")
	// ErrNotInstalled accompanies [ErrNotFresh] if the program or its main file is missing.
	ErrNotInstalled = errors.New("is not installed")
)

// A notFreshError is [ErrNotFresh] for either load balancer.
type notFreshError struct{ error }

func (e notFreshError) Unwrap() []error { return []error{ErrNotFresh, e.error} }

func notFresh(kind, format string, args ...any) error {
	return notFreshError{fmt.Errorf("no fresh %s: %w", kind, fmt.Errorf(format, args...))}
}

// A FreshPlan is what remains to be done for a [Fresh] load balancer.
type FreshPlan struct {
	// Files are for the caller to write, in this order. Their directories may be missing. Only the service file can have content
	// already, which is kept.
	Files []File
	// Remove are the symbolic links that enable nginx's welcome page. The caller removes them first.
	Remove []string
	// Master is the pid of an nginx that is running already, or 0.
	Master int
	// Command starts it without systemd. HAProxy runs in the background if haproxy.cfg has "daemon", as on Debian. nginx does not.
	Command []string
	// HasRoutes is true if the frontend follows routes. That needs HAProxy 2.6.
	HasRoutes bool
}

// A File is the whole new content of a file, or an empty directory if its mode says so.
type File struct {
	Path    string
	Content []byte
	Mode    fs.FileMode
}

// Plan returns the files that are missing, after "haproxy -c" has accepted the result. It changes nothing, and can be repeated.
func (f Fresh) Plan(ctx context.Context) (*FreshPlan, error) {
	f.StateDir = cmp.Or(f.StateDir, usualStateDir)
	site, err := readFresh(f, "")
	if err != nil {
		return nil, err
	}
	return site.plan(ctx)
}

const (
	// usualStateDir is the one that the systemd unit of lbsync creates.
	usualStateDir = "/var/lib/rollcall/lbsync"
	// servicesDir has a directory for each service.
	servicesDir = dirs.Services
	// frontendHeader begins the frontend file.
	frontendHeader = haproxycerts.FrontendHeader
)

// A freshSite is a fresh HAProxy, with what an earlier run has written.
type freshSite struct {
	Fresh
	tokenFile string
	// program is HAProxy's name or path.
	program string
	// configs are the paths that HAProxy loads before the frontend and the pools, and own are the files there.
	configs []string
	own     []*ownFile
	service haproxyService
	// These have no text if they are missing.
	frontend, pools, config *ownFile
	// routesMap is the path of the map; empty without routes.
	routesMap string
	// ipv6Bind is the frontend's second address; empty for none.
	ipv6Bind string
}

// readFresh fills in the defaults and reads all files. It returns [ErrNotFresh] if there is something else to preserve.
func readFresh(f Fresh, tokenFile string) (*freshSite, error) {
	f.File = cmp.Or(f.File, haproxyFile)
	if err := f.complete(); err != nil {
		return nil, err
	}
	program, err := findProgram("HAProxy", f.File)
	if err != nil {
		return nil, err
	}
	s := &freshSite{Fresh: f, tokenFile: tokenFile, program: program}
	for _, step := range []func() error{s.readEarlierRun, s.readConfigs, s.checkFresh} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// complete fills in the defaults that all load balancers share.
func (f *Fresh) complete() error {
	f.Config = cmp.Or(f.Config, usualConfig)
	f.Service = cmp.Or(f.Service, "web")
	f.Bind = cmp.Or(f.Bind, ":80")
	return makeAbsolute(&f.File, &f.Config, &f.StateDir, &f.TLS.CACert, &f.TLS.Cert, &f.TLS.Key)
}

// checkOptions returns the address to listen on.
func (f *Fresh) checkOptions() (bind string, err error) {
	bind, err = haproxy.ParseBind(f.Bind)
	if err != nil {
		return "", fmt.Errorf("invalid bind address %q: use [IP]:PORT, such as :80 or 10.0.0.1:80", f.Bind)
	}
	if !pool.IsServiceName(f.Service) {
		return "", fmt.Errorf("invalid service name %q: use up to 63 of a-z, 0-9, _ and -, starting with a letter", f.Service)
	}
	return bind, nil
}

// findProgram returns the name or the path of "HAProxy" or "nginx", if that is installed with its main file.
func findProgram(kind, file string) (string, error) {
	name := strings.ToLower(kind)
	for _, program := range []string{name, "/usr/sbin/" + name} { // The PATH of a user may lack sbin.
		if _, err := exec.LookPath(program); err != nil {
			continue
		}
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
			return "", notFresh(kind, "%s %w: %s does not exist", kind, ErrNotInstalled, file)
		}
		return program, nil
	}
	return "", notFresh(kind, "%s %w", kind, ErrNotInstalled)
}

func (s *freshSite) readEarlierRun() error {
	var errs [3]error
	s.frontend, errs[0] = readOptional(filepath.Join(filepath.Dir(s.File), "frontend.cfg"))
	s.pools, errs[1] = readOptional(poolsPath(s.File))
	s.config, errs[2] = readOptional(s.Config)
	return cmp.Or(errs[:]...)
}

// readConfigs reads the files that HAProxy loads now, or will load at its next start.
func (s *freshSite) readConfigs() (err error) {
	usual := haproxyFile
	if s.ServiceFile != "" { // The caller has named this HAProxy's service.
		usual = s.File
	}
	if s.service, err = readService(s.ServiceFile, s.File, usual); err != nil {
		return err
	}
	for _, path := range slices.Concat([]string{s.File}, procs.FlagValues(s.service.args(), "-f"), s.service.running.Configs) {
		if path != s.frontend.path && path != s.pools.path && !slices.Contains(s.configs, path) {
			s.configs = append(s.configs, path)
		}
	}
	s.own, err = readLoaded(s.configs)
	return err
}

func (s *freshSite) checkFresh() error {
	files := s.own
	if s.config.text == "" && s.pools.text == "" && !isJoinedFrontend(s.frontend) {
		files = append(slices.Clone(files), s.frontend) // No earlier run has written it.
	}
	for _, one := range sectionsOf(files) {
		if one.IsProxy() {
			return fmt.Errorf("%w: %s already has %s %s", ErrNotFresh, one.file.path, one.Kind(), one.Name())
		}
	}
	if s.config.text != "" && !strings.Contains(s.config.text, s.pools.path) {
		return fmt.Errorf("%w: %s already exists and does not manage %s", ErrNotFresh, s.Config, s.pools.path)
	}
	return nil
}

func (s *freshSite) plan(ctx context.Context) (*FreshPlan, error) {
	bind, err := s.checkOptions()
	if err != nil {
		return nil, err
	}
	s.routesMap, s.ipv6Bind = s.findRoutesMap(ctx), findIPv6Bind(ctx, bind)
	service := s.service.loading(s.frontend.path, s.pools.path)
	files, err := s.missingFiles(service)
	if err != nil {
		return nil, err
	}
	if len(files) > 0 {
		if err := inCheckDir(func(dir string) error { return s.check(ctx, dir, files) }); err != nil {
			return nil, err
		}
	}
	return &FreshPlan{Files: files, Command: s.command(service), HasRoutes: s.routesMap != ""}, nil
}

// findIPv6Bind returns the IPv6 address for a bind without an IP, or "" if HAProxy could not listen there. The machine needs no IPv6
// address yet. A socket of its own keeps IPv4 clients from appearing as ::ffff:a.b.c.d in headers and in the hash of a route's shares.
func findIPv6Bind(ctx context.Context, bind string) string {
	if !strings.HasPrefix(bind, ":") {
		return ""
	}
	address := "[::]" + bind
	if l, err := new(net.ListenConfig).Listen(ctx, "tcp6", address); err == nil {
		l.Close()
	} else if !errors.Is(err, syscall.EACCES) { // HAProxy starts as root.
		return ""
	}
	return address
}

// findRoutesMap returns the path of the map, or "" for no routes. The files of an earlier run decide: a new one must fit them.
func (s *freshSite) findRoutesMap(ctx context.Context) string {
	path := routesMapPath(s.File)
	switch {
	case s.frontend.text != "":
		return routesMapOf(s.frontend)
	case s.config.text != "" && !strings.Contains(s.config.text, path), !text.ConsistsOf(path, "/._-"),
		!haproxy.SupportsRoutes(ctx, s.program):
		return ""
	}
	return path
}

// check has HAProxy check its configuration as it will be, with temporary copies of the new files in dir.
func (s *freshSite) check(ctx context.Context, dir string, files []File) error {
	paths := []string{s.frontend.path, s.pools.path}
	texts := map[string]string{s.frontend.path: s.frontend.text}
	for _, f := range files {
		texts[f.Path] = string(f.Content)
	}
	for i, path := range paths {
		text, err := withEmptyMap(texts[path], s.routesMap, dir)
		if err == nil {
			text, err = s.withEmptyHTTPS(text, dir)
		}
		if err == nil && text != "" {
			paths[i] = filepath.Join(dir, filepath.Base(path))
			err = os.WriteFile(paths[i], []byte(text), 0o600)
		}
		if err != nil {
			return err
		}
	}
	err := run(ctx, append(checkCommand(s.program, s.configs, paths...), loud))
	if r, is := errors.AsType[refusal](err); is {
		return fmt.Errorf("HAProxy rejects the resulting configuration: %s", copies.ReplaceAllString(r.place+r.fault, ""))
	}
	return err
}

// command starts HAProxy as its service would. That includes creating the directory of the runtime socket.
func (s *freshSite) command(service haproxyService) []string {
	command := append([]string{s.program, "-W", "-f", s.File}, service.args()...)
	dir := filepath.Dir(s.runtimeSocket())
	if _, err := os.Stat(dir); err == nil {
		return command
	}
	return append([]string{"sh", "-c", "mkdir -p " + text.ShellWord(dir) + ` && exec "$@"`, "sh"}, command...)
}

func (s *freshSite) runtimeSocket() string {
	return cmp.Or(findSocket(append(slices.Clone(s.own), s.frontend)), addedSocket)
}
