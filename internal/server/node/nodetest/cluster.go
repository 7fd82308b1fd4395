package nodetest

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/registry/client"
)

// Joining returns the configuration of a node that joins others, or begins a cluster if
// there are none.
func Joining(name string, others ...*node.Node) node.Config {
	cfg := node.Config{
		Name:   name,
		Gossip: node.GossipConfig{Listen: "127.0.0.1:0", Cluster: node.DefaultCluster},
	}
	for _, o := range others {
		cfg.Gossip.Join = append(cfg.Gossip.Join, o.GossipAddr())
	}
	return cfg
}

// RunCluster runs nodes with the given names that know and have all of them.
func RunCluster(t *testing.T, names ...string) []*node.Node {
	t.Helper()
	var nodes []*node.Node
	for _, name := range names {
		n, _ := Run(t, Joining(name, nodes...))
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		WaitMembers(t, n, names...)
		WaitReady(t, n)
	}
	return nodes
}

// WaitReady waits until a node serves.
func WaitReady(t *testing.T, n *node.Node) {
	t.Helper()
	waitReady(t, n.URL())
}

// WaitReady waits until the node serves. One with gossip looks for others first.
func (p *Process) WaitReady(t *testing.T) {
	t.Helper()
	waitReady(t, p.Base)
}

func waitReady(t *testing.T, url string) {
	t.Helper()
	Eventually(t, "ok\n", func() string { return Answer(t, "GET", url+"/readyz", "") })
}

// WaitMembers waits until a node shows just the members of the given names as alive.
func WaitMembers(t *testing.T, n *node.Node, names ...string) {
	t.Helper()
	Eventually(t, strings.Join(slices.Sorted(slices.Values(names)), " "), func() string {
		var got []string
		for _, m := range MembersOf(t, n).Members {
			if m.MissingSince.IsZero() {
				got = append(got, m.Name)
			}
		}
		slices.Sort(got)
		return strings.Join(got, " ")
	})
}

// MembersOf returns the members that a node shows.
func MembersOf(t *testing.T, n *node.Node) *client.Membership {
	t.Helper()
	m, err := NewClient(t, n.URL()).Members(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// Value returns the value that a node shows for a key, and "404" for none.
func Value(t *testing.T, n *node.Node, key string) string {
	t.Helper()
	resp := Request(t, "GET", n.URL()+"/v2/keys"+key, "")
	if resp.StatusCode != http.StatusOK {
		return strconv.Itoa(resp.StatusCode)
	}
	var got struct{ Node struct{ Value string } }
	if err := json.NewDecoder(resp.Body).Decode(&got); err != nil {
		t.Fatal(err)
	}
	return got.Node.Value
}

// WantSoon wants a node to stop without an error. The stop of [Run] fails if the node hangs.
func WantSoon(t *testing.T, stop func() error) {
	t.Helper()
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// KeyFile writes a key file; equal letters make equal keys.
func KeyFile(t *testing.T, letters ...string) string {
	t.Helper()
	var text strings.Builder
	for _, letter := range letters {
		text.WriteString(base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32))) + "\n")
	}
	name := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(name, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Outdated returns a URL at which a node that runs alone responds as one that was away and has not met its peers since. start is the index
// that it names for its start.
func Outdated(t *testing.T, n *node.Node, start uint64) string {
	t.Helper()
	target, err := url.Parse(n.URL())
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0),
		ModifyResponse: func(r *http.Response) error {
			r.Header.Set("X-Rollcall-Outdated", strconv.FormatUint(start, 10))
			return nil
		},
	})
	t.Cleanup(proxy.Close)
	return proxy.URL
}
