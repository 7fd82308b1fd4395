package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/settings"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
	"rollcall/internal/ops/services"
)

// newServiceCommand is "registry services" with subcommands. Releases have both of its names as aliases of that.
func newServiceCommand(app *cli) *cobra.Command {
	cmd := newServicesCommand(app)
	cmd.Use = "service"
	cmd.Aliases = []string{"svc"}
	cmd.SuggestFor = []string{"settings", "sticky", "timeout"}
	cmd.Short = "Set a service's timeouts, protocol or sticky sessions"
	cmd.Long = `A service's settings are stored in the registry, and every load balancer follows them. See
docs/services.md. Without a subcommand, this is the same as "registry services".`
	cmd.Example = "  registry service set web --sticky cookie --wait 30s"
	cmd.SuggestionsMinimumDistance = 2
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && isListWord(args[:1]) {
			return listArgs(cmd, args)
		}
		return unknownCommand(cmd, args)
	}
	cmd.AddCommand(newServiceSetCommand(app), newServiceUnsetCommand(app), newServiceShowCommand(app))
	return cmd
}

func (f *changeFlags) tuner(app *cli, cmd *cobra.Command) (services.Operator, error) {
	o, err := f.operator(app, cmd)
	done := func(c services.Change) error { return printResult(app.stdout, f.json, c, printLine) }
	return services.Operator{Session: o.Session, Done: done}, err
}

const serviceRequired = "service required, such as web"

// serviceArg accepts arguments that begin with the name of a service.
func serviceArg(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return &usageError{cmd: cmd, err: errors.New(serviceRequired)}
	}
	if pool.IsServiceName(args[0]) {
		return nil
	}
	rule := "must be at most 63 lowercase letters, digits, _ and -, and begin with a letter"
	if name := strings.ToLower(path.Base(args[0])); pool.IsServiceName(name) {
		rule = "must be the name that routes and lbsync.yaml use; did you mean " + name + "?"
	}
	return &usageError{cmd: cmd, err: fmt.Errorf("invalid service %q: %s", args[0], rule)}
}

var settingUsage = map[setting.Name]string{
	setting.ResponseTimeout:  "how long a host may be silent before or during a response, such as 90s or 5m",
	setting.IdleTimeout:      "how long a WebSocket, event stream, gRPC stream or TCP connection may be idle, such as 8h",
	setting.Protocol:         "protocol to the hosts: http1, or h2c for gRPC",
	setting.Sticky:           "keep each client at one host: cookie or none",
	setting.Balance:          "how to choose a host: roundrobin, leastconn, or source for the client's address",
	setting.RetryOn:          "when to try another host: connect, unavailable or none",
	setting.FailOpen:         "use the hosts even if all fail their checks; --fail-open=false turns that off",
	setting.OutlierDetection: "lower the weight of a host that fails far more than the others; =false turns that off",
	setting.HTTPCheck:        "the load balancer's own check, such as '/health host=shop.example.com status=200', or none",
}

func newServiceSetCommand(app *cli) *cobra.Command {
	var flags changeFlags
	var like string
	cmd := &cobra.Command{
		Use:        "set NAME",
		SuggestFor: []string{"update", "edit"},
		Short:      "Change settings of a service",
		Long: `Change the settings that the flags name, and print the command that undoes the change. The
service needs no host yet. The settings and --like are never read from the environment.

Exit code 4 means that the change was refused, as for --like with an unknown service. Exit code 5
means that it was written, but a load balancer does not follow it, somebody else has changed it,
or all hosts fail the new --http-check. Exit code 7 means that a load balancer does not report.`,
		Example: `  registry service set web --sticky cookie --wait 30s
  registry service set api --protocol h2c --response-timeout 5m --wait 30s
  registry service set green --like web --wait 30s`,
		Args: cobra.MatchAll(serviceArg, noSettingArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			values, err := parseSettings(cmd, args[0])
			if err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			o, err := flags.tuner(app, cmd)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("like") {
				return o.Set(cmd.Context(), args[0], values)
			}
			if err := serviceArg(cmd, []string{like}); err != nil {
				return fmt.Errorf("--like: %w", err)
			}
			return o.Copy(cmd.Context(), args[0], like, values)
		},
	}
	for _, name := range setting.Names {
		if name.IsBool() {
			cmd.Flags().Bool(string(name), false, settingUsage[name])
		} else {
			cmd.Flags().String(string(name), "", settingUsage[name])
		}
		_ = cmd.RegisterFlagCompletionFunc(string(name), cobra.FixedCompletions(name.Choices(), cobra.ShellCompDirectiveNoFileComp))
	}
	cmd.Flags().StringVar(&like, "like", "", "copy the settings of this service once, and unset the rest; other flags win")
	_ = cmd.RegisterFlagCompletionFunc("like", completeServices(app, &flags.overviewFlags))
	settings.CommandLineOnly(cmd.Flags())
	flags.registerWait(cmd)
	flags.register(cmd.Flags())
	cmd.ValidArgsFunction = completeServiceArgs(app, &flags.overviewFlags)
	return cmd
}

