// Package compare gives Rollcall and other systems the same bad days, and counts what visitors notice. The others' configurations are in
// the folder config; Rollcall's are those of the quick start. It uses fixed ports of the loopback, so it wants a network namespace.
package compare

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

// A day is something that happens to a site. It returns what it has counted.
type day struct {
	name string
	run  func(*site, context.Context) (string, error)
}

// Suite is the comparison.
func Suite(b *measure.Bench) measure.Suite {
	head := []string{"day"}
	for _, k := range kinds {
		head = append(head, k.name)
	}
	pattern, systems := regexp.MustCompile(""), regexp.MustCompile("")
	chosen := func() []day {
		return slices.DeleteFunc(slices.Clone(faults), func(d day) bool { return !pattern.MatchString(d.name) })
	}
	routes := &routeBench{Bench: b, systems: systems}
	broken := &brokenBench{Bench: b, days: pattern, systems: systems}
	return measure.Suite{
		Flags: func(fs *flag.FlagSet) {
			fs.TextVar(pattern, "days", pattern, "`regexp` that selects days of the rows broken, broken-more, faults and resources")
			fs.TextVar(systems, "systems", systems, "`regexp` that selects systems")
			fs.IntVar(&broken.rounds, "rounds", 3, "`number` of rounds of the rows broken and broken-more")
			routes.addFlags(fs)
		},
		Head: head, Check: checkNetwork, Facts: facts,
		Rows: []measure.Row{
			{Name: "faults", Run: func(ctx context.Context, r *measure.Report) error {
				return runDays(ctx, b, r, systems, chosen(), len(kinds))
			}},
			{Name: "crowd", Run: func(ctx context.Context, r *measure.Report) error { return runDays(ctx, b, r, systems, crowded, 1) }},
			{Name: "resources", Run: func(ctx context.Context, r *measure.Report) error { return runResources(ctx, b, r, pattern) }},
			{Name: "routes", Run: routes.changes(haproxyRoutes, traefikKV, traefikKVTuned)},
			{Name: "routes-more", Run: routes.changes(nginxRoutes, traefikKVUnthrottled, traefikTagsTuned)},
			{Name: "routes-idle", Run: routes.idle},
			{Name: "broken-more", Run: broken.row(moreSides, calmDays())},
			{Name: "broken", Run: broken.row(comparedSides, badDays)}, // It is last, because a missed limit ends the run.
		},
	}
}

func checkNetwork() error {
	all, err := net.Interfaces()
	if slices.ContainsFunc(all, func(i net.Interface) bool { return i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		return errors.New("this needs a network with only the loopback, as make compare has it")
	}
	return err
}

func facts(ctx context.Context) (all []string) {
	for _, command := range [][2]string{
		{"haproxy", "-v"}, {"nginx", "-v"}, {"consul", "version"}, {"consul-template", "-v"}, {"traefik", "version"}, {"caddy", "version"}, {"etcd", "--version"},
	} {
		all = append(all, command[0]+": "+measure.FirstLine(ctx, command[0], command[1]))
	}
	return all
}

// runResources gives each size a new cluster, because memory does not shrink with the crowd.
func runResources(ctx context.Context, b *measure.Bench, report *measure.Report, days *regexp.Regexp) error {
	for _, hosts := range []int{100, 1000, maxCrowd} {
		d := resourceDay(hosts)
		if !days.MatchString(d.name) {
			continue
		}
		if err := runDays(ctx, b, report, regexp.MustCompile("^Rollcall"), []day{d}, 1); err != nil {
			return err
		}
	}
	return nil
}

// runDays gives each selected system a site and all days, so many systems at a time.
func runDays(ctx context.Context, b *measure.Bench, report *measure.Report, systems *regexp.Regexp, days []day, atOnce int) error {
	rows := make([][]string, len(days))
	for i, d := range days {
		rows[i] = append([]string{d.name}, make([]string, len(kinds))...)
	}
	var group errgroup.Group
	group.SetLimit(atOnce)
	for column, k := range kinds {
		if !systems.MatchString(k.name) {
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithCancel(ctx)
			s := &site{net: "127." + strconv.Itoa(10+column), program: b.Registry, crowdSize: maxCrowd}
			defer s.stop()
			defer cancel()
			if err := s.start(ctx, b.Dir, k); err != nil {
				return fmt.Errorf("%s: %w", k.name, err)
			}
			for i, d := range days {
				cell, err := d.run(s, ctx)
				if err != nil {
					return fmt.Errorf("%s: %s: %w", k.name, d.name, err)
				}
				rows[i][1+column] = cell
				b.Say("%s: %s: %s", k.name, d.name, cell)
			}
			return nil
		})
	}
	err := group.Wait()
	report.Figures.Rows = append(report.Figures.Rows, rows...)
	return err
}
