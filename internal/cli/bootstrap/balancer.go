package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

// balancerRole joins a load balancer. Only a fresh HAProxy or nginx is configured: any other has visitors, and its operator decides what
// changes.
type balancerRole struct {
	*joiner
	isNginx  bool
	plan     *setup.FreshPlan
	notFresh error  // why there is no plan
	service  string // that of the frontend, if this run writes it
	realIP   realIPChoice
}

func newBalancerRole(j *joiner) *balancerRole {
	b := &balancerRole{joiner: j}
	b.isNginx = exists(b.nginxFrontend()) && !exists(b.frontend())
	return b
}

// proxy returns the name of the load balancer's program.
func (b *balancerRole) proxy() string {
	if b.isNginx {
		return "nginx"
	}
	return "HAProxy"
}

func (b *balancerRole) check(context.Context) error {
	err := errors.Join(checkFlag(b.frontend(), "--bind", b.opts.Bind), checkFlag(b.frontend(), "--service", b.opts.Service))
	if b.opts.Service != "" {
		err = cmp.Or(enroll.CheckService(b.opts.Service), err)
	}
	return err
}

func (b *balancerRole) frontend() string {
	if b.isNginx {
		return b.nginxFrontend()
	}
	return b.path("etc/haproxy/frontend.cfg")
}

func (b *balancerRole) isRedHat() bool { return exists(b.path("etc/redhat-release")) }

func (b *balancerRole) installer() string {
	if b.isRedHat() {
		return "dnf"
	}
	return "apt-get"
}

// isLoaded reports whether a running HAProxy has loaded the frontend. Then it may have visitors, and needs no restart.
func (b *balancerRole) isLoaded() bool {
	running, ok := launch.Of(b.frontend())
	return ok && slices.Contains(launch.Expand(running.Configs, ""), launch.RealPath(b.frontend()))
}

// hasOtherSettings reports whether there is an lbsync.yaml without the certificate of this join, as from an open cluster.
func (b *balancerRole) hasOtherSettings() bool {
	settings, err := smallfile.Read(b.etc("lbsync.yaml"))
	return err == nil && len(settings) > 0 && !strings.Contains(string(settings), b.tls().Key)
}

func (b *balancerRole) prepare(ctx context.Context, view *enroll.Answer) (err error) {
	if b.hasOtherSettings() {
		return nil
	}
	fresh := setup.Fresh{
		Config:   b.etc("lbsync.yaml"),
		StateDir: b.path("var/lib/rollcall/lbsync"), Name: b.Name, Service: b.opts.Service, Bind: b.opts.Bind, Endpoints: b.preferred(view), TLS: b.tls(),
	}
	if len(view.Services) > 0 {
		fresh.Service = cmp.Or(fresh.Service, view.Services[0])
	}
	b.plan, err = b.planWithRealIP(ctx, fresh, view)
	if errors.Is(err, setup.ErrNotFresh) {
		b.notFresh = err
		return nil
	}
	if err != nil || exists(b.frontend()) {
		return err
	}
	if fresh.Service == "" && len(view.Candidates) > 0 {
		return fmt.Errorf("--service is required: name the one for requests without a route (%.200s)", strings.Join(view.Candidates, ", "))
	}
	b.service = cmp.Or(fresh.Service, "web")
	bind := cmp.Or(b.opts.Bind, ":80")
	if b.plan.Master != 0 && strings.HasSuffix(bind, ":80") { // nginx has that port for its welcome page.
		return nil
	}
	err = b.checkBind(ctx, bind)
	if err == nil || b.opts.Bind != "" {
		return err
	}
	b.plan = nil // Another program may be its load balancer.
	b.notFresh = fmt.Errorf("port 80 is in use; for a new %s frontend on another port, repeat with --bind", b.proxy())
	if !b.isNginx && exists(b.path("etc/nginx/nginx.conf")) {
		b.notFresh = fmt.Errorf("%w; for a new nginx frontend, uninstall HAProxy and repeat", b.notFresh)
	}
	return nil
}

