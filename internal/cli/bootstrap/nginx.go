package bootstrap

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"rollcall/lbsync/setup"
)

// planProxy returns the plan for HAProxy, or for nginx on a machine that has no HAProxy or that has nginx's frontend.
func (b *balancerRole) planProxy(ctx context.Context, fresh setup.Fresh) (*setup.FreshPlan, error) {
	if !b.isNginx {
		fresh.File = b.path("etc/haproxy/haproxy.cfg")
		fresh.ServiceFile = b.path("etc/default/haproxy")
		plan, err := fresh.Plan(ctx)
		if !errors.Is(err, setup.ErrNotInstalled) {
			return plan, err
		}
	}
	b.isNginx = true
	fresh.File = b.path("etc/nginx/nginx.conf")
	return fresh.PlanNginx(ctx)
}

func (b *balancerRole) nginxFrontend() string { return b.path("etc/nginx/conf.d/frontend.conf") }

const (
	nginxDropInPath = "/etc/systemd/system/rollcall-lbsync.service.d/rollcall-nginx.conf"
	nginxDropIn     = `# Written by "registry join". lbsync sees the connections of old workers, and can close one.
# Without that, one WebSocket to any host holds up every drain.
[Service]
CapabilityBoundingSet=CAP_SYS_PTRACE
SystemCallFilter=pidfd_getfd
`
)

// setsUpNginx reports whether this run is the first for an nginx. A later one leaves the operator's changes alone.
func (b *balancerRole) setsUpNginx() bool {
	return b.isNginx && slices.ContainsFunc(b.plan.Files, func(f setup.File) bool { return f.Path == b.etc("lbsync.yaml") })
}

// needsDropIn reports whether this run writes [nginxDropIn].
func (b *balancerRole) needsDropIn() bool {
	return b.setsUpNginx() && b.Root == "" && exists("/etc/systemd/system")
}

// startNginx restarts it at the first join: a reload cannot move a port from all addresses to one. It returns a function that fails
// if nginx has exited.
func (b *balancerRole) startNginx(ctx context.Context) (check func() error, err error) {
	if b.needsDropIn() && b.hasUnit(ctx, service{unit: "rollcall-lbsync"}) {
		b.say("lbsync may inspect nginx's connections, by %s.", nginxDropInPath)
		if err := systemctl(ctx, "daemon-reload"); err != nil {
			return nil, err
		}
	}
	nginx := service{unit: "nginx", command: b.plan.Command, onChange: keep}
	switch {
	case b.setsUpNginx():
		nginx.onChange = restart
	case len(b.plan.Files) > 0 || b.opts.RealIP != "":
		nginx.onChange = reload
	}
	staysRunning := func() error { return nil }
	switch {
	case b.plan.Master == 0 || b.NoStart || b.hasUnit(ctx, nginx):
	case nginx.onChange == keep:
		return staysRunning, nil
	case nginx.onChange == reload:
		return staysRunning, syscall.Kill(b.plan.Master, syscall.SIGHUP)
	default:
		if err := stopNginx(ctx, b.plan.Master); err != nil {
			return nil, err
		}
	}
	return b.watcher(ctx, nginx), b.machine.start(ctx, nginx)
}

var errNginxRuns = errors.New("nginx does not stop; kill it, and repeat this command")

func stopNginx(ctx context.Context, master int) error {
	if err := syscall.Kill(master, syscall.SIGTERM); err != nil {
		return err
	}
	return await(ctx, startTimeout, func() error {
		if isRunning(master) {
			return errNginxRuns
		}
		return nil
	})
}
