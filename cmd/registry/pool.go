package main

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/sleep"
	"rollcall/internal/cli/overview"
	"rollcall/registry/client"
)

// poolPeriod is how often pool --watch reads the registry.
const poolPeriod = time.Second

func newPoolCommand(app *cli) *cobra.Command {
	var opts overviewFlags
	var then string
	var watch bool
	cmd := &cobra.Command{
		Use:   "pool SERVICE",
		Short: "Show or watch the pool of a service, now or in the past",
		Long: `Show the hosts of a service with weight, remaining TTL, drains and the load balancers that
use them. SERVICE is a directory or a service name in lbsync.yaml.`,
		Example: `  registry pool web --watch
  registry pool web --at 14:02:10`,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := parseTime(then, time.Now())
			if err != nil {
				return &usageError{cmd: cmd, err: fmt.Errorf("--at: %w", err)}
			}
			src, err := opts.source(app)
			if err != nil {
				return err
			}
			src.At = at
			table, list := overview.NewPoolTable(app.stdout), poolJSON{w: app.stdout}
			for first := true; ; first = false {
				dir, members, err := src.ReadPool(cmd.Context(), args[0])
				switch {
				case err != nil:
				case opts.json:
					err = list.print(overview.NewHosts(dir, members))
				default:
					err = table.Print(members)
					table.PrintHelp(app.stderr, members)
				}
				if !watch || err != nil && (first || !client.IsUnavailable(err)) {
					return err
				}
				if !sleep.For(cmd.Context(), poolPeriod) {
					return cmd.Context().Err()
				}
			}
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&watch, "watch", "w", false, "keep running and print changes")
	flags.StringVar(&then, "at", "", "show the pool at this UTC time: 14:02:10 or 2026-01-02T14:02:10Z")
	cmd.MarkFlagsMutuallyExclusive("watch", "at")
	registerReports(flags, &opts.reports)
	registerEndpoints(flags, &opts.endpoints)
	flags.DurationVar(&opts.timeout, "timeout", attemptTimeout, usageTimeout)
	flags.BoolVar(&opts.json, "json", false, usageJSON)
	registerCredentials(flags, &opts.tls, &opts.tokenFile)
	cmd.Args = oneArg("service required, such as web")
	cmd.ValidArgsFunction = completeKeys(app, &opts.keyFlags)
	return cmd
}

// poolJSON prints a list of all hosts, one line each time that it has changed.
type poolJSON struct {
	w     io.Writer
	shown []overview.Host // without their TTLs; nil before the first line
}

func (p *poolJSON) print(hosts []overview.Host) error {
	steady := slices.Clone(hosts)
	for i := range steady {
		steady[i].TTL = 0
	}
	if p.shown != nil && slices.Equal(p.shown, steady) {
		return nil
	}
	p.shown = steady
	return printJSON(p.w, hosts)
}

// parseTime reads a time in the past, or a time of the day: the latest one in UTC. Empty is the zero time.
func parseTime(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if clock, err := time.Parse(time.TimeOnly, s); err == nil {
		at := now.UTC().Truncate(24 * time.Hour).Add(clock.Sub(clock.Truncate(24 * time.Hour)))
		if at.After(now) {
			at = at.Add(-24 * time.Hour)
		}
		return at, nil
	}
	at, err := time.Parse(time.RFC3339, s)
	if err != nil || at.After(now) {
		return time.Time{}, fmt.Errorf("invalid time %.50q: must be in the past, such as 14:02:10 or 2026-01-02T14:02:10Z", s)
	}
	return at, nil
}
