//go:build linux

package e2e

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/registry/client"
)

// A machine without entries at a node is gone only if the balancers agree: they may finish its requests, or the node may be cut off.
func TestMachineWithoutEntries(t *testing.T) {
	runsLong(t)
	c, hosts := newTroubledCluster(t)
	first, last := c.site.Nodes[0], c.site.Nodes[2]

	removed := hosts[1]
	for removed.Open.Load() == 0 {
		go post(t.Context(), c.site.balancers[0], hangPatience)
		time.Sleep(20 * time.Millisecond)
	}
	_, err := c.site.Run(t.Context(), "rm", removed.Key, "--endpoints", first.URL)
	must(t, err)
	if state := c.drainMachine(first, removed.Name, "2s"); state != "timeout" {
		t.Errorf("a removed machine with an open request is %s", state)
	}
	for _, h := range hosts {
		h.Hurries.Store(true)
	}

	c.cut(c.nodes[2:], c.nodes[:2])
	atFirst, atLast := c.clientOf(first), c.clientOf(last)
	late := c.site.startUnlisted(t, "", len(hosts))
	nodetest.Set(t, atFirst, late.Key, late.Addr())
	pollSlowly(t, hangPatience, "both sides miss a node", func() bool { return isOutdated(t, atFirst) && isOutdated(t, atLast) })
	if state := c.drainMachine(first, "unknown", "15s"); state != "gone" {
		t.Errorf("where all balancers answer, an unknown machine is %s", state)
	}
	if state := c.drainMachine(last, late.Name, "2s"); state != "timeout" || !reaches(t, c.site.balancers[0], late) {
		t.Errorf("at a node that is cut off, a machine that should get requests is %s", state)
	}

	result := make(chan string)
	go func() { result <- c.drainMachine(last, late.Name, "2m") }()
	for _, n := range c.nodes {
		n.dropNothing()
	}
	state := <-result
	for _, b := range c.site.balancers {
		if isServed := reaches(t, b, late); state != "gone" || isServed {
			t.Errorf("after the partition the machine is %s; requests from %s: %t", state, b.Name, isServed)
		}
	}
}

func (c *troubledCluster) clientOf(n *testsite.Node) *client.Client {
	one, err := client.New([]string{n.URL}, client.Options{TLS: c.site.TLS})
	must(c.t, err)
	c.t.Cleanup(one.Close)
	return one
}

func isOutdated(t *testing.T, c *client.Client) bool {
	t.Helper()
	resp, err := c.Get(t.Context(), "/services", client.GetOptions{})
	return err == nil && resp.Outdated != 0
}

// drainMachine uses the drain endpoint of a node, and returns the last state.
func (c *troubledCluster) drainMachine(n *testsite.Node, id, timeout string) string {
	transport := &http.Transport{TLSClientConfig: c.site.TLS.Clone(), DisableKeepAlives: true}
	for method := http.MethodPost; ; method = http.MethodGet {
		r, err := http.NewRequestWithContext(c.t.Context(), method, n.URL+"/v1/hosts/"+id+"/drain?timeout="+timeout, http.NoBody)
		if err != nil {
			return err.Error()
		}
		resp, err := transport.RoundTrip(r)
		if err != nil {
			return err.Error()
		}
		var answer struct{ State string }
		err = json.NewDecoder(resp.Body).Decode(&answer)
		resp.Body.Close()
		if err != nil {
			return resp.Status
		}
		if resp.StatusCode != http.StatusAccepted {
			return answer.State
		}
		time.Sleep(200 * time.Millisecond)
	}
}
