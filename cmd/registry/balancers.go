package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/ops/drains"
)

func newBalancersCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	var forget string
	cmd := &cobra.Command{
		Use:        "balancers",
		Aliases:    []string{"balancer", "lbs"},
		SuggestFor: []string{"lb", "loadbalancers", "load-balancers", "proxies"},
		Short:      "List load balancers, or forget one",
		Long: `List load balancers and their services. A silent one does not report and may still use any
host, so waits exit with code 7. Start its lbsync, or forget it if it is retired. You can
also forget one that "registry status" lists as off.`,
		Example: `  registry balancers
  registry balancers --forget vm6`,
		Args: listArgs,
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, _ []string) error {
			all, err := src.Balancers(cmd.Context())
			switch {
			case err != nil:
				return err
			case cmd.Flags().Changed("forget"):
				return forgetBalancers(cmd.Context(), app.stdout, src, all, forget)
			}
			return printResult(app.stdout, flags.json, all, printBalancers)
		}),
	}
	flags.register(cmd.Flags())
	cmd.Flags().StringVar(&forget, "forget", "", "forget the load balancer with this ID, or the silent ones with this name or instance ID")
	return cmd
}

// forgetBalancers takes one that still reports only by its id: clones share a name.
func forgetBalancers(ctx context.Context, w io.Writer, src snapshot.Source, all []snapshot.Balancer, which string) error {
	named := slices.DeleteFunc(all, func(e snapshot.Balancer) bool {
		return which == "" || e.ID != which && e.Name != which && e.InstanceID != which
	})
	if len(named) == 0 {
		return forgetOffBalancer(ctx, w, src, which)
	}
	named = slices.DeleteFunc(named, func(e snapshot.Balancer) bool { return !e.Silent && e.ID != which })
	if len(named) == 0 {
		return fmt.Errorf("%s is still reporting; stop it first, or forget it by its ID", text.Printable(which))
	}
	for _, e := range named {
		if err := drains.Forget(ctx, src.Client, e.Keys...); err != nil {
			return err
		}
		fmt.Fprintf(w, "%s: forgotten\n", text.Printable(e.ID))
	}
	return nil
}

func forgetOffBalancer(ctx context.Context, w io.Writer, src snapshot.Source, name string) error {
	all, err := src.OffBalancers(ctx)
	i := slices.IndexFunc(all, func(b snapshot.OffBalancer) bool { return b.Name == name })
	if i < 0 {
		return cmp.Or(err, fmt.Errorf(`load balancer %q not found; run "registry balancers" for a list`, name))
	}
	if err := drains.Forget(ctx, src.Client, all[i].Keys...); err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s: forgotten\n", text.Printable(name))
	return err
}

func printBalancers(w io.Writer, all []snapshot.Balancer) error {
	rows := [][]string{{"ID", "FILE", "STATE", "SERVICES"}}
	for _, e := range all {
		state := "reports"
		if e.Silent {
			state = "silent"
		}
		rows = append(rows, []string{cmp.Or(e.ID, e.Name), e.Config, state, strings.Join(dirs.ServiceNames(e.Prefixes), ",")})
	}
	return text.PrintTable(w, rows)
}
