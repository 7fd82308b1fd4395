package charts_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/machines"
	"rollcall/internal/server/direct"
	"rollcall/metrics"
	store "rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

const droppedAlert = "RollcallEntriesDropped"

// A scrapedNode is a store with its API and its metrics, in the time of a synctest bubble. Prometheus may not read the names of its keys.
type scrapedNode struct {
	*client.Client
	t       *testing.T
	store   *store.Store
	started time.Time
	stop    func()
	leases  map[string]time.Duration // the TTLs of the hosts that send heartbeats
	series  map[string][]string
}

func (n *scrapedNode) must(_ *client.Response, err error) {
	if err != nil {
		n.t.Fatal(err)
	}
}

// start starts it without data.
func (n *scrapedNode) start() {
	keys := store.New(store.Options{})
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	running.Go(func() { keys.Run(ctx) })
	keys.Synced()
	transport := &direct.Transport{Handler: httpapi.New(keys, httpapi.Options{Name: "a"})}
	c, err := client.New([]string{"http://node"}, client.Options{Transport: transport, Logger: slog.New(slog.DiscardHandler)})
	n.must(nil, err)
	n.Client, n.store, n.started, n.stop = c, keys, time.Now(), func() { c.Close(); cancel(); running.Wait() }
}

func hostValue(key string) string {
	return `{"addr":"10.0.0.1:80","instance_id":"` + filepath.Base(key) + `"}`
}

var scrapedSeries = regexp.MustCompile(`(?m)^(rollcall_(?:entries|\w+_total))(?:\{(.*)\})? (\S+)$`)

// run has hosts send heartbeats, and scrapes every 30 seconds.
func (n *scrapedNode) run(minutes int) {
	handler := metrics.Handler(metrics.NewRegistry("test", metrics.NewRegistryCollector(metrics.WithoutNames(n.store.Stats))))
	for range 2 * minutes {
		for range 3 {
			for key, ttl := range n.leases {
				n.must(n.Set(n.t.Context(), key, hostValue(key), client.SetOptions{TTL: ttl}))
			}
			time.Sleep(10 * time.Second)
		}
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		start := []string{"", "process_start_time_seconds", "", strconv.FormatInt(n.started.Unix(), 10)}
		for _, found := range append(scrapedSeries.FindAllStringSubmatch(answer.Body.String(), -1), start) {
			name := fmt.Sprintf(`%s{job="rollcall",instance="a",%s}`, found[1], found[2])
			n.series[name] = append(n.series[name], found[3])
		}
	}
}

// blue stops the heartbeats of twelve hosts, and calls leave for each.
func (n *scrapedNode) blue(leave func(key string)) {
	for i := range 12 {
		key := fmt.Sprint("/blue/b", i)
		delete(n.leases, key)
		leave(key)
	}
}

func (n *scrapedNode) registerBlue(ttl time.Duration) {
	n.blue(func(key string) { n.leases[key] = ttl })
}

// deregister does what an agent does when it stops.
func (n *scrapedNode) deregister(key string) {
	question, value := drain.Question("/blue", drain.NewID())
	n.must(n.Set(n.t.Context(), question, value, client.SetOptions{TTL: 10 * time.Second}))
	n.must(n.Delete(n.t.Context(), key, client.DeleteOptions{PrevValue: hostValue(key)}))
}

func (n *scrapedNode) markEnded(key string) {
	host, _ := pool.ParseValue(hostValue(key), 0)
	n.must(nil, (&machines.Machines{Client: n.Client}).MarkEnded(n.t.Context(), key, host))
}

// scaleIn drains the machines. Their marks expire later.
func (n *scrapedNode) scaleIn(stay time.Duration) {
	var draining sync.WaitGroup
	n.blue(func(key string) {
		draining.Go(func() {
			m := machines.Machines{Client: n.Client, Reports: "/_lbsync"}
			if _, err := m.Drain(n.t.Context(), filepath.Base(key), machines.Departure{By: "test", Timeout: time.Second, Stay: stay}); err != nil {
				n.t.Error(err)
			}
		})
	})
	draining.Wait()
}