// noSettingArgs explains what is wrong with a word after the service.
func noSettingArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 1 {
		return nil
	}
	fix := "settings are flags, such as --sticky cookie"
	for _, name := range setting.Names {
		if name.IsBool() && cmd.Flags().Changed(string(name)) {
			fix = fmt.Sprintf("write --%s or --%[1]s=false", name)
		}
	}
	if cmd.Flags().Changed(string(setting.HTTPCheck)) && strings.Contains(args[1], "=") {
		fix = "put the whole value of --http-check in quotes"
	}
	return &usageError{cmd: cmd, err: fmt.Errorf("unexpected argument %q; %s", args[1], fix)}
}

func parseSettings(cmd *cobra.Command, service string) (setting.Values, error) {
	values := setting.Values{}
	for _, name := range setting.Names {
		flag := cmd.Flag(string(name))
		if !flag.Changed {
			continue
		}
		value, err := services.ParseFlag(service, name, flag.Value.String())
		if err != nil {
			return nil, err
		}
		values[name] = value
	}
	switch like := cmd.Flag("like"); {
	case like.Value.String() == service:
		return nil, fmt.Errorf("--like %s: must be another service", service)
	case len(values) > 0 || like.Changed:
		return values, nil
	case cmd.Flags().Changed("timeout"):
		return nil, errors.New("setting required; --timeout limits this command's requests, did you mean --response-timeout?")
	}
	return nil, errors.New("setting required, such as --sticky cookie or --like OTHER")
}

func newServiceUnsetCommand(app *cli) *cobra.Command {
	var flags changeFlags
	cmd := &cobra.Command{
		Use:        "unset NAME SETTING...",
		SuggestFor: []string{"rm", "reset"},
		Short:      "Return settings of a service to their defaults",
		Long: `Return settings to their defaults, and print the command that restores them. A SETTING is a
flag of "service set" without the leading dashes. Exit codes 5 and 7 are as for that command.`,
		Example:           "  registry service unset web sticky response-timeout --wait 30s",
		Args:              serviceArg,
		ValidArgsFunction: completeServiceArgs(app, &flags.overviewFlags, services.Names()...),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return &usageError{cmd: cmd, err: errors.New("setting required: " + strings.Join(services.Names(), ", "))}
			}
			o, err := flags.tuner(app, cmd)
			if err != nil {
				return err
			}
			return o.Unset(cmd.Context(), args[0], args[1:])
		},
	}
	flags.registerWait(cmd)
	flags.register(cmd.Flags())
	return cmd
}

func newServiceShowCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	cmd := &cobra.Command{
		Use:               "show NAME",
		SuggestFor:        []string{"get", "describe", "inspect"},
		Short:             "Show the settings of a service, with each value's source",
		Example:           "  registry service show web",
		Args:              cobra.MatchAll(serviceArg, oneArg(serviceRequired)),
		ValidArgsFunction: completeServiceArgs(app, &flags),
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, args []string) error {
			summary, err := services.Summarize(cmd.Context(), src, args[0])
			if err != nil {
				return err
			}
			return printResult(app.stdout, flags.json, summary, services.PrintSummary)
		}),
	}
	flags.register(cmd.Flags())
	return cmd
}

// completeServiceArgs offers a service, and then each of some words once.
func completeServiceArgs(app *cli, flags *overviewFlags, words ...string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return completeServices(app, flags)(cmd, args, word)
		}
		isGiven := func(word string) bool { return slices.Contains(args[1:], word) }
		return slices.DeleteFunc(slices.Clone(words), isGiven), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeServices offers the names that load balancers use.
func completeServices(app *cli, flags *overviewFlags) cobra.CompletionFunc {
	return completeFrom(app, flags, services.Services)
}

// completeFrom offers names from the registry, or nothing after an error.
func completeFrom(app *cli, flags *overviewFlags, list func(context.Context, snapshot.Source) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if err := app.prepare(cmd); err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		src, err := flags.source(app)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		names, _ := list(ctx, src)
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
