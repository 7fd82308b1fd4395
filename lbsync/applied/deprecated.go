// Package applied waits until all balancers serve a host, or until none uses it any more.
//
// Each lbsync writes a report for each of its balancers into the registry: the hosts in its pools, their states and sessions. A
// [Waiter] reads these reports and the host's own entry, and follows both until they meet the condition. It needs an answer from every
// balancer that is a member, also from one that does not report.
package applied

import (
	"context"
	"io"
	"path"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/registry/client"
)

// LingerTime is how long a removed host has to go on serving if no balancer reports that it has let go of it.
const LingerTime = wait.LingerTime

type (
	// A Waiter waits for one host.
	Waiter = wait.Host
	// A TimeoutError says that the condition was not met in time, and why.
	TimeoutError = wait.Error
)

// Options say what to wait for.
type Options struct {
	// Key is that of the host's entry.
	Key string
	// Gone waits until no balancer sends requests to the host and its sessions have ended. Without it, all balancers must serve
	// the host with its current value.
	Gone bool
	// Healthy waits until the host also passes the balancers' checks. With OrReplica it may fail a check that only the primary of a database
	// passes.
	Healthy, OrReplica bool
	// ValueIsUnique says that the entry gets a value that it never had before, and is removed after that at the earliest. Then the wait
	// seldom has to write to the registry.
	ValueIsUnique bool
	// Min is how many balancers have to report at least.
	Min int
	// Reports is the directory of the reports, as in lbsync.yaml.
	Reports string
	// Progress gets a line for each balancer that meets the condition, and for each of which that is unknown.
	Progress io.Writer
}

// New fails if the key is not in a directory: balancers follow directories.
func New(c *client.Client, o Options) (*Waiter, error) {
	goal := hoststate.Applied
	switch {
	case o.Gone:
		goal = hoststate.Gone
	case o.Healthy && o.OrReplica:
		goal = hoststate.Ready
	case o.Healthy:
		goal = hoststate.Healthy
	}
	return wait.ForHost(snapshot.Source{Client: c, Reports: o.Reports, FullNames: true},
		wait.Options{Key: o.Key, Goal: goal, ValueIsUnique: o.ValueIsUnique, Min: o.Min, Progress: o.Progress})
}

// Reports returns what the balancers report about a prefix, sorted by their names. Root is the directory of the reports. Reports of other
// versions than this program's are left out. They are those of a time, or the present ones if that is zero.
func Reports(ctx context.Context, c *client.Client, root, prefix string, at time.Time) (found []reports.Report, err error) {
	all, err := snapshot.Source{Client: c, Reports: root, At: at, FullNames: true}.BalancersOf(ctx, path.Clean("/"+prefix))
	for _, b := range all {
		if b.Prefix = prefix; b.Reports() {
			found = append(found, b.Report)
		}
	}
	return found, err
}

// Deprecated: use the methods of package reports.
var (
	Usage           = reports.Host.Usage
	DescribeTraffic = reports.UnwantedTraffic.Describe
)
