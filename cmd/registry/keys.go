package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/settings"
	"rollcall/internal/model/dirs"
	"rollcall/internal/server/node"
	"rollcall/registry/client"
)

// defaultEndpoint is the URL of a node with the default flags.
const defaultEndpoint = node.DefaultURL

// keyFlags are the flags that all commands on keys share.
type keyFlags struct {
	onFailure client.FailureObserver

	endpoints []string
	timeout   time.Duration
	rounds    int
	json      bool
	tls       client.TLSFiles
	tokenFile string
}

func (f *keyFlags) register(flags *pflag.FlagSet) {
	registerEndpoints(flags, &f.endpoints)
	flags.DurationVar(&f.timeout, "timeout", 5*time.Second, usageTimeout)
	flags.BoolVar(&f.json, "json", false, usageJSON)
	f.registerRounds(flags)
	registerCredentials(flags, &f.tls, &f.tokenFile)
}

// The descriptions of flags that several commands define.
const (
	usageEndpoints = "addresses or URLs of the nodes, in order of preference"
	usageTimeout   = "timeout of one request to one node"
	usageJSON      = "print JSON"
	usageReports   = "directory of the load balancer reports, as in lbsync.yaml"
	usageCACert    = "PEM file with the CAs that verify the server (default the system CAs)"
	usageCert      = "PEM file with the client certificate for mTLS"
	usageKey       = "PEM file with the private key of --cert"
	usageTokenFile = "file with the API token; read for each request"
)

func registerEndpoints(flags *pflag.FlagSet, endpoints *[]string) {
	flags.StringSliceVar(endpoints, "endpoints", []string{defaultEndpoint}, usageEndpoints)
	settings.UseConnection(flags)
}

func registerReports(flags *pflag.FlagSet, dir *string) {
	flags.StringVar(dir, "report", dirs.Reports, usageReports)
}

func (f *keyFlags) registerRounds(flags *pflag.FlagSet) {
	flags.IntVar(&f.rounds, "rounds", 0, "how many times to try all nodes, with backoff; 15 rounds take about 30s (default 2)")
}

// client returns a client for these flags and the token in the environment.
func (f *keyFlags) client(app *cli) (*client.Client, error) {
	token, _ := app.lookup(settings.TokenVariable)
	_, hasEndpoints := app.origins["endpoints"]
	app.connection = &settings.Connection{
		Endpoints: f.endpoints, HasEndpoints: hasEndpoints, TLS: f.tls, TokenFile: f.tokenFile, Variable: token,
	}
	app.warnOfIgnoredToken(*app.connection)
	return f.connect(app, *app.connection)
}

// warnOfIgnoredToken tells somebody who tries a token on a joined machine that the command has the machine's rights instead.
func (app *cli) warnOfIgnoredToken(c settings.Connection) {
	if c.Variable == "" || c.TLS.Cert == "" || !isTerminal(app.stderr) {
		return
	}
	why := settings.Connection{Endpoints: c.Endpoints, HasEndpoints: c.HasEndpoints, Variable: c.Variable}.WhyIgnored()
	if why != "" {
		fmt.Fprintf(app.stderr, "Warning:  using this machine's certificate, and not ROLLCALL_TOKEN: %s\n", why)
	}
}

func (f *keyFlags) connect(app *cli, connection settings.Connection) (*client.Client, error) {
	if f.timeout <= 0 {
		return nil, fmt.Errorf("--timeout %v: must be positive", f.timeout)
	}
	endpoints, options, err := connection.Resolve()
	if err != nil {
		return nil, err
	}
	options.Timeout = f.timeout
	options.Rounds = cmp.Or(f.rounds, options.Rounds)
	options.Transport = app.transport
	options.Logger = app.log
	options.OnFailure = f.onFailure
	return client.New(endpoints, options)
}

