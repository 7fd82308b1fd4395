package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/knock"
	"rollcall/internal/base/ownaddr"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pki"
	"rollcall/internal/register/agent"
	"rollcall/registry/client"
)

// An application on loopback gets requests from the load balancer on its own machine, and from no other. Its entry has the machine's
// address, and says so in the field "loopback".

// knockTimeout limits a connection to the application.
const knockTimeout = 2 * time.Second

// chooseLoopback decides whether the entry is for an application on loopback. The file of an earlier run counts while nothing listens.
func (h *hostRole) chooseLoopback(ctx context.Context, s agent.Settings) {
	present, _ := hoststate.Parse(strings.ReplaceAll(h.presentFile().Value, "{ip}", "192.0.2.1")) // An invalid value has no loopback.
	h.loopback = present.Loopback
	h.wasLoopback = present.Loopback.IsValid()
	checksPort := h.opts.Check == "" || isURLPath(h.opts.Check) // With another check, the port may be forwarded from outside.
	if !h.NoStart && (checksPort || h.isBalancer()) {
		h.loopback = h.findLoopback(ctx, s)
	}
}

// findLoopback returns the loopback address at which the application listens, or zero if it listens at the machine's address.
// While it listens nowhere, the present choice stays.
func (h *hostRole) findLoopback(ctx context.Context, s agent.Settings) netip.Addr {
	found := h.loopback
	for _, ip := range []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()} {
		if h.listensAt(ctx, ip) {
			found = ip
			break
		}
	}
	if !found.IsValid() {
		return found
	}
	own, err := s.Address(ctx)
	if err != nil {
		return h.loopback
	}
	if h.listensAt(ctx, own) { // This comes last, because the application may be starting.
		return netip.Addr{}
	}
	return found
}

func (h *hostRole) listensAt(ctx context.Context, ip netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, knockTimeout)
	defer cancel()
	conn, err := knock.NewDialer().DialContext(ctx, "tcp", netip.AddrPortFrom(ip, h.opts.Port).String())
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func (m *machine) hasJoinedAs(role pki.Role) bool {
	return exists(m.path("var/lib/rollcall", string(role), "cert.pem"))
}

// isBalancer reports whether this machine has joined as a load balancer, or has an lbsync that was set up by hand.
func (m *machine) isBalancer() bool {
	settings, _ := smallfile.Read(m.etc("lbsync.yaml")) // A missing file is empty.
	return m.hasJoinedAs(pki.Balancer) || len(settings) > 0
}

// mayBecomeBalancer reports whether this machine is a load balancer, or a node with HAProxy or nginx. On other hosts, nginx is
// mostly part of the application.
func (m *machine) mayBecomeBalancer() bool {
	hasProxy := exists(m.path("etc/haproxy")) || exists(m.path("etc/nginx"))
	return m.isBalancer() || hasProxy && m.hasJoinedAs(pki.Node)
}

// checkBalancer fails unless this machine is a load balancer, or a node of a cluster that has none yet, as in the quick start on one
// machine. The entry stays in any case, so that the machine can still become one.
func (h *hostRole) checkBalancer(ctx context.Context) error {
	switch {
	case h.isBalancer():
		h.say("The application listens only on %s, so only this machine's load balancer sends it requests.", h.loopback)
	case h.hasJoinedAs(pki.Node) && !h.hasBalancers(ctx):
		h.say("The application listens only on %s, so it gets requests once this machine has joined as a load balancer too.", h.loopback)
	default:
		return h.loopbackAdvice(ctx)
	}
	return nil
}

// hasBalancers reports whether the cluster has a load balancer, or may have one.
func (h *hostRole) hasBalancers(ctx context.Context) bool {
	c, err := h.client(h.endpoints())
	if err != nil {
		return true
	}
	defer c.Close()
	all, err := snapshot.Source{Client: c, Reports: dirs.Reports}.Balancers(ctx)
	return err != nil || len(all) > 0
}

func (h *hostRole) loopbackError(ctx context.Context) error {
	own, err := h.settings.Address(ctx)
	at := netip.AddrPortFrom(own, h.opts.Port)
	return errors.Join(fmt.Errorf("the service listens on %s, but not where load balancers connect: %s", h.loopback, at), err)
}

func (h *hostRole) loopbackAdvice(ctx context.Context) error {
	const advice = "make it listen there, and repeat this command.\nTo serve it on loopback, first join this machine as a load balancer"
	return fmt.Errorf("%w; %s; see docs/hosts.md#one-machine-with-all-roles", h.loopbackError(ctx), advice)
}

// warnOfLoopbackHosts names the hosts that this load balancer cannot reach, unless its machine has the same service.
func (b *balancerRole) warnOfLoopbackHosts(ctx context.Context, c *client.Client) {
	files, _ := snapshot.Source{Client: c}.List(ctx, dirs.Services) // "registry status" also names them.
	var keys []string
	hasOwn := map[string]bool{} // by service
	for _, f := range files {
		server, _ := hoststate.Parse(f.Value) // An invalid value has no loopback.
		switch {
		case !server.Loopback.IsValid():
		case ownaddr.IsLocal(server.Addr.Addr()):
			hasOwn[path.Dir(f.Key)] = true
		default:
			keys = append(keys, f.Key)
		}
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return hasOwn[path.Dir(key)] })
	if len(keys) > 0 {
		b.say("Warning: this load balancer cannot reach %s: the application listens only on the loopback of another machine.\n"+
			`Make it listen on that machine's address, and repeat "registry join" there. Or run it on this machine too.`,
			status.Some(dirs.HostNames(keys)))
	}
}
