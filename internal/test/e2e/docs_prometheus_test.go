//go:build linux

package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// prometheusBlocks returns the blocks of the manual's two sections on Prometheus, for a quick one that runs on the load balancer.
func prometheusBlocks(t *testing.T) *document {
	t.Helper()
	d := &document{t: t}
	addresses := strings.NewReplacer("10.0.0.6:4002", "127.0.0.1:4002", ", tls_config: *ca", ", refresh_interval: 1s, tls_config: *ca",
		"  tls_config: *ca", "  refresh_interval: 1s\n        tls_config: *ca")
	for _, section := range [][2]string{{"docs/reference/metrics.md", "Scrape"}, {"docs/guides/feeds.md", "Prometheus"}} {
		d.path = section[0]
		page, err := os.ReadFile("../../../" + d.path)
		must(t, err)
		_, text, _ := strings.Cut(string(page), "\n## "+section[1]+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
		d.parse(addresses.Replace(text))
	}
	return d
}

// Debian's Prometheus service follows a joined cluster with the manual's configuration. vm1 and vm2 are nodes, vm1 also has all other
// roles, and vm3 comes and goes.
func TestPrometheusOnJoinedCluster(t *testing.T) {
	runsHeavy(t)
	lbtest.Program(t, "prometheus")
	q := &quickstart{document: prometheusBlocks(t), machines: newMachines(t, 3)}
	q.installPackage()
	q.do("vm1", "registry init")
	q.do("vm2", q.do("vm1", "registry token create --role node"))
	joinsAsBoth := func(name string) {
		q.do(name, strings.Replace(webServer, "hello from $(hostname)", "hello 1", 1))
		q.do(name, q.do("vm1", "registry token create --role host --service web"))
		q.do(name, q.do("vm1", "registry token create --role balancer"))
	}
	joinsAsBoth("vm1")

	q.do("vm1", "cp /etc/rollcall/ca.pem .")
	q.runBlock(q.sh("install"), "vm1")
	q.do("vm1", saving("jobs", q.take("yaml", "  - job_name: rollcall\n").text)+`cat jobs >>/etc/prometheus/prometheus.yml
sed -i 's/scrape_interval: *15s/scrape_interval: 1s/' /etc/prometheus/prometheus.yml
systemctl start prometheus`)
	q.awaitTargets("1:4001 up, 2:4001 up")

	q.runBlock(q.sh("registry token create"), "vm1")
	q.runBlock(q.sh("install"), "vm1")
	var jobs strings.Builder
	for _, name := range []string{"rollcall-lbsync", "web", "pools"} {
		jobs.WriteString(q.take("yaml", "  - job_name: "+name+"\n").text)
	}
	if len(q.blocks) > 0 {
		t.Errorf("no test takes this block:\n%s", q.blocks[0].text)
	}
	q.do("vm1", saving("jobs", jobs.String())+"cat jobs >>/etc/prometheus/prometheus.yml\nsystemctl reload prometheus")
	const first = "1:4001 up, 1:4003 up, 1:4004 up, "
	q.awaitTargets(first + "2:4001 up")
	for _, series := range []string{
		`rollcall_ready{job="rollcall"}`, `rollcall_lbsync_pool_servers{job="rollcall-lbsync",service="web",state="up"}`,
		`up{job="rollcall-agent"}`, `hello{job="web",instance="10.0.0.1:8080"}`, `hello{job="pools",service="web"}`,
	} {
		q.eventually("vm1", "curl -s 127.0.0.1:9090/api/v1/query --data-urlencode 'query="+series+" == 1' || true", `"value"`)
	}
	const slowestRate = "rate(rollcall_lbsync_target_requests_total[5m])"
	q.eventually("vm1", "curl -s 127.0.0.1:9090/api/v1/query --data-urlencode 'query="+slowestRate+"'", `"value"`)
	q.checkPanels()

	q.machines["vm2"].loses(docBlock{where: "vm2", text: "systemctl kill --signal=STOP rollcall-registry; systemctl poweroff -ff"})
	joinsAsBoth("vm3")
	q.awaitTargets(first + "2:4001 down, 3:4003 up, 3:4004 up")
	q.eventually("vm1", "curl -s 10.0.0.3:4004/readyz", "ok")
	q.do("vm3", "registry lbsync status")
	q.machines["vm3"].loses(docBlock{where: "vm3", text: "exec systemctl poweroff"})
	q.awaitTargets(first + "2:4001 down")
}

var scrapedTarget = regexp.MustCompile(`"scrapePool":"rollcall[^"]*","scrapeUrl":"https?://10\.0\.0\.([\d:]+).*?"health":"(\w+)"`)

// awaitTargets waits until vm1's Prometheus has exactly these targets in our jobs, each without "10.0.0.".
func (q *quickstart) awaitTargets(want string) {
	q.t.Helper()
	took := pollSlowly(q.t, time.Minute, "the targets are "+want, func() bool {
		var got []string
		for _, match := range scrapedTarget.FindAllStringSubmatch(q.do("vm1", "curl -s 127.0.0.1:9090/api/v1/targets || true"), -1) {
			got = append(got, match[1]+" "+match[2])
		}
		slices.Sort(got)
		return strings.Join(got, ", ") == want
	})
	q.t.Logf("after %v: %s", took, want)
}