// checkBind returns an error if another program has the frontend's port, as a web server on this machine may, or if the address is wrong.
func (b *balancerRole) checkBind(ctx context.Context, address string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w; stop what uses the port, or choose another address with --bind", err)
	}
	if errors.Is(err, syscall.EADDRNOTAVAIL) && !b.NoStart {
		return fmt.Errorf("--bind %s: this machine does not have that address; for a floating one, set the sysctl ip_nonlocal_bind", address)
	}
	if err == nil {
		l.Close()
	}
	return nil // HAProxy may be able to bind what this process cannot.
}

func (b *balancerRole) files(*enroll.Answer) []file {
	if b.plan == nil {
		return nil
	}
	var files []file
	for _, link := range b.plan.Remove {
		files = append(files, file{path: link, isUnlinked: true})
	}
	if b.needsDropIn() {
		files = append(files, file{path: nginxDropInPath, content: nginxDropIn, mode: publicMode})
	}
	for _, f := range b.plan.Files {
		isEdit := f.Path == b.frontend() && exists(f.Path)
		files = append(files, file{path: f.Path, content: string(f.Content), mode: f.Mode, replaces: true, keepsAccess: isEdit})
	}
	return files
}

func (b *balancerRole) start(ctx context.Context) error {
	b.sayRealIP()
	if b.plan == nil {
		b.sayHowToConnect()
		return nil
	}
	for _, link := range b.plan.Remove {
		b.say("Disabled nginx's welcome page by removing the link %s.", link)
	}
	startProxy := b.startHAProxy
	selinux := "haproxy_connect_any"
	if b.isNginx {
		startProxy = b.startNginx
		selinux = "httpd_can_network_connect"
	}
	if b.isRedHat() {
		b.say("With SELinux, let %s reach the hosts: setsebool -P %s on\nWith firewalld, open the frontend's port.", b.proxy(), selinux)
	}
	checkProxy, err := startProxy(ctx)
	if err != nil {
		return err
	}
	lbsync := ownService("rollcall-lbsync", reload, "lbsync", "--config="+b.etc("lbsync.yaml"))
	if err := b.machine.start(ctx, lbsync); err != nil || b.NoStart {
		return err
	}
	c, err := b.client(b.endpoints())
	if err != nil {
		return err
	}
	defer c.Close()
	outcome := b.proxy() + " is running, and lbsync keeps its backends up to date."
	if !hasHosts(ctx, c) { // lbsync reports from the first host on.
		outcome = b.proxy() + " answers 503 until the first host has joined."
	} else if err := await(ctx, startTimeout, func() error { return cmp.Or(b.checkRunning(ctx, lbsync), b.checkReports(ctx, c)) }); err != nil {
		return b.failed(ctx, lbsync, err)
	} else if err := b.awaitRoutes(ctx, c); err != nil {
		return err
	}
	if err := checkProxy(); err != nil {
		return err
	}
	b.say("%s The frontend is yours to edit: %s", outcome, b.frontend())
	if b.service != "" {
		b.say("It sends requests to the service %s.", b.service)
	}
	if b.plan.HasRoutes {
		b.say("To publish another service, run on a node: %s", setup.RouteExample)
	}
	b.warnOfLoopbackHosts(ctx, c)
	if !b.changesRealIP() { // Otherwise lbsync still reports the previous lines.
		b.sayRuleDifferences(ctx, c)
	}
	return b.awaitHTTPS(ctx, c)
}

// startHAProxy returns a function that fails if HAProxy has exited.
func (b *balancerRole) startHAProxy(ctx context.Context) (check func() error, err error) {
	haproxy := service{unit: "haproxy", command: append(b.plan.Command, "-db"), onChange: keep} // With -db it keeps its pid.
	if !b.isLoaded() {                                                                          // A reload would not load more files.
		haproxy.onChange = restart
	} else if b.opts.RealIP != "" { // Also after a run that has edited the frontend, and then failed.
		haproxy.onChange = reload
	}
	return b.watcher(ctx, haproxy), b.machine.start(ctx, haproxy)
}

func (b *balancerRole) watcher(ctx context.Context, s service) func() error {
	return func() error {
		if err := b.checkRunning(ctx, s); err != nil {
			return b.failed(ctx, s, err)
		}
		return nil
	}
}

