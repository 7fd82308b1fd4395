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

	"rollcall/internal/explain"
	"rollcall/internal/machines"
	"rollcall/internal/text"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/config"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/pool"
	"rollcall/registry/client"
)

func newDrainCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var life, wait, cutAfter time.Duration
	var mark drain.Mark
	cmd := &cobra.Command{
		Use:   "drain KEY",
		Short: "Take a host out of service, whatever its heartbeats say",
		Long: `Take the host of an entry out of service: load balancers send it no new clients until
"registry undrain KEY", or until the time of --for is over. Its heartbeats go on and change
nothing, and neither does a restart of anything. Whoever registers under the key is drained.
An instance id such as i-0abc instead of a key drains all entries of that machine.

--wait, or "registry applied KEY --gone", waits until no load balancer uses the host. An lbsync
that is older than this command does not know it, and leaves the host in its pool.

--cut-after ends the connections that the host still has after that time, such as WebSockets.
It implies --down. For nginx, lbsync needs the right to trace nginx's workers (CAP_SYS_PTRACE);
without it, only nginx's worker_shutdown_timeout ends them. An older lbsync cuts nothing.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			key := path.Clean("/" + args[0])
			switch {
			case life < 0:
				return &usageError{cmd: cmd, err: fmt.Errorf("--for %v: must be positive", life)}
			case cutAfter <= 0 && cmd.Flags().Changed("cut-after"):
				return &usageError{cmd: cmd, err: fmt.Errorf("--cut-after %v: must be positive", cutAfter)}
			case strings.Contains(key, "/_"):
				return &usageError{cmd: cmd, err: fmt.Errorf("%s: cannot be drained, because a name in it begins with an underscore", key)}
			}
			c, err := flags.client(app)
			if err != nil {
				return err
			}
			_, found, err := readEntry(cmd.Context(), c, key)
			if err != nil {
				return err
			}
			if !found && !isMachine(key) {
				// A script would go on to stop a host that serves under another name. One that has failed before has left its mark.
				if _, drained, _ := drain.Get(cmd.Context(), c, key); wait > 0 && !drained {
					return fmt.Errorf("nothing is registered at %s; if the key is right, drain it without --wait first", key)
				}
				fmt.Fprintf(app.stderr, "Warning:  nothing is registered at %s now; a host that registers there is drained\n", text.Printable(key))
			}
			service, last, _ := explain.Last(cmd.Context(), c, config.DefaultReport, key) // An error comes again.
			app.warnOfLast(service, last)
			mark.By = operator()
			if cutAfter > 0 { // Sticky clients would come back after the cut.
				mark.CutAfter, mark.Down = int64((cutAfter-1)/time.Second)+1, true
			}
			resp, err := drain.Set(cmd.Context(), c, key, mark, life)
			if err != nil {
				return err
			}
			err = flags.print(app.stdout, resp, func(w io.Writer, resp *client.Response) error {
				until := "it is undrained"
				if end := drain.Parse(resp.Node.Value).Until; !end.IsZero() {
					until = end.Format(time.RFC3339)
				}
				_, err := fmt.Fprintf(w, "%s: drained until %s\n", text.Printable(key), until)
				return err
			})
			if err != nil {
				return err
			}
			return app.await(cmd.Context(), c, key, true, wait)
		},
	}
	cmd.Flags().DurationVar(&life, "for", 0, "when it ends by itself, such as 2h (default never)")
	cmd.Flags().DurationVar(&wait, "wait", 0, "maximum time to wait until no load balancer uses the host, as applied --gone does (default do not wait)")
	cmd.Flags().DurationVar(&cutAfter, "cut-after", 0, "when to end the connections that are left, such as 30s (default never)")
	cmd.Flags().StringVar(&mark.Reason, "reason", "", "why, for all who look at the host")
	cmd.Flags().BoolVar(&mark.Down, "down", false, "also take it from the clients that stick to it by a cookie")
	return newKeyCommand(app, cmd, &flags, 1)
}

func newUndrainCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "undrain KEY",
		Short: "Put a drained host back into service",
		RunE: func(cmd *cobra.Command, args []string) error {
			key := path.Clean("/" + args[0])
			c, err := flags.client(app)
			if err != nil {
				return err
			}
			if !isMachine(key) {
				if err := app.warnOfEntry(cmd.Context(), c, key); err != nil {
					return err
				}
			}
			resp, err := c.Delete(cmd.Context(), drain.Key(key), client.DeleteOptions{})
			if client.IsNotFound(err) { // The time of --for may be over. Scripts go on.
				_, err = fmt.Fprintf(app.stdout, "%s: was not drained\n", text.Printable(key))
			} else if err == nil {
				err = flags.print(app.stdout, resp, func(w io.Writer, _ *client.Response) error {
					_, err := fmt.Fprintf(w, "%s: undrained\n", text.Printable(key))
					return err
				})
			}
			if err != nil {
				return err
			}
			return app.await(cmd.Context(), c, key, false, wait)
		},
	}
	cmd.Flags().DurationVar(&wait, "wait", 0, "maximum time to wait until the host is in service and passes the load balancers' health checks; a replica need not pass (default do not wait)")
	return newKeyCommand(app, cmd, &flags, 1)
}

// await waits until the host of a key or all hosts of a machine are healthy at all balancers, or until they are gone. Without a limit it does nothing.
func (app *cli) await(ctx context.Context, c *client.Client, key string, gone bool, limit time.Duration) (err error) {
	if limit <= 0 {
		return nil
	}
	keys, deadline := []string{key}, time.Now().Add(limit)
	if isMachine(key) {
		all := &machines.Machines{Client: c, Reports: config.DefaultReport}
		if !gone {
			_, _ = all.AwaitRegistered(ctx, key[1:], limit) // It may still boot. A problem comes again.
		}
		keys, err = all.Keys(ctx, key[1:])
	}
	if err != nil {
		return err
	}
	var waiters []*applied.Waiter
	for i, key := range keys {
		w, err := applied.New(c, applied.Options{Key: key, Gone: gone, Healthy: true, OrReplica: true, Min: 1, Reports: config.DefaultReport, Progress: app.stderr})
		if err != nil {
			return err
		}
		// A machine may have entries that no balancer follows. If none follows any, the wait for the last one says so.
		if n, err := w.Balancers(ctx); n > 0 || err != nil || i == len(keys)-1 && waiters == nil {
			waiters = append(waiters, w)
		}
	}
	for _, w := range waiters {
		if err := w.Wait(ctx, max(time.Until(deadline).Round(time.Second), time.Second)); err != nil {
			return err
		}
	}
	return nil
}

// warnOfLast warns whoever takes the last hosts of a service away.
func (app *cli) warnOfLast(service string, hosts []string) {
	if len(hosts) > 0 {
		fmt.Fprintf(app.stderr, "Warning:  %s has no other host: its visitors get no answer now\n", text.Printable(service))
	}
}

// isMachine tells whether a key is an instance id: entries are in directories.
func isMachine(key string) bool { return path.Dir(key) == "/" }

// warnOfEntry says why a host that is undrained gets no traffic all the same.
func (app *cli) warnOfEntry(ctx context.Context, c *client.Client, key string) error {
	value, found, err := readEntry(ctx, c, key)
	if err != nil {
		return err
	}
	if !found {
		fmt.Fprintf(app.stderr, "Warning:  nothing is registered at %s now\n", text.Printable(key))
	} else if server, err := pool.ParseValue(value, 1); err == nil && server.State != pool.Up {
		fmt.Fprintf(app.stderr, "Warning:  its own value says %s\n", server.State)
	}
	return nil
}

// readEntry returns the value of a host's entry. It fails for a directory: each host has a decision of its own.
func readEntry(ctx context.Context, c *client.Client, key string) (value string, found bool, err error) {
	resp, err := c.Get(ctx, key, client.GetOptions{})
	switch {
	case client.IsNotFound(err):
		return "", false, nil
	case err != nil:
		return "", false, err
	case resp.Node == nil:
		return "", false, errors.New("the node's answer does not tell about the key")
	case resp.Node.Dir:
		return "", false, fmt.Errorf("%s: %w; name one host", key, errIsDirectory)
	}
	return resp.Node.Value, true, nil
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
