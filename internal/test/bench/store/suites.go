// Package store measures one registry node, and a cluster of three, beside the real etcd in the same run on the same machine.
//
// Absolute numbers depend on the machine, its other tenants and the hour. Therefore all systems take turns, in several
// rounds (A B A B …), ratios are taken within a round, and the report gives medians with the smallest and the largest figure.
// Each server is a process of its own. They share the processors with the clients, over the loopback.
//
// A measurement with a single wrong answer, a watch that lost its place, or nodes that disagree afterwards yields an error,
// never a figure. A figure that misses its target is no error: it is a goal that is not reached. A clear loss against the
// release is one.
//
// To add a row, write a function like those in start.go or latency.go, and name it in the list of rows below.
package store

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"syscall"
	"time"

	"rollcall/internal/test/bench/measure"
)

// options are the flags. Some belong to one of the suites alone.
type options struct {
	etcd     string // path or name
	consul   string // path or name; empty leaves the row out
	wrk      string // path or name
	rounds   int    // how often each system has its turn
	duration time.Duration
	profile  string // directory; empty takes no profiles

	tmpfs    string // parent of data directories in memory; empty leaves "etcd on tmpfs" out
	watchers int
	keys     int
	stored   int
	agents   int

	window  time.Duration
	rate    int
	hosts   int
	entries int
}

// bench is one run of a suite.
type bench struct {
	*measure.Bench
	options
	began time.Time // changes of the cluster carry the time since then
}

func newBench(run *measure.Bench) *bench {
	return &bench{Bench: run, began: time.Now().Truncate(time.Second)}
}

// Node is the suite of one node, against etcd with its data on disk and in memory, and against a bare chi handler.
func Node(run *measure.Bench) measure.Suite {
	b := newBench(run)
	var rows []measure.Row
	for _, l := range loads() {
		rows = append(rows, b.loadRow(l))
	}
	rows = append(rows,
		measure.Row{Name: "start", Run: b.runStart},
		measure.Row{Name: "watch", Run: b.runWatch},
		measure.Row{Name: "agents", Run: b.runAgents},
		measure.Row{Name: "consul", Run: b.runConsul},
		b.memoryRow("memory", "memory per key", ""),
		b.memoryRow("memory-ttl", "memory per key with ttl", "&ttl=3600"))
	return measure.Suite{
		Flags: b.nodeFlags, Check: b.checkNode, Programs: []*string{&b.etcd, &b.wrk}, Facts: b.facts,
		Head:            []string{"work", "registry against", "figure", "target", "median", "min–max", "verdict", "CPU time"},
		ComparesRelease: true,
		Rows:            rows,
	}
}

// Cluster is the suite of three nodes, against three of etcd where it can do the same.
func Cluster(run *measure.Bench) measure.Suite {
	b := newBench(run)
	return measure.Suite{
		Flags: b.clusterFlags, Check: b.checkCluster, Programs: []*string{&b.etcd, &b.wrk}, Facts: b.facts,
		Head:            []string{"work", "figure", "target", "registry", "min–max", "verdict", "etcd", "min–max"},
		ComparesRelease: true,
		Rows: []measure.Row{
			{Name: "latency", Run: b.runLatency},
			{Name: "sustained", Run: b.runSustained},
			{Name: "heartbeats", Run: b.runHeartbeats},
			{Name: "join", Run: b.runJoin},
			{Name: "wire", Run: b.runWire},
			{Name: "many", Run: b.runMany},
		},
	}
}

func (b *bench) commonFlags(fs *flag.FlagSet, rounds int, duration time.Duration, others float64) {
	fs.StringVar(&b.etcd, "etcd", "etcd", "`path` of etcd")
	fs.StringVar(&b.wrk, "wrk", "wrk", "`path` of wrk")
	fs.IntVar(&b.rounds, "rounds", rounds, "how often each system has its turn")
	fs.DurationVar(&b.duration, "duration", duration, "of one turn under load")
	fs.StringVar(&b.profile, "profile", "", "write CPU profiles of the registry, ROW.prof or ROW-NODE.prof, to this `directory`")
	fs.Float64Var(&b.Others, "strangers", others, "`percent` of the CPU that other processes may use before a turn is repeated; 100 for no limit")
}

