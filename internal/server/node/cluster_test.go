package node_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	etcd "go.etcd.io/etcd/client/v2"

	"rollcall/gossip"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/registry/client"
)

// metric returns a series of a node, as it is written.
func metric(t *testing.T, n *node.Node, series string) string {
	t.Helper()
	found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(series) + ` (\S+)$`).FindStringSubmatch(nodetest.Answer(t, "GET", n.URL()+"/metrics", ""))
	if found == nil {
		t.Fatalf("no series %s", series)
	}
	return found[1]
}

// What one node takes all have: entries, changes, removals and expiries, and watches are
// told of them everywhere.
func TestNodesReplicate(t *testing.T) {
	t.Parallel()
	nodes := nodetest.RunCluster(t, "dot", "dash", "dart")
	for i, n := range nodes {
		watch := nodetest.Request(t, "GET", nodes[(i+1)%3].URL()+"/v2/keys/frontends?wait=true&recursive=true", "")
		key := fmt.Sprint("/frontends/fe", i)
		nodetest.Answer(t, "PUT", n.URL()+"/v2/keys"+key, "value=10.0.1.1&ttl=60")
		if got := nodetest.Show(t, watch); !strings.Contains(got, `"action":"set","node":{"key":"`+key+`"`) {
			t.Errorf("the watch at %s saw %s", nodes[(i+1)%3].Name(), got)
		}
		for _, o := range nodes {
			nodetest.Eventually(t, "10.0.1.1", func() string { return nodetest.Value(t, o, key) })
		}
	}
	nodetest.Answer(t, "DELETE", nodes[1].URL()+"/v2/keys/frontends/fe0", "")
	nodetest.Answer(t, "PUT", nodes[2].URL()+"/v2/keys/frontends/fe2", "value=10.0.1.9&ttl=1")
	for _, n := range nodes {
		nodetest.Eventually(t, "404", func() string { return nodetest.Value(t, n, "/frontends/fe0") })
		nodetest.Eventually(t, "404", func() string { return nodetest.Value(t, n, "/frontends/fe2") })
		if got := nodetest.Value(t, n, "/frontends/fe1"); got != "10.0.1.1" {
			t.Errorf("%s shows %s for what nobody has touched", n.Name(), got)
		}
	}
}

// A heartbeat counts wherever it lands.
func TestHeartbeatsAtAnotherNode(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	nodes := nodetest.RunCluster(t, "dot", "dash")
	const key, form = "/v2/keys/frontends/fe1", "value=10.0.1.1&ttl=3600" // So long that only the reply of the owner leads to a takeover.
	nodetest.Answer(t, "PUT", nodes[0].URL()+key, form)
	nodetest.Eventually(t, "10.0.1.1", func() string { return nodetest.Value(t, nodes[1], "/frontends/fe1") })
	nodetest.Eventually(t, "takeovers: 1", func() string {
		nodetest.Answer(t, "PUT", nodes[1].URL()+key, form)
		return "takeovers: " + metric(t, nodes[1], "rollcall_lease_takeovers_total")
	})
	for _, n := range nodes {
		if got := nodetest.Value(t, n, "/frontends/fe1"); got != "10.0.1.1" {
			t.Errorf("%s shows %s", n.Name(), got)
		}
	}
}

// Clients that ask any node for the others get URLs that work, the asked node's first.
func TestMachinesOfACluster(t *testing.T) {
	t.Parallel()
	nodes := nodetest.RunCluster(t, "dot", "dash", "dart")
	var all []string
	for _, n := range nodes {
		all = append(all, n.URL())
	}
	slices.Sort(all)
	for _, n := range nodes {
		machines := strings.Split(nodetest.Answer(t, "GET", n.URL()+"/v2/machines", ""), ", ")
		if machines[0] != n.URL() {
			t.Errorf("machines of %s: %v", n.Name(), machines)
		}
		if slices.Sort(machines); !slices.Equal(machines, all) {
			t.Errorf("machines of %s: %v, want %v", n.Name(), machines, all)
		}
		for _, m := range nodetest.MembersOf(t, n).Members {
			if len(m.ClientURLs) != 1 || len(m.PeerURLs) != 1 {
				t.Fatalf("member %+v", m)
			}
			if resp := nodetest.Request(t, "GET", m.ClientURLs[0]+"/v2/keys/", ""); resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %s", m.ClientURLs[0], resp.Status)
			}
		}
	}
}

