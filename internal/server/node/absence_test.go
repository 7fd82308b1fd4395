package node_test

import (
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/model/reports"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
)

// When a load balancer stops to report, all nodes can tell which one and since when. One that has gone for good is not missed, nor is a member, which
// stays by itself. An entry that is no report is nothing. The absence ends with the next report.
func TestAbsentBalancerIsRemembered(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	nodes := nodetest.RunCluster(t, "a", "b")
	report := reports.Report{Version: 1, Name: "lb1", Config: "/etc/haproxy/pools.cfg", Prefix: "/web"}
	nodetest.SetOK(t, nodes[0].URL()+"/v2/keys/_lbsync/web/other", "value=x&ttl=4")
	ended := report
	ended.Name, ended.Ended = "lb2", true
	nodetest.SetOK(t, nodes[0].URL()+"/v2/keys/_lbsync/web/lb2.1", "value="+ended.Text()+"&ttl=4")
	member := report
	member.Name, member.Member = "lb3", "0a1b2c3d"
	nodetest.SetOK(t, nodes[0].URL()+"/v2/keys/_lbsync/:members/lb3.0a1b2c3d", "value="+reports.Member{ID: member.Member, Name: "lb3"}.Text())
	nodetest.SetOK(t, nodes[0].URL()+"/v2/keys/_lbsync/web/lb3.1", "value="+member.Text()+"&ttl=4")
	nodetest.SetOK(t, nodes[0].URL()+"/v2/keys/_lbsync/web/lb1.1", "value="+report.Text()+"&ttl=4")
	for _, n := range nodes {
		nodetest.Eventually(t, "one absence, of lb1", func() string {
			found := nodetest.Answer(t, "GET", n.URL()+"/v2/keys"+reports.AbsenceDir("/_lbsync"), "")
			if strings.Count(found, `\"since\":`) == 1 && strings.Contains(found, `\"name\":\"lb1\"`) && strings.Contains(found, `\"prefixes\":\"/web\"`) {
				return "one absence, of lb1"
			}
			return found
		})
	}
	nodetest.SetOK(t, nodes[0].URL()+"/v2/keys/_lbsync/web/lb1.1", "value="+report.Text()+"&ttl=600")
	nodetest.Eventually(t, "0", func() string {
		return strconv.Itoa(strings.Count(nodetest.Answer(t, "GET", nodes[1].URL()+"/v2/keys"+reports.AbsenceDir("/_lbsync"), ""), "since"))
	})
}
