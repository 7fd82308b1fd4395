package node_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/coreos/go-etcd/etcd"

	"rollcall/internal/server/node/nodetest"
)

// SyncCluster sends no credential. It learns the URLs of all nodes, and nothing else is open to it.
func TestSyncClusterWithToken(t *testing.T) {
	t.Parallel()
	first, _ := nodetest.Run(t, nodetest.Joining("dot"))
	cfg := nodetest.Joining("dash", first)
	cfg.Access = rulesFile(t, "")
	n, _ := nodetest.Run(t, cfg)
	nodetest.WaitReady(t, n)
	c := etcd.NewClient([]string{n.URL()})
	defer c.Close()
	c.SetCredentials("any", "prom")
	if !c.SyncCluster() || !slices.Contains(c.GetCluster(), first.URL()) || !slices.Contains(c.GetCluster(), n.URL()) {
		t.Fatalf("the nodes are %q", c.GetCluster())
	}
	if _, err := c.Get("/", false, false); err != nil {
		t.Error(err)
	}
	for token, seesGossip := range map[string]bool{"": false, "prom": true} {
		if _, body := askAs(t, token, "GET", n.URL()+"/v2/members", ""); strings.Contains(body, n.GossipAddr()) != seesGossip {
			t.Errorf("token %q: %s", token, body)
		}
	}
	for _, r := range [][3]string{{"wrong", "GET", "/v2/members"}, {"", "GET", "/v2/members/leader"}, {"", "DELETE", "/v2/members/1"}} {
		if status, body := askAs(t, r[0], r[1], n.URL()+r[2], ""); status != http.StatusUnauthorized {
			t.Errorf("%v: %d %s", r, status, body)
		}
	}
}
