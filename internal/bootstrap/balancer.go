package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"

	"rollcall/internal/enroll"
	"rollcall/internal/roster"
	"rollcall/lbsync/config"
	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

// balancerRole joins a load balancer. Only a fresh HAProxy is configured: any other has visitors, and its operator decides what changes.
type balancerRole struct {
	*joiner
	plan     *setup.FreshPlan
	notFresh error // why there is no plan
}

func (b *balancerRole) check(context.Context) error {
	if b.opts.Service == "" {
		return nil
	}
	return enroll.CheckService(b.opts.Service)
}

func (b *balancerRole) prepare(ctx context.Context, view *enroll.Answer) (err error) {
	fresh := setup.Fresh{
		File: b.path("etc/haproxy/haproxy.cfg"), ServiceFile: b.path("etc/default/haproxy"), Config: b.etc("lbsync.yaml"),
		StateDir: b.path("var/lib/rollcall/lbsync"), Name: b.Name, Service: b.opts.Service, Bind: b.opts.Bind, Endpoints: b.preferred(view), TLS: b.tls(),
	}
	if len(view.Services) > 0 {
		fresh.Service = cmp.Or(fresh.Service, view.Services[0])
	}
	if b.plan, err = fresh.Plan(ctx); errors.Is(err, setup.ErrNotFresh) {
		b.notFresh = err
		return nil
	}
	if err != nil || !slices.ContainsFunc(b.plan.Files, func(f setup.File) bool { return f.Path == b.path("etc/haproxy/frontend.cfg") }) {
		return err
	}
	return checkBind(ctx, cmp.Or(b.opts.Bind, ":80"))
}

// checkBind returns an error if another program has the frontend's port, as a web server on this machine may.
func checkBind(ctx context.Context, address string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w; stop what uses the port, or choose another address with --bind", err)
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
	for _, f := range b.plan.Files {
		files = append(files, file{path: f.Path, content: string(f.Content), mode: f.Mode, replaces: true})
	}
	return files
}

func (b *balancerRole) start(ctx context.Context) error {
	if b.plan == nil {
		b.say("The load balancer's configuration is unchanged (%v).\nTo connect it, run: registry lbsync init%s", b.notFresh, b.credentialFlags())
		return nil
	}
	haproxy := service{unit: "haproxy", command: append(b.plan.Command, "-db"), onChange: keep} // -db: its pid stays
	if len(b.plan.Files) > 0 || b.joined == nil {                                               // A reload would not load more files. It has no visitors yet.
		haproxy.onChange = restart
	}
	lbsync := ownService("rollcall-lbsync", reload, "lbsync", "--config="+b.etc("lbsync.yaml"))
	if err := b.machine.start(ctx, haproxy); err != nil {
		return err
	}
	if err := b.machine.start(ctx, lbsync); err != nil || b.NoStart {
		return err
	}
	c, err := b.client(b.endpoints())
	if err != nil {
		return err
	}
	defer c.Close()
	outcome := "HAProxy is running, and lbsync keeps its backends up to date."
	if !hasHosts(ctx, c) { // lbsync reports from the first host on.
		outcome = "HAProxy answers 503 until the first host has joined."
	} else if err := await(ctx, startTimeout, func() error { return b.checkReports(ctx, c) }); err != nil {
		return b.failed(ctx, lbsync, err)
	}
	b.say("%s The frontend is yours to edit: %s", outcome, b.path("etc/haproxy/frontend.cfg"))
	return nil
}

// hasHosts reports whether a service has an entry, or may have one.
func hasHosts(ctx context.Context, c *client.Client) bool {
	all, err := c.Get(ctx, string(enroll.ServicesDir), client.GetOptions{Recursive: true})
	if err != nil {
		return !client.IsNotFound(err)
	}
	return slices.ContainsFunc(all.Node.Nodes, func(service *client.Node) bool { return len(service.Nodes) > 0 })
}

// checkReports returns an error until this machine's lbsync reports to the registry.
func (b *balancerRole) checkReports(ctx context.Context, c *client.Client) error {
	all, err := roster.Registry{Client: c, Root: config.DefaultReport}.List(ctx)
	if err == nil && !slices.ContainsFunc(all, func(e roster.Entry) bool { return e.Name == b.Name && !e.Silent }) {
		err = errors.New("lbsync does not report to the registry")
	}
	return err
}
