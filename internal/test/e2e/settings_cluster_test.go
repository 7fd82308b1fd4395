//go:build linux

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// startSettingsCluster starts three nodes, two hosts, and two HAProxys under a load that must not fail. Each lbsync has a node of its own,
// and then the third.
func startSettingsCluster(t *testing.T, judge *cookieJudge) *troubledCluster {
	t.Helper()
	c := startTroubledNodes(t, false)
	for i := range 2 {
		c.site.list(t, c.site.startUnlisted(t, judge.service, i))
		endpoints := endpointsSetting([]string{c.site.Nodes[i].URL, c.site.Nodes[2].URL})
		c.site.addBalancer(t, testsite.BalancerOptions{Name: fmt.Sprint("lb", 1+i)}, endpoints)
	}
	for _, n := range c.site.Nodes {
		c.runAt(n, "applied", c.site.Prefix(judge.service)+"/fe1", "--healthy", "--min=2")
	}
	for _, b := range c.site.balancers {
		load := lbtest.StartLoad(t, b.Port, 60, judge.watch)
		t.Cleanup(func() { wantNoFailures(t, load) })
	}
	return c
}

func (c *troubledCluster) runAt(n *testsite.Node, args ...string) {
	c.t.Helper()
	_, err := c.site.Run(c.t.Context(), append(args, "--endpoints", n.URL)...)
	must(c.t, err)
}

// A node with an outdated value takes no setting back, and two settings from both sides of a partition stay.
func TestSettingsInPartition(t *testing.T) {
	runsLight(t)
	judge := &cookieJudge{service: defaultService}
	c := startSettingsCluster(t, judge)
	outdated := c.site.Nodes[2]
	c.runAt(outdated, "service", "set", defaultService, "--sticky=none", "--wait=30s")
	c.cut(c.nodes[2:], c.nodes[:2])
	judge.change(true, func() { c.runAt(c.site.Nodes[0], "service", "set", defaultService, "--sticky=cookie", "--wait=30s") })
	c.runAt(outdated, "service", "set", defaultService, "--balance=source")

	for _, n := range c.site.Nodes[:2] {
		n.Kill()
	}
	for _, b := range c.site.balancers {
		pollSlowly(t, time.Minute, b.Name+" follows the outdated node", func() bool { return balancesBySource(b.Port) })
	}
	judge.awaitVisitors(t)

	for _, n := range c.nodes {
		n.dropNothing()
	}
	must(t, c.site.Nodes[0].Start(), c.site.Nodes[1].Start())
	for _, n := range c.site.Nodes {
		for name, want := range (setting.Values{setting.Sticky: setting.Cookie, setting.Balance: setting.SourceIP}) {
			pollSlowly(t, time.Minute, fmt.Sprintf("%s has %s %s", n.Name, name, want), func() bool {
				_, value := outcome(c.site.Command(t.Context(), "get", setting.Key(defaultService, name), "--endpoints", n.URL))
				return strings.TrimSpace(value) == want
			})
		}
	}
	judge.awaitVisitors(t)
	for _, b := range c.site.balancers {
		if !balancesBySource(b.Port) {
			t.Errorf("%s has lost the setting of the partitioned node", b.Name)
		}
	}
}

// balancesBySource reports whether a visitor without cookies stays at one host.
func balancesBySource(port string) bool {
	pages := map[string]bool{}
	for range 20 {
		pages[askAsVisitor(port, 0).Result] = true
	}
	return len(pages) == 1
}
