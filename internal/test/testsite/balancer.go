package testsite

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"rollcall/lbsync/lbtest/ports"
)

// BalancerOptions describe a [Balancer].
type BalancerOptions struct {
	Name string
	// Nginx selects nginx in place of HAProxy. A joined one is connected with "registry lbsync init --routes".
	Nginx bool
	// IsFresh gives nginx only its package's files, so that the join sets it up.
	IsFresh bool
	// JoinFlags are further flags for the join of a fresh load balancer.
	JoinFlags []string
	// Bind is the IP:PORT for visitors. Default: a free port at 127.0.0.1.
	Bind string
	// HasAccessLog makes a fresh load balancer log requests as Debian's package does, but to [Balancer].AccessLog.
	HasAccessLog bool
}

// A Balancer is a machine with HAProxy or nginx, and lbsync.
type Balancer struct {
	*Machine
	Proxy, Lbsync *Service
	// Port is that for visitors. Status is the IP:PORT of lbsync.
	Port, Status string
	// Pools is the path of lbsync's file, and Frontend that of the operator's. Only HAProxy has the sockets.
	Pools, Frontend, RuntimeSocket, MasterSocket string
	// AccessLog is a path; empty for none.
	AccessLog string

	bind      string
	joinFlags []string
}

// The files of a load balancer.
const (
	LbsyncFile  = "etc/rollcall/lbsync.yaml"
	HAProxyFile = "etc/haproxy/haproxy.cfg"
	NginxFile   = "etc/nginx/nginx.conf"
)

// packagedHAProxy has the settings of Debian's package, without logs, a user and a chroot. Its own limits keep it small and quick to start.
const packagedHAProxy = `global
    stats socket ROOT/run/admin.sock mode 660 level admin
    stats timeout 30s
    maxconn 2000
    httpclient.ssl.verify none

defaults
    mode http
    timeout connect 5000
    timeout client 50000
    timeout server 50000
`

// packagedErrorPage is no fallback for lbsync, although an operator's own page is.
const packagedErrorPage = "/etc/haproxy/errors/503.http"

// ownNginx is an operator's file. UPSTREAM stands for the source of the hosts.
const ownNginx = nginxHead + `    UPSTREAM
    server {
        listen BIND;
        location / {
            proxy_pass http://SERVICE;
        }
    }
}
`

// PackagedNginx is the main file of an nginx without sites. ROOT stands for the machine's directory.
const PackagedNginx = nginxHead + `    include ROOT/etc/nginx/conf.d/*.conf;
}
`

// nginxHead keeps nginx's files on its machine.
const nginxHead = `daemon off;
pid ROOT/run/nginx.pid;
error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path ROOT/run/body;
    proxy_temp_path ROOT/run/proxy;
    fastcgi_temp_path ROOT/run/fastcgi;
    uwsgi_temp_path ROOT/run/uwsgi;
    scgi_temp_path ROOT/run/scgi;
`

// JoinBalancer writes the files of a load balancer. It starts nothing, so that the caller can edit them.
func (s *Site) JoinBalancer(ctx context.Context, o BalancerOptions) (*Balancer, error) {
	b := &Balancer{bind: o.Bind, joinFlags: o.JoinFlags}
	var errs [3]error
	b.Machine, errs[0] = s.newMachine(o.Name)
	b.Status, errs[1] = ports.FreeAddr(ctx)
	if b.bind == "" {
		b.bind, errs[2] = ports.FreeAddr(ctx)
	}
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	_, b.Port, _ = strings.Cut(b.bind, ":")
	if o.HasAccessLog {
		b.AccessLog = b.Path("var/log/proxy.log") // HAProxy's output goes there.
	}
	install := b.installHAProxy
	switch {
	case o.Nginx && o.IsFresh:
		install = b.installFreshNginx
	case o.Nginx:
		install = b.installNginx
	}
	if err := install(ctx); err != nil {
		return nil, err
	}
	return b, b.Configure("listen: " + b.Status)
}

