package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/registry/disk"
)

// Disk collects the figures of a node's data directory.
type Disk struct {
	table[disk.Stats]
	commits prometheus.Histogram
}

// NewDisk returns a Disk that has yet to be registered, and to be given a directory by Watch.
func NewDisk() *Disk {
	commits := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name:                           "rollcall_disk_commit_duration_seconds",
		Help:                           "Duration of commits synced to disk. A write without a TTL waits for one; several writes can share it.",
		Buckets:                        []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5},
		NativeHistogramBucketFactor:    1.1,
		NativeHistogramMaxBucketNumber: 100,
	})
	return &Disk{table[disk.Stats]{live: []prometheus.Collector{commits}, rows: []row[disk.Stats]{
		gauge("rollcall_disk_healthy", "1 if the disk accepts writes, 0 while it fails, hangs, or is unusable until a restart.",
			func(s disk.Stats) float64 { return boolean(s.Err == nil) }),
		gauge("rollcall_disk_bytes", "Size of the journal on disk.",
			func(s disk.Stats) float64 { return float64(s.Bytes) }),
	}}, commits}
}

// Observe takes the time of one synced commit. It fits disk.Options.ObserveCommit.
func (d *Disk) Observe(took time.Duration) { d.commits.Observe(took.Seconds()) }

// Watch has stats called for each scrape. Call it once, before the first.
func (d *Disk) Watch(stats func() disk.Stats) { d.stats = stats }
