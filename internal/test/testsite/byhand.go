package testsite

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// byHand is the manual set-up.
type byHand struct{ site *Site }

const handFrontend = `frontend www
    bind BIND
    option idle-close-on-response
    ` + rulesComment + `
    default_backend SERVICE
`

const handHAProxy = `haproxy:
  - config: ROOT/etc/haproxy/pools.cfg
    services: [NAMES]
    runtime_socket: ROOT/run/admin.sock
    master_socket: ROOT/run/master.sock
    check: [haproxy, -c, -f, ROOT/etc/haproxy/haproxy.cfg, -f, ROOT/etc/haproxy/frontend.cfg, -f, "{file}"]
`

const handNginx = `nginx:
  - config: ROOT/etc/nginx/pools.conf
    services: [NAMES]
    check: [nginx, -t, -c, ROOT/etc/nginx/nginx.conf]
    reload: [nginx, -s, reload, -c, ROOT/etc/nginx/nginx.conf]
`

func (byHand) prefix(service string) string { return "/" + service }

func endpointsSetting(urls ...string) string {
	return `endpoints: ["` + strings.Join(urls, `", "`) + "\"]\n"
}

func (h byHand) node(_ context.Context, n *Node) (err error) {
	n.URL = "http://" + n.listen
	args := []string{h.site.options.Program, "serve", "--name", n.Name, "--listen", n.listen, "--data-dir", n.Path("var/lib/rollcall/registry")}
	if h.site.options.Nodes > 1 {
		args = append(args, "--gossip-listen", n.gossip)
	}
	for _, other := range h.site.Nodes {
		args = append(args, "--join", other.gossip)
	}
	n.Service, err = n.newService("node", args...)
	return errors.Join(err, n.Write(clientFile, endpointsSetting(n.URL)))
}

func (h byHand) haproxy(_ context.Context, b *Balancer) (err error) {
	b.Proxy, err = b.newProxy("haproxy", "-W", "-S", b.MasterSocket, "-f", b.Path(HAProxyFile), "-f", b.Frontend, "-f", b.Pools)
	return errors.Join(err, b.Write(b.Frontend, b.fill(handFrontend)), b.Write(b.Pools, b.fill("backend SERVICE\n")), h.lbsync(b, handHAProxy))
}

func (h byHand) nginx(_ context.Context, b *Balancer) error {
	return errors.Join(b.Write(NginxFile, b.fill(ownNginx, "UPSTREAM", "include "+b.Pools+";")),
		b.Write(b.Pools, b.fill("upstream SERVICE { server 127.0.0.1:1 down; }\n")), h.lbsync(b, handNginx))
}

func (h byHand) lbsync(b *Balancer, target string) (err error) {
	var services strings.Builder
	for _, service := range h.site.Services {
		fmt.Fprintf(&services, "  %s: {prefix: %s}\n", service, h.prefix(service))
	}
	endpoints := endpointsSetting(h.site.Endpoints()...)
	settings := endpoints + "name: " + b.Name + "\nservices:\n" + services.String() + b.fill(target, "NAMES", strings.Join(h.site.Services, ", "))
	b.Lbsync, err = b.newService("lbsync", h.site.options.Program, "lbsync", "--adopt", "--config", b.Path(LbsyncFile))
	return errors.Join(err, b.Write(clientFile, endpoints), b.Write(LbsyncFile, settings))
}

func (h byHand) host(_ context.Context, host *Host) (err error) {
	endpoints := endpointsSetting(h.site.Endpoints()...)
	host.Agent, err = host.newService("agent", h.site.options.Program, "register", "--dir", host.Path("etc/rollcall/register.d"))
	return errors.Join(err, host.Write(clientFile, endpoints), host.Write(host.file(), endpoints+"key: "+host.Key+"\n"+host.addressSettings()))
}
