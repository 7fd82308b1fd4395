package metrics

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// A table collects metrics from stats, which it gets once for each scrape.
type table[S any] struct {
	stats func() S
	rows  []row[S]
	// live are the collectors that count by themselves.
	live []prometheus.Collector
}

// A row is one metric, and how to read its series from stats.
type row[S any] struct {
	desc    *prometheus.Desc
	collect func(chan<- prometheus.Metric, S)
}

// Describe implements [prometheus.Collector].
func (t *table[S]) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range t.live {
		c.Describe(ch)
	}
	for _, r := range t.rows {
		ch <- r.desc
	}
}

// Collect implements [prometheus.Collector].
func (t *table[S]) Collect(ch chan<- prometheus.Metric) {
	for _, c := range t.live {
		c.Collect(ch)
	}
	s := t.stats()
	for _, r := range t.rows {
		r.collect(ch, s)
	}
}

// An emitter takes one series of a metric, with the values of its labels.
type emitter func(value float64, labels ...string)

// with returns an emitter that supplies the values of the first labels.
func (emit emitter) with(first ...string) emitter {
	return func(value float64, labels ...string) { emit(value, slices.Concat(first, labels)...) }
}

// vector returns a metric whose series are those that read emits.
func vector[S any](kind prometheus.ValueType, name, help string, labels []string, read func(S, emitter)) row[S] {
	desc := prometheus.NewDesc(name, help, labels, nil)
	return row[S]{desc, func(ch chan<- prometheus.Metric, s S) {
		read(s, func(value float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(desc, kind, value, labels...)
		})
	}}
}

// gauge returns one without labels.
func gauge[S any](name, help string, value func(S) float64) row[S] {
	return vector(prometheus.GaugeValue, name, help, nil, func(s S, emit emitter) { emit(value(s)) })
}

// counter returns one without labels.
func counter[S any](name, help string, value func(S) uint64) row[S] {
	return vector(prometheus.CounterValue, name, help, nil, func(s S, emit emitter) { emit(float64(value(s))) })
}

func boolean(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// timestamp is a time in seconds since 1970, 0 for never.
func timestamp(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixNano()) / 1e9
}
