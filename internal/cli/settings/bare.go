package settings

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/nodeurl"
)

// stragglerWait is how long the other addresses may take to respond once one has.
const stragglerWait = 150 * time.Millisecond

// A bareAddress is an endpoint without a scheme, with the URLs that it can mean.
type bareAddress struct {
	// literal is what package client makes of it: plain HTTP, at port 80 if it has no port. Where a node answers there, that stays.
	literal string
	// secure and plain have the default port of a node if the address has none.
	secure, plain string
}

func parseBare(endpoint string) (_ bareAddress, isBare bool) {
	hostPort, isBare := nodeurl.Bare(endpoint)
	endpoint = strings.TrimSuffix(strings.TrimSpace(endpoint), "/")
	if strings.HasPrefix(hostPort, "["+endpoint+"]") {
		endpoint = "[" + endpoint + "]"
	}
	return bareAddress{literal: "http://" + endpoint, secure: "https://" + hostPort, plain: "http://" + hostPort}, isBare
}

func (a bareAddress) hasPort() bool { return a.literal == a.plain }

// secureEndpoints turns bare addresses into https URLs.
func secureEndpoints(endpoints []string) (urls []string) {
	for _, endpoint := range endpoints {
		urls = append(urls, nodeurl.Secure(endpoint))
	}
	return urls
}

// A survey is what is known about some bare addresses.
type survey struct {
	// hasCA is true if the caller means to verify the nodes.
	hasCA bool
	// isAgent is true for a caller that outlasts an outage of all nodes.
	isAgent bool
	// nodes and websites are the URLs that have responded.
	nodes, websites []string
}

// complete turns bare addresses into URLs. It asks them for their scheme and port, without a credential.
func (s *survey) complete(endpoints []string) (urls []string) {
	var bare []bareAddress
	for _, endpoint := range endpoints {
		if a, isBare := parseBare(endpoint); isBare {
			bare = append(bare, a)
		}
	}
	s.probe(bare)
	for _, endpoint := range endpoints {
		if a, isBare := parseBare(endpoint); isBare {
			urls = append(urls, s.choose(a)...)
		} else {
			urls = append(urls, endpoint)
		}
	}
	return urls
}

// choose returns the URL at which an address has responded. Anybody can forge that response, so with a CA only the literal meaning may be
// plain HTTP.
func (s *survey) choose(a bareAddress) []string {
	preferred := []string{a.literal, a.secure, a.plain}
	if s.hasCA {
		preferred = []string{a.secure, a.literal}
	}
	for _, url := range preferred {
		if slices.Contains(s.nodes, url) {
			return []string{url}
		}
	}
	return s.guess(a)
}

// guess returns the URLs at which a silent address may respond later.
func (s *survey) guess(a bareAddress) []string {
	switch {
	case slices.ContainsFunc(s.nodes, isHTTPS):
		return []string{a.secure}
	case s.hasCA && a.hasPort() && (s.isAgent || len(s.nodes) > 0):
		return []string{a.secure, a.literal}
	case s.hasCA:
		return []string{a.secure}
	case a.hasPort() || slices.Contains(s.websites, a.literal):
		return []string{a.plain}
	}
	return []string{a.plain, a.literal}
}

// A finding has the URL of the node or the website that has responded to a probe, if any.
type finding struct{ node, website string }

// probe asks all addresses in parallel.
func (s *survey) probe(addresses []bareAddress) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	findings := make(chan finding)
	for _, a := range addresses {
		go func() { findings <- a.probeNodePort(ctx) }()
		go func() { findings <- a.probeWebPort(ctx) }()
	}
	for range 2 * len(addresses) {
		found := <-findings
		if found.node != "" {
			s.nodes = append(s.nodes, found.node)
			time.AfterFunc(stragglerWait, cancel)
		}
		if found.website != "" {
			s.websites = append(s.websites, found.website)
		}
	}
}

// probeNodePort takes any server for a node. One that speaks TLS answers plain HTTP with status 400.
func (a bareAddress) probeNodePort(ctx context.Context) finding {
	status, _ := ask(ctx, a.plain+"/health")
	switch {
	case status == http.StatusBadRequest:
		return finding{node: a.secure}
	case status == 0 || status >= http.StatusInternalServerError: // A proxy has reached nothing.
		return finding{}
	}
	return finding{node: a.plain}
}

// probeWebPort asks port 80 of an address without a port. A refusal or a failure there may be from a reverse proxy in front of a node.
func (a bareAddress) probeWebPort(ctx context.Context) finding {
	if a.hasPort() {
		return finding{}
	}
	status, isNode := ask(ctx, a.literal+"/v2/keys/_probe") // A reverse proxy may pass only the keys API.
	switch {
	case isNode:
		return finding{node: a.literal}
	case status == http.StatusOK || status == http.StatusBadRequest || status == http.StatusNotFound:
		return finding{website: a.literal}
	}
	return finding{}
}

// ask sends a GET. The status is 0 without a response.
func ask(ctx context.Context, url string) (status int, isNode bool) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, false
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0, false
	}
	defer resp.Body.Close()
	return resp.StatusCode, resp.Header.Get("X-Etcd-Cluster-Id") != ""
}