func (b *Balancer) installHAProxy(ctx context.Context) error {
	b.Pools, b.Frontend = b.Path("etc/haproxy/pools.cfg"), b.Path("etc/haproxy/frontend.cfg")
	b.RuntimeSocket, b.MasterSocket = b.Path("run/admin.sock"), b.Path("run/master.sock")
	text := b.fill(packagedHAProxy)
	if _, err := os.Stat(packagedErrorPage); err == nil {
		text += "    errorfile 503 " + packagedErrorPage + "\n"
	}
	if b.AccessLog != "" {
		text += "    log stdout format raw local0\n    option httplog\n"
	}
	if err := b.Write(HAProxyFile, text); err != nil {
		return err
	}
	return b.site.setup.haproxy(ctx, b)
}

func (b *Balancer) installNginx(ctx context.Context) (err error) {
	b.Pools, b.Frontend = b.Path("etc/nginx/pools.conf"), b.Path(NginxFile)
	if b.Proxy, err = b.newProxy("nginx", "-c", b.Frontend); err != nil {
		return err
	}
	return b.site.setup.nginx(ctx, b)
}

func (b *Balancer) installFreshNginx(ctx context.Context) error {
	j, isJoined := b.site.setup.(*joined)
	if !isJoined {
		return errors.New("a site that is set up by hand has no join")
	}
	b.Pools = b.Path("etc/nginx/pools.conf")
	b.Frontend = b.Path("etc/nginx/conf.d/frontend.conf")
	text := b.fill(PackagedNginx)
	if b.AccessLog != "" {
		text = strings.Replace(text, "access_log off", "access_log "+b.AccessLog, 1)
	}
	// nginx's workers pass through the site's directory.
	if err := errors.Join(b.Write(NginxFile, text), os.Chmod(b.site.dir, 0o755)); err != nil {
		return err
	}
	return j.freshBalancer(ctx, b)
}

func (b *Balancer) fill(text string, more ...string) string {
	return strings.NewReplacer(append(more, "ROOT", b.root, "BIND", b.bind, "SERVICE", b.site.Services[0])...).Replace(text)
}

// Configure merges settings into lbsync.yaml, such as "{services: {web: {balance: leastconn}}, haproxy: [{zone: a}]}". Null removes a key.
// A running lbsync needs a reload.
func (b *Balancer) Configure(settings string) error { return b.configure(LbsyncFile, settings) }

// rulesComment marks the place for an operator's rules in HAProxy's frontend.
const rulesComment = "# Your http-request rules go here."

// AddRule adds a line to the frontend of a join, before the route rules. A running load balancer needs a reload.
func (b *Balancer) AddRule(line string) error {
	place := rulesComment
	if b.MasterSocket == "" {
		place = "# Your rules go here."
	}
	return b.Edit(b.Frontend, place, line+"\n    "+place)
}

// Start starts HAProxy or nginx, and lbsync when that accepts connections.
func (b *Balancer) Start(ctx context.Context) error {
	if err := b.Proxy.Start(); err != nil {
		return err
	}
	if err := b.Proxy.AwaitListening(ctx, b.bind); err != nil {
		return err
	}
	return b.Lbsync.Start()
}

// AwaitReady returns when lbsync is ready.
func (b *Balancer) AwaitReady(ctx context.Context) error {
	return await(ctx, b.Lbsync, func() error { return checkReady(ctx, nil, "http://"+b.Status) })
}

// Kill ends lbsync and the load balancer, and returns when the port is closed. A worker can outlive its master, and would be taken for the
// next load balancer.
func (b *Balancer) Kill(ctx context.Context) error {
	b.Lbsync.Kill()
	b.Proxy.Kill()
	isHopeless := func() bool { return false }
	return repeat(ctx, isHopeless, func() error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", b.bind)
		if err != nil {
			return ctx.Err()
		}
		return errors.Join(fmt.Errorf("the port of %s is still open", b.Name), conn.Close())
	})
}