func (b *balancerRole) sayHowToConnect() {
	settings, err := smallfile.Read(b.etc("lbsync.yaml"))
	switch tls := b.tls(); {
	case len(settings) == 0 && errors.Is(b.notFresh, setup.ErrNotInstalled):
		b.say(`This machine has neither HAProxy nor nginx. Install one, as with "%s install haproxy", and repeat this command.`,
			b.installer())
		b.say("If its configuration is in another place, run: registry lbsync init%s FILE", b.credentialFlags())
		b.say("For Traefik or Envoy, see docs/guides/feeds.md.")
	case err != nil || len(settings) == 0:
		b.say("The load balancer's configuration is unchanged (%v).", b.notFresh)
		if b.hasSample() {
			b.say("If that is only the package's sample, delete \"frontend main\" and its backends from haproxy.cfg, and repeat this command.")
		}
		b.say("To connect it, run: registry lbsync init%s FILE\nFILE is your haproxy.cfg or nginx.conf.", b.credentialFlags())
		b.say("Add --routes to publish new services with \"registry route set\". For Traefik or Envoy, see docs/guides/feeds.md.")
	case b.hasOtherSettings():
		b.say("%s is unchanged. To use this cluster, set these keys there, and restart lbsync:", b.etc("lbsync.yaml"))
		b.say("%s%stls: {cacert: %q, cert: %q, key: %q}", setting("name", b.Name), list("endpoints", b.endpoints()), tls.CACert, tls.Cert, tls.Key)
	}
}

// sampleFrontend is in the haproxy.cfg of Red Hat's package.
var sampleFrontend = regexp.MustCompile(`(?m)^frontend\s+main\s+bind\s+\*:5000$`)

func (b *balancerRole) hasSample() bool {
	text, err := smallfile.Read(b.path("etc/haproxy/haproxy.cfg"))
	return err == nil && sampleFrontend.Match(text)
}

// hasHosts reports whether a service has an entry, or may have one.
func hasHosts(ctx context.Context, c *client.Client) bool {
	all, err := c.Get(ctx, string(enroll.ServicesDir), client.GetOptions{Recursive: true})
	if err != nil {
		return !client.IsNotFound(err)
	}
	return slices.ContainsFunc(all.Node.Nodes, func(service *client.Node) bool { return len(service.Nodes) > 0 })
}

// awaitRoutes waits until lbsync reports its hosts and routes. It fails only if ctx ends: the machine has joined.
func (b *balancerRole) awaitRoutes(ctx context.Context, c *client.Client) error {
	if !b.plan.HasRoutes {
		return nil
	}
	waitCtx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err := await(waitCtx, startTimeout, func() error { return b.checkLoaded(waitCtx, c) })
	if err != nil && ctx.Err() == nil {
		b.say("lbsync has not confirmed its routes yet. Check \"registry status\" before you send visitors here.")
	}
	return ctx.Err()
}

// checkLoaded returns an error while this machine's route report is missing, or says that it is loading.
func (b *balancerRole) checkLoaded(ctx context.Context, c *client.Client) error {
	routes, err := snapshot.Source{Client: c, Reports: dirs.Reports}.ReadNamedRoutes(ctx)
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(routes.Reports, func(r route.Report) bool { return r.Name != b.Name })
	takesNone := slices.ContainsFunc(routes.Members, func(m reports.Member) bool { return m.Name == b.Name && !m.Ended && !m.Routes })
	isMissing := len(own) == 0 && !takesNone
	if isMissing || slices.ContainsFunc(own, func(r route.Report) bool { return r.Loading }) {
		return errors.New("the routes are not loaded yet")
	}
	return nil
}

// checkReports returns an error until this machine's lbsync reports to the registry.
func (b *balancerRole) checkReports(ctx context.Context, c *client.Client) error {
	all, err := snapshot.Source{Client: c, Reports: dirs.Reports}.Balancers(ctx)
	if err == nil && !slices.ContainsFunc(all, func(e snapshot.Balancer) bool { return e.Name == b.Name && !e.Silent }) {
		err = errors.New("lbsync does not report to the registry")
	}
	return err
}
