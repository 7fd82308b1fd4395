package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"runtime"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"rollcall/internal/base/logqueue"
	"rollcall/internal/base/text"
	"rollcall/internal/cli/preflight"
	"rollcall/internal/cli/settings"
)

// environment is what a run of the command gets from outside; tests make their own.
type environment struct {
	args           []string // without the program's name
	lookup         func(name string) (string, bool)
	environ        []string // all variables, to find misspelt ones
	stdin          io.Reader
	stdout, stderr io.Writer
	transport      http.RoundTripper // to the nodes, for commands with keyFlags; nil means the network
}

// cli is what the subcommands share. They read it when they run, not when they are made.
type cli struct {
	environment
	logging logFlags
	// logQueue is between a daemon and stderr, and nil for other commands.
	logQueue *logqueue.Queue
	// log writes to stderr. It is set before a subcommand runs.
	log   *slog.Logger
	build build
	// origins are those of the subcommand's flags. They are set before it runs.
	origins settings.Origins
	// connection is the way to the nodes. It is nil until the subcommand has a client.
	connection *settings.Connection
	// target is who will run the configuration that the subcommand checks or prints.
	target preflight.Target
}

// run is the whole program: it runs a subcommand until it is done or ctx ends, and returns the exit code.
func run(ctx context.Context, env environment) int {
	// Keys, values and messages of others are printed by all commands and in errors. A terminal gets none of their commands.
	env.stdout, env.stderr = readable(env.stdout), readable(env.stderr)
	env.stderr = text.Redactor{Stream: env.stderr} // Errors and logs quote their input, which may be a token in the wrong place.
	app := &cli{environment: env, log: slog.New(slog.DiscardHandler), build: readBuild()}
	root := newRootCommand(app) //nolint:contextcheck // The subcommands get ctx from ExecuteContext.
	root.SetArgs(env.args)
	root.SetIn(env.stdin)
	root.SetOut(env.stdout)
	root.SetErr(env.stderr)
	defer func() { app.logQueue.Close() }()
	cmd, err := root.ExecuteContextC(ctx)
	err = app.withConnectionHint(withPlainRefusals(cmd, err))
	return report(app.logStream(cmd), withHint(cmd, env.args, err))
}

// The groups of subcommands in "registry help all".
const (
	groupSetup   = "setup"
	groupPublish = "publish"
	groupInspect = "inspect"
	groupDeploy  = "deploy"
	groupRun     = "run"
	groupData    = "data"
	groupKeys    = "keys"
)

// etcdctlNames lets people write flags as etcdctl 2 does: those for TLS, and --endpoint for one endpoint.
func etcdctlNames(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	switch name {
	case "endpoint":
		name = "endpoints"
	case "ca-file":
		name = "cacert"
	case "cert-file":
		name = "cert"
	case "key-file":
		name = "key"
	}
	return pflag.NormalizedName(name)
}

// newRootCommand returns the whole tree of commands.
func newRootCommand(app *cli) *cobra.Command {
	root := &cobra.Command{
		Use:   "registry",
		Short: "A service registry for load balancers",
		Long: `Rollcall is a service registry: hosts register and send heartbeats, and HAProxy and nginx
follow. Start with "registry status", or try "registry demo".

A HOST is a name (vm4), a key (web/vm4 or /services/web/vm4), an address (10.0.0.4[:8080])
or an instance ID. A duration is 15s, 5m, 2h or a number of seconds. Each flag can also be
set in the environment, such as --data-dir by ROLLCALL_DATA_DIR; the command line wins.
On a laptop or in CI, set ROLLCALL_TOKEN to a token from "registry token create".

The docs/ pages that the help names are in /usr/share/doc/rollcall/docs/. The packages
also install this program as rollcall.`,
		Example: `  registry status
  registry hosts web
  registry drain vm4 --wait 1m`,
		Version:           app.build.String(),
		SilenceErrors:     true,
		SilenceUsage:      true,
		Args:              unknownCommand,
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return app.prepare(cmd) },
	}
	root.SuggestionsMinimumDistance = 2
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return &usageError{cmd: cmd, err: err} })
	root.SetGlobalNormalizationFunc(etcdctlNames)
	app.logging.register(root.PersistentFlags())
	root.SetVersionTemplate("{{.Version}}\n")
	root.Flags().Bool("version", false, "print the version")
	addCommands(root, app)
	applyConventions(root)
	declareOverrides(root)
	shortenHelp(root)
	for _, c := range root.Commands() {
		if c.ValidArgsFunction == nil {
			c.ValidArgsFunction = cobra.NoFileCompletions // Shells would offer files where no argument is wanted.
		}
	}
	return root
}

