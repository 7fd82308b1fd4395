package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/drains"
	"rollcall/registry/client"
)

func newDrainCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	var opts drains.DrainOptions
	var cutAfter time.Duration
	cmd := &cobra.Command{
		Use:        "drain HOST",
		SuggestFor: []string{"deregister", "unregister", "maint", "maintenance", "cordon", "disable"},
		Short:      "Take a host out of service",
		Long: `Take a host out of service for maintenance or a zero-downtime deploy. It gets no new clients
until "registry undrain" or the end of --for, regardless of heartbeats and restarts. A name,
instance ID or address drains all hosts of that machine, a key only one. A drain replaces
one with the same --reason; others stay.

With --min-healthy, the drain first waits, for up to another --wait, until each load balancer
has enough other healthy hosts and no deploy with the same reason is still working on the
host. A timeout or interrupt then leaves the host unchanged.

--cut-after closes long-lived connections such as WebSockets. For an imported nginx, lbsync
needs CAP_SYS_PTRACE; otherwise only worker_shutdown_timeout closes them.`,
		Example: `  registry drain vm4 --for 2h --reason "disk swap"
  registry drain web/vm4 --reason deploy --min-healthy 2 --wait 5m`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch key := path.Clean("/" + args[0]); {
			case opts.For < 0:
				return &usageError{cmd: cmd, err: fmt.Errorf("--for %v: must be positive", opts.For)}
			case cutAfter <= 0 && cmd.Flags().Changed("cut-after"):
				return &usageError{cmd: cmd, err: fmt.Errorf("--cut-after %v: must be positive", cutAfter)}
			case opts.MinHealthy < 0:
				return &usageError{cmd: cmd, err: fmt.Errorf("--min-healthy %d: must not be negative", opts.MinHealthy)}
			case opts.MinHealthy > 0 && opts.Wait <= 0:
				return &usageError{cmd: cmd, err: errors.New("--min-healthy requires --wait")}
			case strings.Contains(key, "/_"):
				return &usageError{cmd: cmd, err: fmt.Errorf("%s: cannot drain a hidden key (a name in it begins with an underscore)", key)}
			}
			o, err := app.newOperator(cmd.Context(), &flags, drainedUntil)
			if err != nil {
				return err
			}
			if cutAfter > 0 { // Sticky clients would come back after the cut.
				opts.Mark.CutAfter, opts.Mark.Down = int64((cutAfter-1)/time.Second)+1, true
			}
			return o.Drain(cmd.Context(), args[0], opts)
		},
	}
	cmd.Flags().DurationVar(&opts.For, "for", 0, "end the drain after this time (default never)")
	cmd.Flags().DurationVar(&opts.Wait, "wait", 0, "maximum time to wait until the host is safe to stop (default no wait)")
	cmd.Flags().DurationVar(&cutAfter, "cut-after", 0, "close remaining connections after this time; implies --down (default never)")
	cmd.Flags().IntVar(&opts.MinHealthy, "min-healthy", 0, "healthy hosts that each load balancer must keep; requires --wait")
	cmd.Flags().StringVar(&opts.Mark.Reason, "reason", "", "reason, shown with the host and matched by undrain --reason")
	cmd.Flags().BoolVar(&opts.Mark.Down, "down", false, "also move sticky sessions to other hosts")
	registerReports(cmd.Flags(), &flags.reports)
	return newHostCommand(app, cmd, &flags.keyFlags)
}

func drainedUntil(r drains.Result) string {
	if end := drain.Parse(r.Response.Node.Value).Until; !end.IsZero() {
		return "drained until " + end.Format(time.RFC3339)
	}
	return "drained until it is undrained"
}

func newUndrainCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	var opts drains.UndrainOptions
	cmd := &cobra.Command{
		Use:        "undrain HOST",
		SuggestFor: []string{"uncordon", "enable", "resume"},
		Short:      "Put a drained host back into service",
		Long: `Put a drained host back into service. If the host has one drain, that drain ends, whoever made it.

A host can have several drains, such as yours and that of a rolling deploy. The command then
ends only your own, and not those made with --min-healthy. If any remain, it lists them and
fails. Use --all to end them too.

In a script, pass the same HOST and --reason as to "registry drain". Only that drain ends. If
others remain, the command succeeds without waiting for the host.

A drain names either a machine, such as vm4, or a key, such as /services/web/vm4. "undrain vm4"
ends the drain of the machine. If the machine itself is not drained, it ends the drains of its
keys, except those of a running deploy. With --all it ends all of them.`,
		Example: "  registry undrain vm4 --wait 1m",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case opts.Reason == "" && cmd.Flags().Changed("reason"): // An unset variable must not end an operator's drain.
				return &usageError{cmd: cmd, err: errors.New("--reason must not be empty")}
			case opts.Reason != "" && opts.All:
				return &usageError{cmd: cmd, err: errors.New("--reason and --all are mutually exclusive")}
			}
			o, err := app.newOperator(cmd.Context(), &flags, drains.Result.Undrained)
			if err != nil {
				return err
			}
			return o.Undrain(cmd.Context(), args[0], opts)
		},
	}
	cmd.Flags().DurationVar(&opts.Wait, "wait", 0,
		"maximum time to wait until the host passes the load balancers' health checks, or is a replica (default no wait)")
	cmd.Flags().StringVar(&opts.Reason, "reason", "", "end only the drain with this reason")
	cmd.Flags().BoolVar(&opts.All, "all", false, "end all drains, including other users'")
	registerReports(cmd.Flags(), &flags.reports)
	return newHostCommand(app, cmd, &flags.keyFlags)
}

// newOperator returns the user of the command, who is shown each result in words or as JSON.
func (app *cli) newOperator(ctx context.Context, flags *overviewFlags, words func(drains.Result) string) (*drains.Operator, error) {
	src, err := flags.source(app)
	done := func(r drains.Result) error {
		show := func(w io.Writer, _ *client.Response) error {
			_, err := fmt.Fprintln(w, text.Printable(src.HostLabel(ctx, r.Key)+": "+words(r)))
			return err
		}
		if r.Response == nil {
			return show(app.stdout, nil)
		}
		return flags.print(app.stdout, r.Response, show)
	}
	return &drains.Operator{Source: src, Name: operator(), Progress: app.stderr, Done: done}, err
}

// operator names who runs the command, as in anna@admin1.
func operator() string {
	name := os.Getenv("SUDO_USER")
	if name == "" {
		if u, err := user.Current(); err == nil {
			name = u.Username
		}
	}
	host, err := os.Hostname()
	if err != nil {
		return name
	}
	return name + "@" + host
}