// A client that goes on at another node with the index of the first is told to list again.
func TestForeignIndex(t *testing.T) {
	t.Parallel()
	nodes := nodetest.RunCluster(t, "dot", "dash", "dart")
	for _, from := range nodes {
		index := nodetest.SetIndex(t, from.URL())
		for _, to := range nodes {
			resume := fmt.Sprintf("%s/v2/keys/a?wait=true&waitIndex=%d", to.URL(), index)
			resp := nodetest.Request(t, "GET", resume, "")
			got := nodetest.Show(t, resp)
			if isForeign := strings.HasPrefix(got, `400 {"errorCode":401,`); isForeign != (from != to) {
				t.Errorf("an index of %s at %s: %s", from.Name(), to.Name(), got)
			}
		}
	}
}

// Names whose nodes begin with the same tag.
var sameTag = []string{"n1", "n10", "n22"}

// Of nodes with the same tag the younger ones take others, for good, and clients that hold
// an older index of theirs list again.
func TestTagsGetApart(t *testing.T) {
	t.Parallel()
	for _, name := range sameTag {
		if node.TagOf(name) != node.TagOf(sameTag[0]) {
			t.Fatalf("%s begins with tag %d, %s with %d: take other names", name, node.TagOf(name), sameTag[0], node.TagOf(sameTag[0]))
		}
	}
	dir := t.TempDir()
	first, _ := nodetest.Run(t, nodetest.Joining(sameTag[0]))
	time.Sleep(2 * time.Millisecond) // the age of nodes is told to the millisecond
	cfg := nodetest.Joining(sameTag[1], first)
	cfg.DataDir = dir
	second, stop := nodetest.Run(t, cfg)
	third, _ := nodetest.Run(t, nodetest.Joining(sameTag[2], first))
	all := []*node.Node{first, second, third}
	nodetest.Eventually(t, "3", func() string {
		tags := map[uint64]bool{}
		for _, n := range all {
			tags[n.Store().Tag()] = true
		}
		return strconv.Itoa(len(tags))
	})
	if got := first.Store().Tag(); got != node.TagOf(sameTag[0]) {
		t.Errorf("the oldest node has tag %d now", got)
	}
	for _, n := range all {
		nodetest.WaitReady(t, n)
	}
	changed := second.Store().Tag()
	if got := nodetest.SetIndex(t, second.URL()); node.IndexTag(got) != changed {
		t.Errorf("index %d does not have tag %d", got, changed)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	second, _ = nodetest.Run(t, cfg)
	if got := second.Store().Tag(); got != changed {
		t.Errorf("after a restart the tag is %d, want %d", got, changed)
	}
}

// Half a directory is worse than none: a node that has yet to find the others refuses
// requests for keys, and says why. It stops soon all the same.
func TestUnsyncedNodeRefuses(t *testing.T) {
	t.Parallel()
	cfg := nodetest.Joining("dot")
	cfg.Gossip.Join = []string{"127.0.0.1:1"}
	n, stop := nodetest.Run(t, cfg)
	nodetest.Eventually(t, "[+]store ok\n[-]sync failed: no peer found yet\n[+]clock ok\n", func() string {
		return nodetest.Answer(t, "GET", n.URL()+"/readyz", "")
	})
	for _, tt := range []struct{ method, target, form, want string }{
		{"GET", "/v2/keys/", "", `500 {"errorCode":301,"message":"During Leader Election","cause":"no peer found yet","index":`},
		{"PUT", "/v2/keys/a", "value=1", `500 {"errorCode":301,`},
		{"GET", "/v2/keys/?wait=true&recursive=true", "", `500 {"errorCode":301,`},
		{"DELETE", "/v2/keys/a", "", `500 {"errorCode":301,`},
		{"GET", "/readyz?verbose", "", "503 [+]store ok\n[-]sync failed: no peer found yet"},
		{"GET", "/readyz", "", "503 [+]store ok\n[-]sync failed: "},
		{"GET", "/livez", "", "200 ok"},
		{"GET", "/health", "", `503 {"health":"false"}`},
		{"GET", "/v2/members", "", `200 {"members":[{`},
		{"GET", "/v2/machines", "", "200 " + n.URL()},
		{"GET", "/metrics", "", "200 "},
	} {
		if got := nodetest.Show(t, nodetest.Request(t, tt.method, n.URL()+tt.target, tt.form)); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s %s: %.200s, want %s", tt.method, tt.target, got, tt.want)
		}
	}
	nodetest.WantSoon(t, stop)
}