// Departures also end in leases that expire: questions to load balancers, the marks of machines, and entries that say "ended".
func TestEntriesDropped(t *testing.T) {
	t.Parallel()
	vanish := func(string) {}
	restart := func(n *scrapedNode) { n.stop(); n.start() }
	for name, tt := range map[string]struct {
		play  func(*scrapedNode)
		fires bool
	}{
		"agents stop":                {func(n *scrapedNode) { n.blue(n.deregister) }, false},
		"containers end":             {func(n *scrapedNode) { n.blue(n.markEnded) }, false},
		"containers drain and end":   {func(n *scrapedNode) { n.blue(n.deregister); n.blue(n.markEnded) }, false},
		"a list shrinks":             {func(n *scrapedNode) { n.scaleIn(2 * time.Minute) }, false},
		"machines leave":             {func(n *scrapedNode) { n.scaleIn(machines.Stay); n.run(60) }, false},
		"a restart":                  {restart, false},
		"a restart, and agents stop": {func(n *scrapedNode) { restart(n); n.run(1); n.blue(n.deregister) }, false},

		"hosts vanish":          {func(n *scrapedNode) { n.blue(vanish) }, true},
		"a group's writer dies": {func(n *scrapedNode) { n.registerBlue(10 * time.Minute); n.run(1); n.blue(vanish) }, true},
		"hosts vanish after their agents were restarted": {func(n *scrapedNode) {
			n.blue(n.deregister)
			n.registerBlue(15 * time.Second)
			n.run(3)
			n.blue(vanish)
		}, true},
		"the data is lost": {func(n *scrapedNode) {
			for i := range 12 {
				n.must(n.Set(n.t.Context(), fmt.Sprint("/settings/", i), "x", client.SetOptions{}))
			}
			n.run(1)
			restart(n)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			series := map[string][]string{}
			synctest.Test(t, func(t *testing.T) {
				n := &scrapedNode{t: t, series: series, leases: map[string]time.Duration{}}
				n.start()
				defer func() { n.stop() }()
				for i := range 5 {
					n.leases[fmt.Sprint("/green/g", i)] = 15 * time.Second
				}
				n.registerBlue(15 * time.Second)
				n.run(16)
				tt.play(n)
				n.run(22)
			})
			checkEverFires(t, series, tt.fires)
		})
	}
}

// checkEverFires has promtool check whether the alert fires for scraped series, and that it has ended with them.
func checkEverFires(t *testing.T, series map[string][]string, fires bool) {
	t.Helper()
	dir, scrapes, ever := t.TempDir(), 0, ""
	rules, err := json.Marshal(slices.DeleteFunc(slices.Clone(readAlerts(t)), func(r rule) bool { return r.Alert != droppedAlert }))
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "rules.yaml"), fmt.Sprintf("groups: [{name: all, rules: %s}]", rules))
	var file strings.Builder
	file.WriteString("rule_files: [rules.yaml]\nevaluation_interval: 30s\ntests:\n- interval: 30s\n  input_series:\n")
	for name, values := range series {
		fmt.Fprintf(&file, "  - {series: '%s', values: %s}\n", name, strings.Join(values, " "))
		scrapes = len(values)
	}
	if fires {
		ever = "{labels: '{}', value: 1}"
	}
	fmt.Fprintf(&file, `  promql_expr_test:
  - {expr: 'group(max_over_time(ALERTS{alertstate="firing"}[1d]))', eval_time: %ds, exp_samples: [%s]}
  - {expr: ALERTS, eval_time: %[1]ds, exp_samples: []}
`, 30*(scrapes-1), ever)
	writeFile(t, filepath.Join(dir, "test.yaml"), file.String())
	if out, err := promtool(t, "test", "rules", filepath.Join(dir, "test.yaml")); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
