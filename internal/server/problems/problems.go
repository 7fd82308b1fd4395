// Package problems exports the verdict of package status as metrics, so that alerts and dashboards need no judgment of their own.
package problems

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/memo"
	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
	"rollcall/registry"
)

const (
	// maxNamed is how many series of problems name a service, and how many routes are named. The worst come first.
	maxNamed = 20
	// maxKeys is the size of a store beyond which only the services of load balancers are judged.
	maxKeys = 50_000
	// maxWait is how long a scrape waits for a new verdict before it takes the previous one.
	maxWait = time.Second
)

var (
	problemsDesc = prometheus.NewDesc("rollcall_problems", `Problems that "registry status" lists.`,
		[]string{"severity", "kind", "service"}, nil)
	balancersDesc = prometheus.NewDesc("rollcall_balancers", `Load balancers that "registry status" lists.`, []string{"state"}, nil)

	severities = []status.Health{status.Outage, status.Unknown, status.Degraded}
	states     = []string{status.BalancerReporting, status.BalancerSilent, status.BalancerStopped, status.BalancerWaiting, status.StateOff}
)

// Options configure an [Exporter].
type Options struct {
	Store *registry.Store
	// Elsewhere returns the directories of reports besides the default.
	Elsewhere func() []string
	// Cluster returns what the node knows besides the keys.
	Cluster func() status.Cluster
	// Secret are directories whose services are judged, and never named.
	Secret []registry.Key
	// Ready returns why the store does not have the state of the other nodes. Until it has, there is no verdict.
	Ready func() error
	Log   *slog.Logger
}

// An Exporter judges a node's store when the node is scraped.
type Exporter struct {
	opts   Options
	store  *snapshot.Store
	judge  status.Judge
	latest *memo.Value[*tally]

	routeChanges changeCounter
}

// New returns an exporter.
func New(o Options) *Exporter {
	e := &Exporter{opts: o, store: snapshot.NewStore(o.Store, nil)}
	e.latest = memo.New(e.count, maxWait)
	return e
}

// A tally is what the metrics need of a verdict.
type tally struct {
	problems  map[series]int
	balancers map[string]int
	census    census
}

type series struct {
	severity status.Health
	kind     status.Kind
	service  string
}

// count returns nil if the judge panics. All nodes have the same keys, so a scrape would otherwise end them all.
func (e *Exporter) count() *tally {
	defer func() {
		if cause := recover(); cause != nil {
			e.opts.Log.Error("failed to compute the status for the metrics", "panic", cause)
		}
	}()
	src := snapshot.Source{Store: e.store, Reports: dirs.Reports, Elsewhere: e.opts.Elsewhere(), WithHTTPS: true}
	src.OnlyFollowed = e.opts.Store.Stats().Files > maxKeys
	snap, _ := src.Read(context.Background()) // A store never fails.
	verdict := e.judge.Status(snap, e.opts.Cluster())

	t := &tally{problems: map[series]int{}, balancers: map[string]int{status.StateOff: len(verdict.OffNames(pki.Balancer))}}
	t.census = e.takeCensus(verdict, snap.At)
	byName := map[string]string{} // A machine counts once, as it does among the targets of Prometheus.
	for _, b := range verdict.Balancers {
		byName[b.Name] = max(byName[b.Name], b.State) // Any other state sorts after "reporting".
	}
	for _, state := range byName {
		t.balancers[state]++
	}
	for _, p := range verdict.Problems {
		s := series{p.Severity, p.Kind, e.serviceOf(p)}
		if t.problems[s] == 0 && len(t.problems) >= maxNamed {
			s.service = ""
		}
		if slices.Contains(severities, p.Severity) {
			t.problems[s]++
		}
	}
	return t
}

// serviceOf returns the label of a problem. The fault of a load balancer has none, however many services it hits.
func (e *Exporter) serviceOf(p status.Problem) string {
	if e.isSecret(p.Service) || p.Kind == status.OfBalancer {
		return ""
	}
	return text.Printable(p.Service)
}

func (e *Exporter) isSecret(key string) bool {
	return slices.ContainsFunc(e.opts.Secret, func(dir registry.Key) bool { return snapshot.IsAtOrBelow(key, string(dir)) })
}

// Collector returns the metrics, with or without the names of services and routes.
func (e *Exporter) Collector(withNames bool) prometheus.Collector { return collector{e, withNames} }

type collector struct {
	*Exporter
	withNames bool
}

func (collector) Describe(to chan<- *prometheus.Desc) {
	to <- problemsDesc
	to <- balancersDesc
	for _, desc := range censusDescs {
		to <- desc
	}
}

// Collect has a series for every severity and kind, so that a rule can tell whether all nodes agree.
func (c collector) Collect(to chan<- prometheus.Metric) {
	if c.opts.Ready() != nil {
		return
	}
	t := c.latest.Get()
	if t == nil {
		return
	}
	counts := map[[3]string]int{}
	for _, severity := range severities {
		for _, kind := range status.Kinds() {
			counts[[3]string{string(severity), kind.String()}] = 0
		}
	}
	for s, n := range t.problems {
		if !c.withNames {
			s.service = ""
		}
		counts[[3]string{string(s.severity), s.kind.String(), s.service}] += n
	}
	for labels, n := range counts {
		to <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, float64(n), labels[:]...)
	}
	for _, state := range states {
		to <- prometheus.MustNewConstMetric(balancersDesc, prometheus.GaugeValue, float64(t.balancers[state]), state)
	}
	t.census.collect(to, c.withNames)
}
