package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// What a node offers to a client that cannot address the other nodes. Package client has the other side.
const (
	// tunnelHeader, in the list of members, tells a client to use the relay.
	tunnelHeader = "X-Rollcall-Tunnel"
	// relayPath is followed by the name of a node and the path of an inquiry for it.
	relayPath = "/v1/nodes/"
	// relayTimeout is shorter than the client's, so that the client does not blame this node for another that hangs.
	relayTimeout = 1500 * time.Millisecond
	// codeRelayFailed is etcd's code for an error between the members.
	codeRelayFailed = 300
)

// offerRelay marks the list of members for a client that comes through a tunnel. Only a joined node has a credential for the others.
func (n *Node) offerRelay(next http.Handler) http.Handler {
	if n.enroll == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v2/members" && isTunneled(r, n.cfg.Advertise) {
			w.Header().Set(tunnelHeader, "true")
		}
		next.ServeHTTP(w, r)
	})
}

// isTunneled reports whether a client has dialed another address than one of the node's own.
func isTunneled(r *http.Request, advertised []string) bool {
	isDialed := func(own string) bool { return strings.HasSuffix(strings.TrimSuffix(own, "/"), "//"+r.Host) }
	if slices.ContainsFunc(advertised, isDialed) {
		return false
	}
	host := (&url.URL{Host: r.Host}).Hostname()
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		return true
	}
	local, isKnown := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return isKnown && local.String() != r.Host
}

// peerTLS returns the settings for requests to the client ports of other nodes.
func (n *Node) peerTLS() (*tls.Config, error) {
	return client.TLSFiles{CACert: n.cfg.TLS.ClientCA, Cert: n.cfg.TLS.Cert, Key: n.cfg.TLS.Key}.Config()
}

// relay passes an inquiry on to a node that the client cannot address.
func (n *Node) relay(w http.ResponseWriter, r *http.Request) {
	name, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, relayPath), "/")
	caller := httpapi.CallerOf(r)
	inquiry, err := permittedInquiry(caller, r.Method, "/"+path)
	if err != nil {
		n.access.Refused(r, err)
		httpapi.Unauthorized(w, err, n.store.Index())
		return
	}
	ctx, cancel := context.WithTimeoutCause(r.Context(), relayTimeout, fmt.Errorf("timed out after %v", relayTimeout))
	defer cancel()
	answer, err := n.askNode(ctx, name, r.Method, inquiry)
	if err != nil { // With a status of 500 or more, the client would leave this node.
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusFailedDependency)
		failure := client.Error{Code: codeRelayFailed, Message: n.cfg.Name + " failed to ask " + name, Cause: err.Error()}
		_ = json.NewEncoder(w).Encode(failure) // The client is gone if this fails.
		return
	}
	defer answer.Body.Close()
	if r.Method == http.MethodDelete && answer.StatusCode == http.StatusNoContent { // The other node has logged this one as the caller.
		n.addToAudit(httpapi.Change{Caller: caller.String(), Action: "forget", Key: r.URL.Path})
	}
	answer.Header.Del(isolatedHeader)
	answer.Header.Del(nodeHeader)
	maps.Copy(w.Header(), answer.Header)
	w.WriteHeader(answer.StatusCode)
	_, _ = io.Copy(w, answer.Body) // The client notices an incomplete body.
}

// permittedInquiry returns what to ask another node for a caller. That request has this node's rights, so only four kinds pass, and none
// of the caller's parameters.
func permittedInquiry(caller httpapi.Caller, method, path string) (*url.URL, error) {
	if method == http.MethodDelete && strings.HasPrefix(path, "/v2/members/") {
		return &url.URL{Path: path}, caller.MayAdminister()
	}
	if method == http.MethodGet && path == "/readyz" {
		return &url.URL{Path: path, RawQuery: "verbose=true&access=true"}, caller.MayRead(registry.Root, false)
	}
	for route, query := range map[string]string{client.WhyPath: "", "/v2/keys": "lease=true"} {
		key, err := registry.ParseKey(strings.TrimPrefix(path, route))
		if method == http.MethodGet && strings.HasPrefix(path, route+"/") && err == nil {
			return &url.URL{Path: route + string(key), RawQuery: query}, caller.MayRead(key, true)
		}
	}
	return nil, errors.New("a node relays only readiness, the history and the lease of a key, and the removal of a member")
}

// askNode sends a request to the advertised URL of a member.
func (n *Node) askNode(ctx context.Context, name, method string, inquiry *url.URL) (*http.Response, error) {
	members := n.enrollMembers()
	i := slices.IndexFunc(members, func(m enroll.Member) bool { return m.Name == name && len(m.URLs) > 0 })
	if i < 0 {
		return nil, errors.New("no such member")
	}
	conf, err := n.peerTLS()
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(members[i].URLs[0], "/")+inquiry.RequestURI(), http.NoBody)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: conf, TLSHandshakeTimeout: relayTimeout, DisableKeepAlives: true}
	answer, err := transport.RoundTrip(req)
	if err == nil && answer.StatusCode >= http.StatusInternalServerError && inquiry.Path != "/readyz" {
		answer.Body.Close()
		return nil, errors.New(answer.Status)
	}
	return answer, err
}
