package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/maintenance"
	"rollcall/internal/text"
	"rollcall/lbsync/config"
	"rollcall/lbsync/drain"
	"rollcall/registry/client"
)

func newDrainCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var opts maintenance.DrainOptions
	var cutAfter time.Duration
	cmd := &cobra.Command{
		Use:   "drain KEY",
		Short: "Take a host out of service, whatever its heartbeats say",
		Long: `Take the host of an entry out of service: load balancers send it no new clients until
"registry undrain KEY", or until the time of --for is over. Its heartbeats go on and change
nothing, and neither does a restart of anything. Whoever registers under the key is drained.
An instance id such as i-0abc instead of a key drains all entries of that machine, and an
address such as 10.0.1.1 or 10.0.1.1:8080 all hosts that have it.

A drain replaces one with the same --reason. Drains with other reasons stay beside it.

--wait, or "registry applied KEY --gone", waits until no load balancer uses the host. An lbsync
that is older than this command does not know it, and leaves the host in its pool.

With --min-healthy the drain first waits its turn, for up to another --wait: until each load
balancer has so many other healthy hosts, and no deploy with the same reason has the host. If it
times out or is interrupted, the host is left as it was.

--cut-after ends the connections that the host still has after that time, such as WebSockets.
It implies --down. For nginx, lbsync needs the right to trace nginx's workers (CAP_SYS_PTRACE);
without it, only nginx's worker_shutdown_timeout ends them. An older lbsync cuts nothing.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch key := path.Clean("/" + args[0]); {
			case opts.For < 0:
				return &usageError{cmd: cmd, err: fmt.Errorf("--for %v: must be positive", opts.For)}
			case cutAfter <= 0 && cmd.Flags().Changed("cut-after"):
				return &usageError{cmd: cmd, err: fmt.Errorf("--cut-after %v: must be positive", cutAfter)}
			case opts.MinHealthy < 0:
				return &usageError{cmd: cmd, err: fmt.Errorf("--min-healthy %d: must not be negative", opts.MinHealthy)}
			case opts.MinHealthy > 0 && opts.Wait <= 0:
				return &usageError{cmd: cmd, err: errors.New("--min-healthy needs --wait")}
			case strings.Contains(key, "/_"):
				return &usageError{cmd: cmd, err: fmt.Errorf("%s: cannot be drained, because a name in it begins with an underscore", key)}
			}
			o, err := app.newOperator(&flags, drainedUntil)
			if err != nil {
				return err
			}
			if cutAfter > 0 { // Sticky clients would come back after the cut.
				opts.Mark.CutAfter, opts.Mark.Down = int64((cutAfter-1)/time.Second)+1, true
			}
			return o.Drain(cmd.Context(), args[0], opts)
		},
	}
	cmd.Flags().DurationVar(&opts.For, "for", 0, "when it ends by itself, such as 2h (default never)")
	cmd.Flags().DurationVar(&opts.Wait, "wait", 0, "maximum time to wait until no load balancer uses the host, as applied --gone does (default do not wait)")
	cmd.Flags().DurationVar(&cutAfter, "cut-after", 0, "when to end the connections that are left, such as 30s (default never)")
	cmd.Flags().IntVar(&opts.MinHealthy, "min-healthy", 0, "wait rather than leave a load balancer fewer healthy hosts than this; needs --wait")
	cmd.Flags().StringVar(&opts.Mark.Reason, "reason", "", "why, for all who look at the host, and for undrain --reason")
	cmd.Flags().BoolVar(&opts.Mark.Down, "down", false, "also take it from the clients that stick to it by a cookie")
	return newKeyCommand(app, cmd, &flags, 1)
}

func drainedUntil(r maintenance.Result) string {
	if end := drain.Parse(r.Response.Node.Value).Until; !end.IsZero() {
		return "drained until " + end.Format(time.RFC3339)
	}
	return "drained until it is undrained"
}

func newUndrainCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var opts maintenance.UndrainOptions
	cmd := &cobra.Command{
		Use:   "undrain KEY",
		Short: "Put a drained host back into service",
		Long: `Put a drained host back into service. As for drain, an instance id or an address may stand
for the key.

If the host has one drain, that ends, whoever has made it. Of several, only your own without
--min-healthy end, and the command fails and names the others. A deploy gives --reason: then only
the drain with that reason ends. If others remain, the host stays out, and the command succeeds
without waiting.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case opts.Reason == "" && cmd.Flags().Changed("reason"): // An unset variable must not end an operator's drain.
				return &usageError{cmd: cmd, err: errors.New("--reason must not be empty")}
			case opts.Reason != "" && opts.All:
				return &usageError{cmd: cmd, err: errors.New("give either --reason or --all")}
			}
			o, err := app.newOperator(&flags, maintenance.Result.Undrained)
			if err != nil {
				return err
			}
			return o.Undrain(cmd.Context(), args[0], opts)
		},
	}
	cmd.Flags().DurationVar(&opts.Wait, "wait", 0, "maximum time to wait until the host is in service and passes the load balancers' health checks; a replica need not pass (default do not wait)")
	cmd.Flags().StringVar(&opts.Reason, "reason", "", "end only the drain with this reason")
	cmd.Flags().BoolVar(&opts.All, "all", false, "end all drains of the key, also those of others")
	return newKeyCommand(app, cmd, &flags, 1)
}

// newOperator returns the user of the command, who is shown each result in words or as JSON.
func (app *cli) newOperator(flags *keyFlags, words func(maintenance.Result) string) (*maintenance.Operator, error) {
	c, err := flags.client(app)
	done := func(r maintenance.Result) error {
		show := func(w io.Writer, _ *client.Response) error {
			_, err := fmt.Fprintln(w, text.Printable(r.Key+": "+words(r)))
			return err
		}
		if r.Response == nil {
			return show(app.stdout, nil)
		}
		return flags.print(app.stdout, r.Response, show)
	}
	return &maintenance.Operator{Client: c, Name: operator(), Reports: config.DefaultReport, Progress: app.stderr, Done: done}, err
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
