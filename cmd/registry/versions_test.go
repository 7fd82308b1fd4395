package main

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/internal/server/node/nodetest"
)

func TestStatusRemarksOnVersions(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/_access/ca", "pin")
	f.addMachine("a", pki.Node, "n1", inventory.Online, time.Hour)
	f.addMachine("b", pki.Host, "vm4", inventory.Online, time.Hour)
	f.addMachine("c", pki.Host, "vm5", inventory.Offline, time.Hour)
	f.addMachine("d", pki.Host, "vm6", inventory.Revoked, time.Hour)
	nodetest.Set(t, f.Client, "/_access/online/d", "v0")
	for _, c := range []struct{ node, host, remark string }{
		{"v2", "v2", ""},
		{"v2", "2", ""},
		{"v2", "-", ""},
		{"", "", ""},
		{"v2", "", ""},
		{"v2", "earlier", "mixed, 1 on an earlier release, 1 on v2"},
		{"", "v2", "mixed, 1 on an earlier release, 1 on v2"},
		{"v2", "v1", `mixed, 1 on v1, 1 on v2; see "registry machines"`},
	} {
		nodetest.Set(t, f.Client, "/_access/online/a", c.node)
		nodetest.Set(t, f.Client, "/_access/online/b", c.host)
		if got := f.want("status", 0, c.remark); c.remark == "" && strings.Contains(got, "Versions:") {
			t.Errorf("%+v:\n%s", c, got)
		}
	}
	f.want("status --json", 0, `"health":"ok"`, `"problems":[]`, `"versions":{"v1":["host/vm4"],"v2":["node/n1"]}`)
	f.want("machines", 0, "VERSION\n", " v1\n", " v2\n")

	nodetest.Set(t, f.Client, "/_access/online/a", "")
	nodetest.Set(t, f.Client, "/_access/online/b", "")
	if got := f.want("machines", 0); strings.Count(got, "earlier") != 1 {
		t.Errorf("the node may have dropped the host's version:\n%s", got)
	}
	f.addMachine("e", pki.Host, "vm7", inventory.Online, time.Hour)
	nodetest.Set(t, f.Client, "/_access/online/e", "v2")
	f.want("status", 0, "1 on an earlier release, 1 on an unknown version, 1 on v2")
}

// Prometheus and curl send a token as it is, and to any node.
func TestTokenSuitsEarlierNodes(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.addMachine("a", pki.Node, "n1", inventory.Online, time.Hour)
	f.addMachine("b", pki.Host, "vm4", inventory.Online, time.Hour)
	nodetest.Set(t, f.Client, "/_access/online/b", enroll.EarlierVersion)
	for _, c := range []struct {
		node, role, says string
		parts            int
	}{
		{"v2", "reader", "Set ROLLCALL_TOKEN", 6},
		{"", "reader", "runs on n1, so this token needs --endpoints", 4},
		{"", "deployer --service web", "runs on n1, and refuses this token", 6},
	} {
		nodetest.Set(t, f.Client, "/_access/online/a", c.node)
		token := regexp.MustCompile(`rc-\S+`).FindString(f.want("token create --role "+c.role, 0, c.says))
		if len(strings.Split(token, "-")) != c.parts {
			t.Errorf("%+v: got %s", c, token)
		}
	}
}
