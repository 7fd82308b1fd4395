// Command bench measures Rollcall and prints what it found as Markdown. Its first argument names a suite of rows; the other
// arguments are flags. The make targets bench, bench-cluster, bench-lbsync, bench-heartbeat, bench-storm, compare and dashboards run it.
//
// Each suite lists its rows in one place, where a new one is added: store/suites.go for the registry beside etcd, and
// balancers/suite.go for lbsync with HAProxy and nginx. What rows have in common is in package measure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"rollcall/internal/test/bench/balancers"
	"rollcall/internal/test/bench/compare"
	"rollcall/internal/test/bench/dashboards"
	"rollcall/internal/test/bench/measure"
	"rollcall/internal/test/bench/store"
)

var suites = map[string]func(*measure.Bench) measure.Suite{
	"node":       store.Node,
	"cluster":    store.Cluster,
	"lbsync":     balancers.Suite,
	"compare":    compare.Suite,
	"heartbeat":  compare.Heartbeat,
	"storm":      compare.Storm,
	"dashboards": dashboards.Suite,
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) == 3 && args[0] == store.BareCommand {
		return store.Bare(ctx, args[1], args[2])
	}
	if len(args) == 3 && args[0] == compare.BareTLSCommand {
		return compare.BareTLS(ctx, args[1], args[2])
	}
	if len(args) == 1 && args[0] == compare.AgentsCommand {
		return compare.Agents(ctx, os.Stdin)
	}
	if len(args) == 0 || suites[args[0]] == nil {
		return fmt.Errorf("the first argument is one of %s; -help after it lists its flags",
			strings.Join(slices.Sorted(maps.Keys(suites)), ", "))
	}
	return measure.Run(ctx, args[0], suites[args[0]], args[1:], stdout, stderr)
}
