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

// A bareAddress is an endpoint without a scheme.
type bareAddress struct {
	// literal is what package client makes of it: plain HTTP, at port 80 if it has no port. Where a node answers there, that stays.
	literal string
	// hostPort has the default port of a node if the address has none.
	hostPort string
}

func parseBare(endpoint string) (a bareAddress, isBare bool) {
	a.hostPort, isBare = nodeurl.Bare(endpoint)
	endpoint = strings.TrimSuffix(strings.TrimSpace(endpoint), "/")
	if strings.HasPrefix(a.hostPort, "["+endpoint+"]") {
		endpoint = "[" + endpoint + "]"
	}
	a.literal = "http://" + endpoint
	return a, isBare
}

// The meanings of a bare address, in order of preference.
const (
	asLiteral = iota
	asSecure
	asPlain
)

func (a bareAddress) urls() []string {
	return []string{asLiteral: a.literal, asSecure: "https://" + a.hostPort, asPlain: "http://" + a.hostPort}
}

// secureEndpoints turns bare addresses into https URLs.
func secureEndpoints(endpoints []string) (urls []string) {
	for _, endpoint := range endpoints {
		urls = append(urls, nodeurl.Secure(endpoint))
	}
	return urls
}

// completeEndpoints turns bare addresses into URLs. It asks them for their scheme and port, without a credential. expectsTLS decides if
// none responds.
func completeEndpoints(endpoints []string, expectsTLS bool) []string {
	var bare []bareAddress
	for _, endpoint := range endpoints {
		if a, isBare := parseBare(endpoint); isBare {
			bare = append(bare, a)
		}
	}
	if bare == nil {
		return endpoints
	}
	return chooseURLs(endpoints, findNodes(bare), expectsTLS)
}

// chooseURLs replaces each bare address by its URL among those found. A silent one is taken to be like the others. If all are silent,
// a plain one gets both ports, so that a daemon finds the nodes when they are back.
func chooseURLs(endpoints, found []string, expectsTLS bool) (urls []string) {
	meaningOf := func(a bareAddress) int {
		return slices.IndexFunc(a.urls(), func(url string) bool { return slices.Contains(found, url) })
	}
	likely := asSecure
	for _, endpoint := range endpoints {
		if a, isBare := parseBare(endpoint); isBare && meaningOf(a) >= 0 {
			likely = meaningOf(a)
		}
	}
	for _, endpoint := range endpoints {
		a, isBare := parseBare(endpoint)
		switch {
		case !isBare:
			urls = append(urls, endpoint)
		case meaningOf(a) >= 0:
			urls = append(urls, a.urls()[meaningOf(a)])
		case len(found) == 0 && !expectsTLS:
			urls = append(urls, slices.Compact([]string{a.urls()[asPlain], a.literal})...)
		default:
			urls = append(urls, a.urls()[likely])
		}
	}
	return urls
}

// findNodes returns the URLs of the addresses at which a node responds.
func findNodes(addresses []bareAddress) (found []string) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	results := make(chan string)
	for _, a := range addresses {
		go func() { results <- a.probeNodePort(ctx) }()
		go func() { results <- a.probeWebPort(ctx) }()
	}
	for range 2 * len(addresses) {
		url := <-results
		if url != "" {
			found = append(found, url)
			time.AfterFunc(stragglerWait, cancel)
		}
	}
	return found
}

// probeNodePort returns the URL of the server at hostPort, or "". One that speaks TLS answers plain HTTP with status 400.
func (a bareAddress) probeNodePort(ctx context.Context) string {
	status, _ := askMembers(ctx, a.urls()[asPlain])
	switch {
	case status == http.StatusBadRequest:
		return a.urls()[asSecure]
	case status == 0 || status >= http.StatusInternalServerError: // A proxy has reached nothing.
		return ""
	}
	return a.urls()[asPlain]
}

// probeWebPort returns the URL of port 80 if the address has no port and a node responds there, and not a website.
func (a bareAddress) probeWebPort(ctx context.Context) string {
	if a.literal == a.urls()[asPlain] {
		return ""
	}
	if _, isNode := askMembers(ctx, a.literal); isNode {
		return a.literal
	}
	return ""
}

// askMembers sends a request that each node answers without a credential. The status is 0 without a response.
func askMembers(ctx context.Context, url string) (status int, isNode bool) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v2/members", http.NoBody)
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