func (b *bench) nodeFlags(fs *flag.FlagSet) {
	b.commonFlags(fs, 5, 4*time.Second, 100)
	fs.StringVar(&b.tmpfs, "tmpfs", "/dev/shm", "`directory` in memory, for the second etcd; empty leaves it out")
	fs.StringVar(&b.consul, "consul", "", "`path` of consul; empty leaves its row out")
	fs.IntVar(&b.watchers, "watchers", 10_000, "connections that wait for one change")
	fs.IntVar(&b.keys, "keys", 100_000, "keys held for the memory rows")
	fs.IntVar(&b.stored, "stored", 1_000_000, "entries on disk at the start that is timed")
	fs.IntVar(&b.agents, "agents", 4000, "hosts that run registry register, or curl in a loop")
}

func (b *bench) clusterFlags(fs *flag.FlagSet) {
	b.commonFlags(fs, 3, 15*time.Second, 10)
	fs.DurationVar(&b.window, "window", 30*time.Second, "of one count of gossip, idle or with heartbeats")
	fs.IntVar(&b.rate, "rate", 1000, "changes a second in the row latency")
	fs.IntVar(&b.hosts, "hosts", 10_000, "hosts that heartbeat")
	fs.IntVar(&b.entries, "entries", 200_000, "entries that an empty node gets")
}

func (b *bench) checkNode() error {
	switch {
	case min(b.rounds, b.watchers, b.keys, b.stored, b.agents) < 1:
		return errors.New("-rounds, -watchers, -keys, -stored and -agents must be at least 1")
	case b.duration < time.Second || b.duration > maxTurn:
		return fmt.Errorf("-duration must be between 1s and %s", maxTurn)
	}
	// An agent has two connections, and a node refuses its watch once half of its connections are in use.
	return raiseOpenFiles(max(b.watchers, 4*b.agents))
}

func (b *bench) checkCluster() error {
	switch {
	case min(b.rounds, b.rate, b.entries) < 1 || b.hosts < nodes:
		return fmt.Errorf("-rounds, -rate and -entries must be at least 1, -hosts %d", nodes)
	case b.duration < 2*time.Second:
		return errors.New("-duration must be at least 2s")
	case b.window < time.Second || b.window > maxWindow:
		return fmt.Errorf("-window must be between 1s and %s", maxWindow)
	}
	return nil
}

// raiseOpenFiles lets this process and the servers hold a number of connections, and some other files.
func raiseOpenFiles(connections int) error {
	const others = 1000 // logs, listeners, wrk, etcd's own reserve of 150
	need := uint64(connections) + others
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("read the limit of open files: %w", err)
	}
	// Setting it explicitly matters even if it is high enough: Go raises its own limit, but not its children's.
	limit.Max = max(limit.Max, need)
	limit.Cur = limit.Max
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("this needs %d open files; raise the hard limit, or lower -watchers and -agents: %w", need, err)
	}
	return nil
}

func (b *bench) facts(ctx context.Context) []string {
	data := "data directories: " + measure.FileSystem(ctx, b.Dir)
	if b.tmpfs != "" {
		data += "; " + measure.FileSystem(ctx, b.tmpfs) + " for etcd on tmpfs"
	}
	return []string{
		fmt.Sprintf("software: %s, %s, %s, %s", runtime.Version(), measure.FirstLine(ctx, b.Registry, "version"),
			measure.FirstLine(ctx, b.etcd, "--version"), measure.FirstLine(ctx, b.wrk, "--version")),
		data,
		fmt.Sprintf("%d rounds, %s a turn", b.rounds, b.duration),
	}
}