// withClient returns the action of a command that asks the nodes.
func (f *keyFlags) withClient(app *cli, run func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := f.client(app)
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// printResult writes a result as JSON, or else by show.
func printResult[T any](w io.Writer, asJSON bool, result T, show func(io.Writer, T) error) error {
	if asJSON {
		return printJSON(w, result)
	}
	return show(w, result)
}

// newKeyCommand gives a command the flags, the completion and the argument check of a command on keys.
func newKeyCommand(app *cli, cmd *cobra.Command, flags *keyFlags, maxArgs int) *cobra.Command {
	flags.register(cmd.Flags())
	cmd.Args = keyArgs(1, maxArgs)
	cmd.ValidArgsFunction = completeKeys(app, flags)
	return cmd
}

// newHostCommand is newKeyCommand for a command whose argument is a host.
func newHostCommand(app *cli, cmd *cobra.Command, flags *keyFlags) *cobra.Command {
	newKeyCommand(app, cmd, flags, 1).Args = hostArg
	return cmd
}

// print writes the answer as it came with --json, and else by show.
func (f *keyFlags) print(w io.Writer, resp *client.Response, show func(io.Writer, *client.Response) error) error {
	if f.json {
		_, err := fmt.Fprintf(w, "%s\n", bytes.TrimSpace(resp.Raw))
		return err
	}
	if resp.Node == nil {
		return errors.New("invalid response from the node: it has no key")
	}
	return show(w, resp)
}

// printValue shows what etcdctl shows of a file: its value.
func printValue(w io.Writer, resp *client.Response) error {
	_, err := fmt.Fprintln(w, resp.Node.Value)
	return err
}

func printLine[T fmt.Stringer](w io.Writer, result T) error {
	_, err := fmt.Fprintln(w, result)
	return err
}

// printNothing is for commands that print nothing if they succeed.
func printNothing(io.Writer, *client.Response) error { return nil }

// valueArg is the second argument, or what stands on standard input when there is none.
func valueArg(app *cli, cmd *cobra.Command, args []string) (string, error) {
	if len(args) > 1 {
		return args[1], nil
	}
	missing := &usageError{cmd: cmd, err: errors.New("value required")}
	if isTerminal(app.stdin) {
		return "", missing
	}
	value, err := io.ReadAll(io.LimitReader(app.stdin, node.LargestBody+1))
	if err != nil {
		return "", fmt.Errorf("failed to read the value from standard input: %w", err)
	}
	if len(value) > node.LargestBody {
		return "", fmt.Errorf("standard input is larger than the limit of %d MiB; no node accepts such a value", node.LargestBody>>20)
	}
	if len(value) == 0 {
		return "", missing
	}
	return string(value), nil
}

// ttlFlag adds --ttl.
func ttlFlag(flags *pflag.FlagSet, ttl *time.Duration) {
	flags.DurationVar(ttl, "ttl", 0, "time until the key expires (default never)")
}

// registerCredentials adds the flags of all commands that ask nodes, with the names that etcdctl has for them; etcdctlNames
// knows its older ones.
func registerCredentials(flags *pflag.FlagSet, files *client.TLSFiles, token *string) {
	flags.StringVar(&files.CACert, "cacert", "", usageCACert)
	flags.StringVar(&files.Cert, "cert", "", usageCert)
	flags.StringVar(&files.Key, "key", "", usageKey)
	flags.StringVar(token, "token-file", "", usageTokenFile)
}

// completionTimeout bounds the time that a person waits after the tab key.
const completionTimeout = time.Second

// completeKeys offers the keys that begin with the word so far, one level at a time. It offers nothing if there is an error, because a
// shell cannot show errors here.
func completeKeys(app *cli, flags *keyFlags) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		if err := app.prepare(cmd); err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		keys := childKeys(ctx, app, flags, word)
		if len(keys) == 1 && strings.HasSuffix(keys[0], "/") {
			return keys, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
		return keys, cobra.ShellCompDirectiveNoFileComp
	}
}

// childKeys lists the directory that the word is in. Directories end in a slash, so that the next tab goes on there.
// The leading slash is as optional as in a request.
func childKeys(ctx context.Context, app *cli, flags *keyFlags, word string) []string {
	c, err := flags.client(app)
	if err != nil {
		return nil
	}
	dir := word[:strings.LastIndex(word, "/")+1]
	resp, err := c.Get(ctx, dir, client.GetOptions{Sorted: true})
	if err != nil {
		return nil
	}
	var keys []string
	for _, n := range resp.Node.Nodes {
		key := n.Key
		if !strings.HasPrefix(word, "/") {
			key = strings.TrimPrefix(key, "/")
		}
		if n.Dir {
			key += "/"
		}
		if strings.HasPrefix(key, word) && text.Printable(key) == key { // The shell shows what it is offered.
			keys = append(keys, key)
		}
	}
	return keys
}
