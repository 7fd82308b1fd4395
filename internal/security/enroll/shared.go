package enroll

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/base/sharedurl"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/tlsfiles"
)

// A shared URL leads to any one of the nodes, and usually replaces the source address. So a machine that joins there declares its
// addresses, which its token authorises. They go into its certificate: all nodes know them immediately, a restore cannot lose them, and
// whoever steals the machine cannot change them.

// forwardTimeout leaves a node the time to decide a join itself before the machine gives up.
const forwardTimeout = requestTimeout - time.Second

// Declare returns this machine's addresses for a join at an endpoint. The first is the one that a host registers.
func Declare(ctx context.Context, endpoint string) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	route, _ := ownaddr.RouteTo(ctx, endpoint) // Behind a proxy there may be none.
	others := slices.DeleteFunc(OwnAddresses(), func(address string) bool { return address == route.From.String() })
	return globalIPs(slices.Insert(others, 0, route.From.String()))
}

// sourceOf returns the address that stands for a machine whose request comes from an address.
func sourceOf(id pki.Identity, from netip.Addr) netip.Addr {
	if len(id.Declared) == 0 || slices.Contains(id.Declared, from) {
		return from
	}
	return id.Declared[0]
}

// WithDeclaredSource returns a request with the declared address of its machine in place of a proxy's, for limits, logs and records.
func (s *Service) WithDeclaredSource(r *http.Request) *http.Request {
	cert, _ := tlsfiles.ClientCertificate(r)
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	if cert == nil || len(cert.IPAddresses) == 0 || err != nil {
		return r
	}
	id, isJoined := s.Caller(r, cert)
	if !isJoined {
		return r
	}
	changed := *r
	changed.RemoteAddr = netip.AddrPortFrom(sourceOf(id, remote.Addr().Unmap()), remote.Port()).String()
	return &changed
}

// isDirect reports whether the sender of a request can be expected to reach the URLs that the nodes advertise.
func (s *Service) isDirect(r *http.Request) bool {
	if len(s.opts.SharedURLs) == 0 {
		return true
	}
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	isOwnAddress := local != nil && !local.IP.IsLoopback() && local.String() == r.Host
	return isOwnAddress || sharedurl.Find(s.opts.Members()[0].URLs, r.Host) != ""
}

// describeCluster completes an answer with the nodes as the sender of a request can reach them. A machine at a previous shared URL
// learns the first one too, so the address can change.
func (s *Service) describeCluster(a *Answer, r *http.Request) {
	if s.isDirect(r) {
		a.Nodes = s.members()
		return
	}
	first := strings.TrimSuffix(s.opts.SharedURLs[0], "/")
	used := cmp.Or(sharedurl.Find(s.opts.SharedURLs, r.Host), first)
	a.Nodes = []Member{{Name: s.opts.Members()[0].Name, URLs: slices.Compact([]string{used, first})}}
	a.IsShared = true
}

// withoutShared removes the IP addresses of the shared URLs from those of a node.
func (s *Service) withoutShared(addresses []string) []string {
	return slices.DeleteFunc(addresses, func(address string) bool {
		return slices.ContainsFunc(s.opts.SharedURLs, func(url string) bool { return ipOf(url).String() == address })
	})
}

// serveJoin admits a machine in the way that suits the address by which it came.
func (s *Service) serveJoin(r *http.Request, req *joinRequest, from netip.Addr) (*Answer, error) {
	secret, _ := ParseSecret(req.Token) // The admission refuses an invalid one.
	switch {
	case req.ForwardedFor.IsValid() && s.isFromNode(r):
		return s.join(req, req.ForwardedFor, time.Now())
	case s.isDirect(r) || !secret.Role.IsMachine():
		req.Declared = nil
		return s.join(req, from, time.Now())
	case secret.Role == pki.Node:
		return nil, refuse(CodeRole, "a node cannot join through %.100s, because nodes must reach each other directly; "+
			"in Kubernetes, raise the chart's replicaCount, and elsewhere join at a node's own address", r.Host)
	case sharedurl.Find(s.opts.SharedURLs, r.Host) == "":
		return nil, refuse(CodeInvalid, "the nodes' certificates are not for the address %.100s; join at %s, or make this the cluster's "+
			"address with the chart's cluster.address (--shared-url of the nodes)", r.Host, strings.TrimPrefix(s.opts.SharedURLs[0], "https://"))
	}
	return s.forwardJoin(r.Context(), req, from)
}

func (s *Service) isFromNode(r *http.Request) bool {
	cert, _ := tlsfiles.ClientCertificate(r)
	if cert == nil {
		return false
	}
	id, isJoined := s.Caller(r, cert)
	return isJoined && id.Role == pki.Node && s.CheckRevoked(id) == nil
}

// forwardJoin asks the nodes in [Answer.JoinOrder] for a machine that cannot. So joins that race meet at one node, and a new token works
// before it has replicated. If the others cannot be asked, this node decides.
func (s *Service) forwardJoin(ctx context.Context, req *joinRequest, from netip.Addr) (*Answer, error) {
	conf, err := s.opts.PeerTLS()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	alive := Answer{Nodes: slices.DeleteFunc(s.opts.Members(), func(m Member) bool { return m.Missing })}
	req.ForwardedFor = from
	answer, err := post(ctx, conf, alive.JoinOrder(), JoinPath, req)
	refusal, isRefusal := errors.AsType[*RefusedError](err)
	if err == nil || isRefusal && refusal.Code != CodeUnknownToken {
		return answer, err
	}
	return s.join(req, from, time.Now())
}
