package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/procs"
)

const (
	httpsPort        = 443
	handshakeTimeout = 2 * time.Second
)

// A visitor makes the handshakes of one round.
type visitor struct {
	listeners []Listener
	// closed are the ports where nothing listens. Unusable are those that take no handshake from here.
	closed, unusable map[Listener]bool
}

// newVisitor uses only this machine's addresses: a floating one may lead to another load balancer. It prefers port 443.
func newVisitor(listeners []Listener) *visitor {
	v := &visitor{closed: map[Listener]bool{}, unusable: map[Listener]bool{}}
	var others []Listener
	for _, l := range listeners {
		v.unusable[l] = !isOwn(l.Addr.Addr())
		if l.Addr.Port() == httpsPort {
			v.listeners = append(v.listeners, l)
		} else {
			others = append(others, l)
		}
	}
	v.listeners = append(v.listeners, others...)
	return v
}

func isOwn(ip netip.Addr) bool {
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	own, _ := net.InterfaceAddrs() // Without them, the load balancer's word counts.
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		network, isIP := a.(*net.IPNet)
		return isIP && network.IP.Equal(ip.AsSlice())
	})
}

// visit returns the chain that is served for a name; nil for none. That is no proof if some port takes no handshake from here.
func (v *visitor) visit(ctx context.Context, name https.Name) (chain []*x509.Certificate, isProof bool) {
	isProof = len(v.listeners) > 0
	for _, l := range v.listeners {
		if v.closed[l] || v.unusable[l] {
			isProof = isProof && v.closed[l]
			continue
		}
		chain, err := handshake(ctx, l, strings.Replace(string(name), "*", "rollcall-check", 1))
		if len(chain) > 0 && https.Covers(chain[0], name) && !isPlaceholder(chain[0]) {
			return chain, true
		}
		isRefused := errors.Is(err, syscall.ECONNREFUSED)
		v.closed[l] = isRefused && !isOpen(l.Addr)
		v.unusable[l] = isRefused || errors.Is(err, context.DeadlineExceeded) || os.IsTimeout(err)
		isProof = isProof && (err == nil || v.closed[l] || lacksCertificate(err))
	}
	return nil, isProof
}

// isOpen asks the kernel, because a firewall or a bind to one interface may refuse only local clients.
func isOpen(addr netip.AddrPort) bool {
	return slices.ContainsFunc(procs.Listeners(), func(open netip.AddrPort) bool {
		return open.Port() == addr.Port() && (open.Addr().IsUnspecified() || open.Addr() == addr.Addr())
	})
}

// lacksCertificate reports whether the server's alert would meet any client. nginx sends the second one if it cannot read the file.
// Alerts have no exported type.
func lacksCertificate(err error) bool {
	return err.Error() == "remote error: tls: unrecognized name" || err.Error() == "remote error: tls: internal error"
}

// handshake returns the server's chain, also if the server then demands a client certificate.
func handshake(ctx context.Context, l Listener, serverName string) (chain []*x509.Certificate, err error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", l.Addr.String())
	if err != nil {
		return nil, err
	}
	secure := tls.Client(conn, &tls.Config{
		ServerName:         serverName,
		InsecureSkipVerify: true, //nolint:gosec // It only looks at the certificate, and sends nothing.
		CurvePreferences:   []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384},
		VerifyConnection: func(state tls.ConnectionState) error {
			chain = state.PeerCertificates
			return nil
		},
	})
	defer secure.Close()
	if l.NeedsProxyHeader {
		if _, err := fmt.Fprint(conn, "PROXY UNKNOWN\r\n"); err != nil {
			return nil, err
		}
	}
	err = secure.HandshakeContext(ctx)
	if len(chain) > 0 {
		return chain, nil
	}
	return nil, err
}