// addCommands lists the subcommands by task. A new one needs a line here and a file of its own.
func addCommands(root *cobra.Command, app *cli) {
	root.AddGroup(
		&cobra.Group{ID: groupSetup, Title: "Set up a cluster:"},
		&cobra.Group{ID: groupPublish, Title: "Publish a site:"},
		&cobra.Group{ID: groupInspect, Title: "Inspect and troubleshoot:"},
		&cobra.Group{ID: groupDeploy, Title: "Deploy and maintain hosts:"},
		&cobra.Group{ID: groupRun, Title: "Run a daemon:"},
		&cobra.Group{ID: groupData, Title: "Back up and migrate:"},
		&cobra.Group{ID: groupKeys, Title: "Read and write keys, as with etcdctl:"},
	)
	addGroup(root, groupSetup, newClusterInitCommand(app), newJoinCommand(app), newTokenCommand(app), newMachinesCommand(app))
	addGroup(root, groupPublish, newHTTPSCommand(app), newRouteCommand(app), newServiceCommand(app))
	addGroup(root, groupInspect, newStatusCommand(app), newServicesCommand(app), newHostsCommand(app), newPoolCommand(app), newWhyCommand(app),
		newMembersCommand(app), newBalancersCommand(app), newUICommand(app), newHealthcheckCommand(app))
	addGroup(root, groupDeploy, newDrainCommand(app), newUndrainCommand(app), newAppliedCommand(app))
	addGroup(root, groupRun, newServeCommand(app), newRegisterCommand(app), newLbsyncCommand(app), newHooksCommand(app), newConfigCommand(app))
	addGroup(root, groupData, newBackupCommand(app), newRestoreCommand(app), newImportCommand(app))
	addGroup(root, groupKeys, newGetCommand(app), newSetCommand(app), newMkCommand(app), newUpdateCommand(app), newLsCommand(app),
		newMkdirCommand(app), newRmCommand(app), newWatchCommand(app))
	root.AddCommand(newDemoCommand(app), newVersionCommand(app), newManCommand(app))
}

func addGroup(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, c := range commands {
		c.GroupID = group
		root.AddCommand(c)
	}
}

// prepare completes the flags from the environment and the file, and makes the logger. It runs before each subcommand; one with a
// PersistentPreRunE of its own has to call it.
func (app *cli) prepare(cmd *cobra.Command) error {
	err := app.checkNoToken(cmd)
	if err != nil {
		return &usageError{cmd: cmd, err: err}
	}
	if app.origins, err = settings.Complete(cmd, app.serviceLookup(cmd)); err != nil {
		if _, ok := errors.AsType[*settings.VariableError](err); ok {
			return &usageError{cmd: cmd, err: err}
		}
		return err
	}
	if err := applyOutput(cmd.Flags(), app.origins); err != nil {
		return &usageError{cmd: cmd, err: err}
	}
	log, err := app.logging.logger(app.logStream(cmd), isTerminal(app.stderr))
	if err != nil {
		return &usageError{cmd: cmd, err: app.origins.Locate(err)}
	}
	app.log = log
	for name, meant := range settings.Misspelt(cmd, app.environ) {
		log.Warn("unknown environment variable ignored", "variable", name, "did_you_mean", meant)
	}
	return checkPlatform(cmd, runtime.GOOS)
}

// unknownCommand answers a first word that names no subcommand.
func unknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return &usageError{cmd: cmd, err: fmt.Errorf("unknown command %q", args[0]), similar: suggestions(cmd, args[0])}
}

// suggestions returns the commands that are known to be meant by a word, or else those with a similar name: deregister is not register.
func suggestions(root *cobra.Command, word string) (names []string) {
	for _, c := range root.Commands() {
		if slices.Contains(c.SuggestFor, word) {
			names = append(names, c.Name())
		}
	}
	if names == nil {
		return root.SuggestionsFor(word)
	}
	return names
}

// logFlags are the flags for the log.
type logFlags struct {
	level  string // debug, info, warn or error
	format string // text, json, or auto: text on a terminal and JSON elsewhere
}

func (f *logFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.level, "log-level", "info", "minimum log level: debug, info, warn or error")
	flags.StringVar(&f.format, "log-format", "auto", "text, json, or auto: text on a terminal, otherwise JSON")
}

// logger returns a logger that writes to w, which may lead to a terminal.
func (f *logFlags) logger(w io.Writer, terminal bool) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(f.level)); err != nil {
		return nil, fmt.Errorf("--log-level %q: must be debug, info, warn or error", f.level)
	}
	options := &slog.HandlerOptions{Level: level}
	switch format := f.format; {
	case format == "text", format == "auto" && terminal:
		return slog.New(slog.NewTextHandler(w, options)), nil
	case format == "json", format == "auto":
		return slog.New(slog.NewJSONHandler(text.JSONStream{Stream: w}, options)), nil
	}
	return nil, fmt.Errorf("--log-format %q: must be text, json or auto", f.format)
}

// readable returns a terminal as a [text.Terminal], and any other stream as it is.
func readable(stream io.Writer) io.Writer {
	if _, done := stream.(text.Terminal); !done && isTerminal(stream) {
		return text.NewTerminal(stream)
	}
	return stream
}

// isTerminal reports whether a stream is a terminal.
func isTerminal(stream any) bool {
	if redactor, is := stream.(text.Redactor); is {
		return isTerminal(redactor.Stream)
	}
	if _, is := stream.(text.Terminal); is {
		return true
	}
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
