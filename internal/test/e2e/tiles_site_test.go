//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/api"
	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"

	"rollcall/internal/test/bench/dashboards"
	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
)

var siteDashboards = flag.String("site.dashboards", "../../../charts/rollcall/dashboards", "`directory` of the dashboards")

const (
	tiledName   = "shop.example.com"
	tileTimeout = 45 * time.Second
)

// tiles say what each tile should show, in the form of [dashboards.Tiles].
// A "#" stands for a number above 0, a "*" for any text, and "|" separates choices.
type tiles map[string]string

// with returns a copy with some tiles replaced.
func (all tiles) with(changes tiles) tiles {
	changed := maps.Clone(all)
	maps.Copy(changed, changes)
	return changed
}

// differences also has the tiles that only one side knows.
func (all tiles) differences(shown map[string]string) string {
	wildcards := strings.NewReplacer("#", `(0\.0*)?[1-9][\d.]*`, `\*`, ".*", `\|`, "|")
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(all.with(shown))) {
		pattern := regexp.MustCompile("^(" + wildcards.Replace(regexp.QuoteMeta(all[name])) + ")$")
		if !pattern.MatchString(shown[name]) {
			lines = append(lines, fmt.Sprintf("\n%s shows %q, want %q", name, shown[name], all[name]))
		}
	}
	return strings.Join(lines, "")
}

// A tiledSite has three hosts and a route. A Prometheus follows it with the manual's jobs.
type tiledSite struct {
	*site
	prometheus v1.API
}

func startTiledSite(t *testing.T, o testsite.Options, balancers ...testsite.BalancerOptions) *tiledSite {
	t.Helper()
	testenv.Program(t, "prometheus")
	s := &tiledSite{site: startSite(t, o)}
	for range 3 {
		s.addHost(t, defaultService, "{ttl: 3s}")
	}
	for _, options := range balancers {
		b := s.addBalancer(t, options, "timing: {drift: 1s}")
		must(t, b.AwaitReady(t.Context()))
	}
	s.startPrometheus(t)
	s.run(t, "route set "+tiledName+" "+defaultService)
	return s
}

// startVisitors sends requests to each load balancer until the test ends.
func (s *tiledSite) startVisitors(t *testing.T) {
	t.Helper()
	var ports []string
	for _, b := range s.balancers {
		ports = append(ports, b.Port)
	}
	visit := func(port string, number int) testsite.Visit {
		return testsite.Visitor{IP: testsite.VisitorIP(number), Name: tiledName}.Visit(t.Context(), port)
	}
	stop := testsite.Visitors{Gap: 50 * time.Millisecond, Send: visit}.Start(t.Context(), ports...)
	t.Cleanup(func() { stop() })
}

// startPrometheus changes only the addresses, the paths and the intervals in the manual's jobs.
func (s *tiledSite) startPrometheus(t *testing.T) {
	t.Helper()
	manual := prometheusBlocks(t)
	manual.sh("install")
	jobs := manual.take("yaml", "  - job_name: rollcall\n").text
	manual.sh("registry token create")
	manual.sh("install")
	jobs += manual.take("yaml", "  - job_name: rollcall-lbsync\n").text

	dir := t.TempDir()
	token := regexp.MustCompile(`rc-reader-\S+`).FindString(s.run(t, "token create --role reader"))
	jobs = strings.ReplaceAll(jobs, "/etc/prometheus/rollcall-token", putFile(t, filepath.Join(dir, "token"), token))
	jobs = strings.ReplaceAll(jobs, "/etc/prometheus/rollcall-ca.pem", s.Nodes[0].Path("etc/rollcall/ca.pem"))
	for i := range 3 {
		jobs = strings.ReplaceAll(jobs, fmt.Sprintf("https://10.0.0.%d:4001", i+1), s.Nodes[i%len(s.Nodes)].URL)
	}
	if strings.Contains(jobs, "10.0.0.") {
		t.Fatalf("the jobs have an address that is not the site's:\n%s", jobs)
	}
	m := startPrometheus(t, dir, "global: {scrape_interval: 1s}\nscrape_configs:\n"+jobs)
	m.await("rollcall_entries and on () rollcall_lbsync_registry_up") // The variables need both.
	client, err := api.NewClient(api.Config{Address: m.base})
	must(t, err)
	s.prometheus = v1.NewAPI(client)
}

// awaitTiles waits until all tiles of all dashboards show what they should, at the same moment.
func (s *tiledSite) awaitTiles(t *testing.T, when string, want tiles) {
	t.Helper()
	began := time.Now()
	eventually(t, tileTimeout, func() string {
		shown, err := dashboards.Tiles(t.Context(), s.prometheus, *siteDashboards)
		must(t, err)
		if wrong := want.differences(shown); wrong != "" {
			return when + ":" + wrong
		}
		return ""
	})
	t.Logf("%s: after %.1fs", when, time.Since(began).Seconds())
}

// awaitLines waits until a graph has lines with some names, and each is above 0.
func (s *tiledSite) awaitLines(t *testing.T, title string, names ...string) {
	t.Helper()
	queries := slices.DeleteFunc(readPanelQueries(t), func(q panelQuery) bool { return q.title != title })
	pollSlowly(t, tileTimeout, fmt.Sprintf("%q has the lines %q", title, names), func() bool {
		missing := slices.Clone(names)
		for _, query := range queries {
			answer, _, _, err := s.prometheus.Query(t.Context(), "("+query.Expr+") > 0", time.Now())
			must(t, err)
			for _, sample := range answer.(model.Vector) {
				line := dashboards.Legend(query.LegendFormat, sample.Metric)
				missing = slices.DeleteFunc(missing, func(name string) bool { return name == line })
			}
		}
		return len(missing) == 0
	})
}
