package gossip

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"rollcall/internal/base/ownaddr"
)

// maxPayload keeps packets within 1,280 bytes, the least MTU of IPv6. Tunnels and overlay networks often drop larger ones without an
// ICMP message. Probes and small changes would pass such a link, and large changes never.
const maxPayload = 1220

// limitSegments sets the maximum segment size of a TCP connection, which applies to both directions.
func limitSegments(_, address string, c syscall.RawConn) error {
	if to, err := netip.ParseAddrPort(address); err == nil && to.Addr().IsLoopback() {
		return nil
	}
	return c.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, maxPayload) // Most networks work without it.
	})
}

// netTransport is memberlist's transport over TCP and UDP with dials that end when it
// is shut down.
type netTransport struct {
	*memberlist.NetTransport

	dial func(addr string, timeout time.Duration) (net.Conn, error)
	stop context.CancelFunc
}

// listen opens TCP and UDP on an address. Both get the same port, so a free one is
// looked for a few times.
func listen(host string, port int, l *log.Logger) (*netTransport, error) {
	tries := 1
	if port == 0 {
		tries = 10
	}
	var inner *memberlist.NetTransport
	var err error
	for range tries {
		inner, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{host}, BindPort: port, Logger: l,
		})
		if err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	dial := func(addr string, timeout time.Duration) (net.Conn, error) {
		return (&net.Dialer{Timeout: timeout, Control: limitSegments}).DialContext(ctx, "tcp", addr)
	}
	return &netTransport{NetTransport: inner, dial: dial, stop: stop}, nil
}

// DialTimeout opens a TCP connection.
func (t *netTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.dial(addr, timeout)
}

// DialAddressTimeout opens a TCP connection.
func (t *netTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.dial(a.Addr, timeout)
}

// Shutdown closes the listeners and ends all dials.
func (t *netTransport) Shutdown() error {
	t.stop()
	return t.NetTransport.Shutdown()
}

// binding is where to listen and what to advertise.
type binding struct {
	transport     memberlist.NodeAwareTransport
	host          string
	port          int
	advertiseHost string
	advertisePort int
	loopback      bool
}

// bind opens the listener, or takes the transport that was given.
func (n *Node) bind() (binding, error) {
	if n.cfg.Transport != nil {
		ip, port, err := n.cfg.Transport.FinalAdvertiseAddr("", 0)
		return binding{transport: n.cfg.Transport, host: ip.String(), port: port, loopback: true}, err
	}
	host, port, err := splitAddr(n.cfg.Listen)
	if err != nil {
		return binding{}, err
	}
	ip, err := n.ipOf(host)
	if err != nil {
		return binding{}, err
	}
	b := binding{host: ip.String(), loopback: ip.IsLoopback()}
	if b.advertiseHost, b.advertisePort, err = n.advertised(ip); err != nil {
		return binding{}, err
	}
	t, err := listen(b.host, port, n.logWriter.logger())
	if err != nil {
		return binding{}, err
	}
	b.transport, b.port = t, t.GetAutoBindPort()
	if b.advertisePort == 0 {
		b.advertisePort = b.port
	}
	return b, nil
}

// advertised returns what to advertise for an address to listen on. Port 0 is that of
// the listener.
func (n *Node) advertised(listen net.IP) (host string, port int, err error) {
	if n.cfg.Advertise != "" {
		name, port, err := splitAddr(n.cfg.Advertise)
		if err != nil {
			return "", 0, err
		}
		ip, err := n.ipOf(name)
		if ownaddr.IsDebianAlias(ip) { // The name is this machine's own.
			if ip = listen; listen.IsUnspecified() {
				ip, err = ownaddr.IP()
			}
		}
		if err != nil {
			return "", 0, err
		}
		return ip.String(), port, nil
	}
	if !listen.IsUnspecified() {
		return listen.String(), 0, nil
	}
	ip, err := ownaddr.IP()
	if err != nil {
		return "", 0, err
	}
	return ip.String(), 0, nil
}

// ipOf returns the first address of a host.
func (n *Node) ipOf(host string) (net.IP, error) {
	if host == "" {
		return net.IPv4zero, nil
	}
	if ip := net.ParseIP(host); ip != nil {
		return ip, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	ips, err := n.cfg.Resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	for _, s := range ips {
		if ip := net.ParseIP(s); ip != nil {
			return ip, nil
		}
	}
	return nil, fmt.Errorf("no address found for %q", host)
}
