//go:build linux

package e2e

import (
	"os"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
)

// prometheusBlocks returns the blocks of the manual's two sections on Prometheus, with the address of one machine.
func prometheusBlocks(t *testing.T) *document {
	t.Helper()
	d := &document{t: t}
	addresses := strings.NewReplacer(`, "10.0.0.2:4001", "10.0.0.3:4001"`, "", `, "10.0.0.5:4003"`, "", "10.0.0.4", "10.0.0.1", "10.0.0.6", "10.0.0.1")
	for _, section := range [][2]string{{"docs/metrics.md", "Scrape"}, {"docs/feeds.md", "Prometheus"}} {
		d.path = section[0]
		page, err := os.ReadFile("../../../" + d.path)
		must(t, err)
		_, text, _ := strings.Cut(string(page), "\n## "+section[1]+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
		d.parse(addresses.Replace(text))
	}
	return d
}

// Debian's Prometheus service scrapes a joined cluster and discovers its host, as the manual says. One machine has all roles.
func TestPrometheusOnJoinedCluster(t *testing.T) {
	runsHeavy(t)
	lbtest.Program(t, "prometheus")
	q := &quickstart{document: prometheusBlocks(t), machines: newMachines(t, 1)}
	q.installPackage()
	q.do("vm1", strings.Replace(webServer, "hello from $(hostname)", "hello 1", 1)+"\nregistry init")
	q.do("vm1", q.do("vm1", "registry token create --role host --service web"))
	agent, lbsync := q.sh("echo ROLLCALL_METRICS_LISTEN"), q.sh("sed -i")
	q.runBlock(agent, "vm1")
	q.do("vm1", q.do("vm1", "registry token create --role balancer"))
	q.runBlock(lbsync, "vm1")

	q.do("vm1", "cp /etc/rollcall/ca.pem .")
	q.runBlock(q.sh("install"), "vm1")
	jobs := q.take("yaml", "  - job_name: rollcall\n").text
	q.runBlock(q.sh("registry token create"), "vm1")
	q.runBlock(q.sh("install"), "vm1")
	jobs += q.take("yaml", "  - job_name: web\n").text + q.take("yaml", "  - job_name: pools\n").text
	if len(q.blocks) > 0 {
		t.Errorf("no test takes this block:\n%s", q.blocks[0].text)
	}
	q.do("vm1", saving("jobs", jobs)+`cat jobs >>/etc/prometheus/prometheus.yml
sed -i 's/scrape_interval: *15s/scrape_interval: 1s/' /etc/prometheus/prometheus.yml
systemctl start prometheus`)
	for _, series := range []string{
		`rollcall_ready{job="rollcall"}`, `rollcall_lbsync_pool_servers{job="rollcall-lbsync",service="web",state="up"}`, `up{job="rollcall-agent"}`,
		`hello{job="web",instance="10.0.0.1:8080"}`, `hello{job="pools",service="web"}`,
	} {
		q.eventually("vm1", "curl -s 127.0.0.1:9090/api/v1/query --data-urlencode 'query="+series+" == 1' || true", `"value"`)
	}
}