// Clients leave a node that says that it is empty, and waits do not end there. A cluster's first node must not say so.
func TestNodeWithoutPeersOrDataSaysSo(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	dir := t.TempDir()
	earlier := nodetest.Joining("dot")
	earlier.DataDir = dir
	n, stop := nodetest.Run(t, earlier)
	nodetest.WaitReady(t, n)
	nodetest.Answer(t, "PUT", n.URL()+"/v2/keys/a", "value=1")
	nodetest.WantSoon(t, stop)

	cases := []struct {
		name, clusterID, dataDir, want string
		node                           *node.Node
	}{
		{name: "a pod of the chart", clusterID: "ns/rc", want: "empty"},
		{name: "a pod with its data", clusterID: "ns/rc", dataDir: dir},
		{name: "a node whose peers may not be installed yet"},
	}
	for i, c := range cases {
		cfg := nodetest.Joining("dot")
		cfg.Gossip.Join, cfg.Gossip.ClusterID, cfg.DataDir = []string{"127.0.0.1:1"}, c.clusterID, c.dataDir
		cases[i].node, _ = nodetest.Run(t, cfg)
	}
	time.Sleep(gossip.DefaultAloneAfter)
	for _, c := range cases {
		nodetest.WaitReady(t, c.node)
		resp := nodetest.Request(t, "GET", c.node.URL()+"/v2/keys/", "")
		if got := resp.Header.Get("X-Rollcall-Isolated"); got != c.want {
			t.Errorf("%s says %q, want %q", c.name, got, c.want)
		}
	}
}

// A node that is stopped leaves: the others know it within moments, and so do those who
// find its entries there for one more TTL.
func TestNodeLeaves(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	first, _ := nodetest.Run(t, nodetest.Joining("dot"))
	second, stop := nodetest.Run(t, nodetest.Joining("dash", first))
	nodetest.WaitMembers(t, first, "dash", "dot")
	nodetest.WaitReady(t, second)
	nodetest.Answer(t, "PUT", second.URL()+"/v2/keys/frontends/fe1", "value=10.0.1.1&ttl=3600")
	nodetest.Answer(t, "PUT", second.URL()+"/v2/keys/short", "value=1&ttl=2")
	nodetest.Answer(t, "PUT", second.URL()+"/v2/keys/creds", "value=secret")
	nodetest.Eventually(t, "secret", func() string { return nodetest.Value(t, first, "/creds") })
	watch := nodetest.Request(t, "GET", second.URL()+"/v2/keys/frontends?wait=true&recursive=true", "")
	nodetest.WantSoon(t, stop)
	if got := nodetest.Show(t, watch); got != "200 " {
		t.Errorf("the watch ended with %s", got)
	}
	nodetest.WaitMembers(t, first, "dot")
	if got := metric(t, first, `rollcall_gossip_members{status="left"}`); got != "1" {
		t.Errorf("%s members have left, want 1", got)
	}
	if got := nodetest.Value(t, first, "/frontends/fe1"); got != "10.0.1.1" {
		t.Errorf("the lease of a node that left is %s at once", got)
	}
	nodetest.Eventually(t, "404", func() string { return nodetest.Value(t, first, "/short") })
	nodetest.Eventually(t, "orphans: 1", func() string { return "orphans: " + metric(t, first, "rollcall_leases_orphaned") })
	if got := nodetest.Value(t, first, "/creds"); got != "secret" {
		t.Errorf("what has no lease is %s", got)
	}
}

// A node finds former peers in its data directory, also without --join.
func TestPeersAreKept(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	dir := t.TempDir()
	first, _ := nodetest.Run(t, nodetest.Joining("dot"))
	cfg := nodetest.Joining("dash", first)
	cfg.DataDir = dir
	second, stop := nodetest.Run(t, cfg)
	nodetest.WaitMembers(t, second, "dash", "dot")
	nodetest.WantSoon(t, stop)
	text, err := os.ReadFile(filepath.Join(dir, "peers"))
	if want := first.GossipAddr() + "\n" + `{"name":"dot",`; err != nil || !strings.HasPrefix(string(text), want) {
		t.Errorf("peers: %q, %v; want %q", text, err, want)
	}
	cfg.Gossip.Join = nil
	second, _ = nodetest.Run(t, cfg)
	nodetest.WaitMembers(t, second, "dash", "dot")
}

// Clients learn that a node has started without its peers, and that it may lack their changes.
func TestNodeThatStartsFirstSaysSo(t *testing.T) {
	t.Parallel()
	first, stopFirst := nodetest.Run(t, nodetest.Joining("dot"))
	cfg := nodetest.Joining("dash", first)
	cfg.DataDir = t.TempDir()
	second, stop := nodetest.Run(t, cfg)
	nodetest.WaitMembers(t, second, "dash", "dot")
	isOutdated := func() bool {
		_, err := nodetest.NewClient(t, second.URL()).Get(t.Context(), "/missing", client.GetOptions{})
		refusal, ok := errors.AsType[*client.Error](err)
		if !ok {
			t.Fatal(err)
		}
		return refusal.Outdated != 0
	}
	if isOutdated() {
		t.Error("a node with all its peers is outdated")
	}
	nodetest.WantSoon(t, stop)
	nodetest.WantSoon(t, stopFirst)
	if second, _ = nodetest.Run(t, cfg); !isOutdated() {
		t.Error("a node that has started alone is not outdated")
	}
}

