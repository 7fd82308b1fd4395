package charts_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

// gauges are constant series with their values.
type gauges map[string]int

func problemAt(node, severity, kind, service string) string {
	return fmt.Sprintf(`rollcall_problems{job="rollcall",instance=%q,severity=%q,kind=%q,service=%q}`, node, severity, kind, service)
}

// problem is one that both nodes have.
func problem(severity, kind, service string) gauges {
	return gauges{problemAt("a", severity, kind, service): 1, problemAt("b", severity, kind, service): 1}
}

// bothLbsyncs returns a series of two load balancers.
func bothLbsyncs(name, labels string, value int) gauges {
	const format = `%s{job="rollcall-lbsync",instance=%q%s}`
	return gauges{fmt.Sprintf(format, name, "l1", labels): value, fmt.Sprintf(format, name, "l2", labels): value}
}

// One outage pages once, whatever is scraped. A released alert still fires beside it, and pages where the nodes cannot know.
func TestPaging(t *testing.T) {
	t.Parallel()
	const reporting = `rollcall_balancers{job="rollcall",instance="a",state="reporting"}`
	nodes := gauges{reporting: 2, problemAt("a", "unknown", "silent_balancer", ""): 0, problemAt("b", "unknown", "silent_balancer", ""): 0}
	scraped := bothLbsyncs("up", "", 1)
	failing := bothLbsyncs("rollcall_lbsync_target_outage", `,service="web"`, 1)
	empty := bothLbsyncs("rollcall_lbsync_pool_servers", `,service="web",state="up"`, 0)
	maps.Copy(empty, bothLbsyncs("rollcall_lbsync_pool_servers", `,service="web",state="drain"`, 2))
	web := problem("outage", "service", "/web")
	lost := problem("degraded", "lost_hosts", "/web")
	args := []string{"test", "rules"}
	for name, c := range map[string]struct {
		series          []gauges
		pages, warnings gauges // how many alerts have each name
	}{
		"only the nodes are scraped": {series: []gauges{nodes}},
		"a service and its route fail": {
			[]gauges{nodes, scraped, web, lost, problem("outage", "route", ""), failing, empty},
			gauges{"Outage": 1},
			gauges{"LbsyncPoolEmpty": 2, "LbsyncRequestsFail": 2},
		},
		"only a route fails":        {[]gauges{nodes, problem("outage", "route", "")}, gauges{"Outage": 1}, nil},
		"a second service fails":    {[]gauges{nodes, web, problem("outage", "service", "/api")}, gauges{"Outage": 2}, nil},
		"most hosts are lost":       {[]gauges{nodes, lost}, gauges{"HostsLost": 1}, nil},
		"a retired side is drained": {[]gauges{nodes, scraped, empty}, nil, gauges{"LbsyncPoolEmpty": 2}},
		"a node is cut off":         {series: []gauges{nodes, {problemAt("b", "unknown", "silent_balancer", ""): 2}}},
		"HAProxy is stopped": {
			[]gauges{nodes, scraped, problem("outage", "balancer", ""), bothLbsyncs("rollcall_lbsync_target_in_sync", "", 0)},
			gauges{"Outage": 1},
			gauges{"LbsyncOutOfDate": 2},
		},
		"the load balancers lose power": {
			[]gauges{nodes, bothLbsyncs("up", "", 0), problem("unknown", "silent_balancer", "")},
			gauges{"BalancerDown": 1},
			gauges{"LbsyncDown": 2},
		},
		"an outage of one service hides no dead load balancer": {
			[]gauges{nodes, web, problem("unknown", "silent_balancer", "")}, gauges{"Outage": 1, "BalancerDown": 1}, nil,
		},
		"an expired certificate hides no empty pool": {
			[]gauges{nodes, {reporting: 1}, scraped, empty, problem("outage", "certificate", "")}, gauges{"Outage": 1, "LbsyncPoolEmpty": 2}, nil,
		},
		"an outdated list has load balancers that have left": {
			series: []gauges{nodes, bothLbsyncs("up", `,discovered="true"`, 0)},
		},
		"an empty pool explains the errors": {
			[]gauges{scraped, failing, empty}, gauges{"LbsyncPoolEmpty": 2}, gauges{"LbsyncRequestsFail": 2},
		},
		"the nodes are older":         {[]gauges{scraped, failing}, gauges{"LbsyncRequestsFail": 2}, nil},
		"an lbsync reports elsewhere": {[]gauges{nodes, {reporting: 1}, scraped, empty}, gauges{"LbsyncPoolEmpty": 2}, nil},
	} {
		all := gauges{`up{job="rollcall",instance="a"}`: 1}
		for _, some := range c.series {
			maps.Copy(all, some)
		}
		args = append(args, writePagingTest(t, name, all, map[string]gauges{"critical": c.pages, "warning": c.warnings}))
	}
	if out, err := promtool(t, args...); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func writePagingTest(t *testing.T, name string, series gauges, bySeverity map[string]gauges) string {
	t.Helper()
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "rules.yaml"), string(readFile(t, alertsFile)))
	var file strings.Builder
	fmt.Fprintf(&file, "rule_files: [rules.yaml]\ntests:\n  - name: %q\n    interval: 1m\n    input_series:\n", name)
	for one, value := range series {
		fmt.Fprintf(&file, "      - {series: '%s', values: %d+0x5}\n", one, value)
	}
	var samples []string
	for severity, alerts := range bySeverity {
		for alert, n := range alerts {
			samples = append(samples, fmt.Sprintf(`{labels: '{alertname="Rollcall%s",severity=%q}', value: %d}`, alert, severity, n))
		}
	}
	const query = `count by (alertname, severity) (max_over_time(ALERTS{alertstate="firing"}[1h]))`
	fmt.Fprintf(&file, "    promql_expr_test:\n      - {expr: '%s', eval_time: 4m, exp_samples: [%s]}\n", query, strings.Join(samples, ", "))
	path := filepath.Join(dir, "test.yaml")
	writeFile(t, path, file.String())
	return path
}
