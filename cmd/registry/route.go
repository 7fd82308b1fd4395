package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/overview"
	"rollcall/internal/cli/settings"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/https"
	"rollcall/internal/model/route"
	"rollcall/internal/ops/routes"
)

func newRouteCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "route", Aliases: []string{"routes"},
		SuggestFor: []string{"ingress", "canary", "publish", "expose"},
		Short:      "Send a domain name or path to a service, and shift traffic",
		Long: `A route sends the requests for a domain name, a wildcard or a path prefix to a service, or to
two services with shares, on every load balancer that takes routes. See docs/routes.md.`,
		Example: "  registry route set shop.example.com web --wait 30s",
		Args:    unknownCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newRouteSetCommand(app), newRouteRmCommand(app), newRouteLsCommand(app))
	return cmd
}

// changeFlags are shared by the commands on routes, settings and certificates.
type changeFlags struct {
	overviewFlags
	wait time.Duration
}

func (f *changeFlags) addTo(cmd *cobra.Command) *cobra.Command {
	f.register(cmd.Flags())
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	return cmd
}

func (f *changeFlags) registerWait(cmd *cobra.Command) {
	cmd.Flags().DurationVar(&f.wait, "wait", 0, "maximum time to wait until all load balancers have the change (default no wait)")
}

func (f *changeFlags) operator(app *cli, cmd *cobra.Command) (routes.Operator, error) {
	if f.wait < 0 {
		return routes.Operator{}, &usageError{cmd: cmd, err: fmt.Errorf("--wait %v: must be positive", f.wait)}
	}
	src, err := f.source(app)
	o := routes.Operator{Source: src, Wait: f.wait, Progress: app.stderr}
	o.Done = func(c routes.Change) error { return printResult(app.stdout, f.json, c, printLine) }
	for _, name := range []string{"wait", "endpoints", "cacert", "cert", "key", "token-file", "report"} {
		if app.origins[name].Source != settings.Flag {
			continue
		}
		value := cmd.Flag(name).Value.String()
		if name == "endpoints" {
			value = strings.Join(f.endpoints, ",")
		}
		o.Flags = append(o.Flags, "--"+name+"="+value)
	}
	return o, err
}

func parseRouteName(cmd *cobra.Command, arg string) (route.Name, error) {
	name, err := route.ParseName(arg)
	if err != nil {
		return "", &usageError{cmd: cmd, err: fmt.Errorf("invalid route name %q: %w", arg, err)}
	}
	return name, nil
}

func newRouteSetCommand(app *cli) *cobra.Command {
	var flags changeFlags
	var force bool
	var mode string
	cmd := &cobra.Command{
		Use: "set NAME {SERVICE | A=SHARE B=SHARE}", Aliases: []string{"add", "create"},
		Short: "Create or change a route",
		Long: `Create or change a route, and print the command that undoes the change. NAME is a domain name
or a wildcard, with an optional path prefix. Shares are percentages of the clients.

Exit code 4 means that nothing was written: no load balancer allows the route or has the
service, no host of it has passed a check, or most of its requests fail. With --wait, the route
is written only once every load balancer for the domain has the service with a healthy host.

Exit code 5 means that the route was written, but a load balancer does not serve it, or
somebody else has changed it. Exit code 7 means that a load balancer does not report.

After "registry https enable", --wait also covers the certificate of a domain's first route, and
of a command with --https. A change of the target never waits for it.`,
		Example: `  registry route set shop.example.com web --wait 30s
  registry route set shop.example.com/api api
  registry route set '*.example.com' blue=90 green=10 --wait 30s`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return &usageError{cmd: cmd, err: errors.New("name and service required, such as shop.example.com web")}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := parseRouteName(cmd, args[0])
			if err != nil {
				return err
			}
			words := strings.Join(args[1:], " ")
			target, err := route.ParseTarget(words)
			if err != nil {
				return &usageError{cmd: cmd, err: fmt.Errorf("invalid target %q: %w", words, err)}
			}
			o, err := flags.operator(app, cmd)
			if err != nil {
				return err
			}
			o.HTTPS, err = https.ParseMode(mode)
			if err != nil && cmd.Flags().Changed("https") {
				return &usageError{cmd: cmd, err: fmt.Errorf("--https %q: %w", mode, err)}
			}
			return o.Set(cmd.Context(), name, target, force)
		},
	}
	cmd.Flags().StringVar(&mode, "https", "", "HTTPS for the whole domain name: on, no-redirect or off (default unchanged, at first on)")
	modes := []string{string(https.On), string(https.NoRedirect), string(https.Off)}
	_ = cmd.RegisterFlagCompletionFunc("https", cobra.FixedCompletions(modes, cobra.ShellCompDirectiveNoFileComp))
	settings.CommandLineOnly(cmd.Flags())
	flags.registerWait(cmd)
	cmd.Flags().BoolVar(&force, "force", false, "write the route without checking that the load balancers can serve it")
	return flags.addTo(cmd)
}

func newRouteRmCommand(app *cli) *cobra.Command {
	var flags changeFlags
	cmd := &cobra.Command{
		Use: "rm NAME", Aliases: []string{"remove", "delete"},
		Short: "Remove a route",
		Long: `Remove a route, and print the command that restores it. NAME is as "registry route ls" shows
it. Its requests then match a shorter path or a wildcard, or else the load balancer's own
configuration. Exit code 4 means that there is no such route; 5 and 7 are as for "route set".`,
		Example: "  registry route rm shop.example.com/api --wait 30s",
		Args:    oneArg(`name required; run "registry route ls" for a list`),
		RunE: func(cmd *cobra.Command, args []string) error {
			o, err := flags.operator(app, cmd)
			if err != nil {
				return err
			}
			if routes.IsKey(args[0]) {
				return o.RemoveKey(cmd.Context(), args[0])
			}
			name, err := parseRouteName(cmd, args[0])
			if err != nil {
				return err
			}
			return o.Remove(cmd.Context(), name)
		},
	}
	flags.registerWait(cmd)
	return flags.addTo(cmd)
}

func newRouteLsCommand(app *cli) *cobra.Command {
	var flags changeFlags
	return flags.addTo(&cobra.Command{
		Use: "ls", Aliases: []string{"list"},
		Short:   "List routes, with their load balancers and problems",
		Example: "  registry route ls",
		Args:    keyArgs(0, 0),
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, _ []string) error {
			routes, err := src.ReadRoutes(cmd.Context())
			if err != nil {
				return err
			}
			overview.PrintRouteWarnings(app.stderr, routes)
			return printResult(app.stdout, flags.json, append([]status.RouteState{}, status.RouteStates(routes)...), overview.PrintRoutes)
		}),
	})
}