// The official client keeps a node that was missing when it synchronised, and so goes on when the others are gone. It can take a
// missing node off the list.
func TestClientSynchronisesWithMissingNodes(t *testing.T) {
	t.Parallel()
	missing, _ := nodetest.Run(t, node.Config{Name: "dash"}) // it serves again, and the other has not heard of it
	dir := t.TempDir()
	lines := fmt.Sprintf(`{"name":"dash","addr":"127.0.0.1:1","clientURLs":[%q]}`+"\n"+
		`{"name":"dart","addr":"127.0.0.1:2","clientURLs":["http://127.0.0.1:2"]}`+"\n", missing.URL())
	if err := os.WriteFile(filepath.Join(dir, "peers"), []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := nodetest.Joining("dot")
	cfg.DataDir = dir
	first, stop := nodetest.Run(t, cfg)
	nodetest.WaitReady(t, first)
	official, err := etcd.New(etcd.Config{Endpoints: []string{first.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	members := etcd.NewMembersAPI(official)
	for _, m := range nodetest.MembersOf(t, first).Members {
		if m.MissingSince.IsZero() != (m.Name == "dot") {
			t.Errorf("%s is missing since %v", m.Name, m.MissingSince)
		}
		if m.Name == "dash" {
			continue
		}
		if err := members.Remove(t.Context(), m.ID); (err == nil) != (m.Name == "dart") {
			t.Errorf("%s is taken off the list: %v", m.Name, err)
		}
	}
	err = official.Sync(t.Context())
	both := slices.Sorted(slices.Values([]string{first.URL(), missing.URL()}))
	if got := slices.Sorted(slices.Values(official.Endpoints())); err != nil || !slices.Equal(got, both) {
		t.Fatalf("endpoints: %v, %v", got, err)
	}
	nodetest.WantSoon(t, stop)
	if _, err := etcd.NewKeysAPI(official).Get(t.Context(), "/", nil); err != nil {
		t.Errorf("with one node gone: %v", err)
	}
}

// Nodes with another key, without one, or of another cluster stay outside.
func TestStrangersStayOutside(t *testing.T) {
	t.Parallel()
	cfg := nodetest.Joining("dot")
	cfg.Gossip.KeyFile = nodetest.KeyFile(t, "a", "b")
	first, _ := nodetest.Run(t, cfg)

	friend := nodetest.Joining("dash", first)
	friend.Gossip.KeyFile = nodetest.KeyFile(t, "b", "a") // in the middle of a rotation
	second, _ := nodetest.Run(t, friend)
	nodetest.WaitMembers(t, second, "dash", "dot")

	otherKey, noKey, otherName := nodetest.Joining("other-key", first), nodetest.Joining("no-key", first), nodetest.Joining("other-name", first)
	otherKey.Gossip.KeyFile = nodetest.KeyFile(t, "c")
	otherName.Gossip.KeyFile, otherName.Gossip.Cluster = cfg.Gossip.KeyFile, "elsewhere"
	for _, cfg := range []node.Config{otherKey, noKey, otherName} {
		before := metric(t, first, "rollcall_gossip_rejected_total")
		outsider, stop := nodetest.Run(t, cfg)
		nodetest.Eventually(t, "true", func() string {
			return strconv.FormatBool(metric(t, first, "rollcall_gossip_rejected_total") != before)
		})
		nodetest.WaitMembers(t, first, "dash", "dot")
		nodetest.WaitMembers(t, outsider, cfg.Name)
		if resp := nodetest.Request(t, "GET", outsider.URL()+"/v2/keys/", ""); resp.StatusCode != http.StatusInternalServerError {
			t.Errorf("%s answers %s", cfg.Name, resp.Status)
		}
		nodetest.WantSoon(t, stop)
	}
}

// Two nodes with one name are a mistake; the younger one says so and ends.
func TestNameIsTaken(t *testing.T) {
	t.Parallel()
	first, _ := nodetest.Run(t, nodetest.Joining("dot"))
	time.Sleep(2 * time.Millisecond) // the age of nodes is told to the millisecond
	cfg := nodetest.Joining("dot", first)
	cfg.Listen = "127.0.0.1:0"
	second, err := node.New(t.Context(), cfg, "test", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err = second.Run(ctx)
	if want := `"dot" at ` + first.GossipAddr(); !errors.Is(err, gossip.ErrNameTaken) || !strings.Contains(err.Error(), want) {
		t.Errorf("the second node ended with %v, want %s", err, want)
	}
	if got := nodetest.Value(t, first, "/"); got != "" {
		t.Errorf("the first node answers %s", got)
	}
}
