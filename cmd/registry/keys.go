package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/node"
	"rollcall/internal/text"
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
	flags.StringSliceVar(&f.endpoints, "endpoints", []string{defaultEndpoint}, "URLs of the nodes, in order of preference")
	flags.DurationVar(&f.timeout, "timeout", 5*time.Second, "time-out of one attempt at one node")
	flags.BoolVar(&f.json, "json", false, "print the node's answer as it is")
	f.registerRounds(flags)
	registerCredentials(flags, &f.tls, &f.tokenFile)
}

func (f *keyFlags) registerRounds(flags *pflag.FlagSet) {
	flags.IntVar(&f.rounds, "rounds", 0, "how often to try all nodes, with growing pauses; 15 times take half a minute (default 2)")
}

// client returns a client for these flags.
func (f *keyFlags) client(app *cli) (*client.Client, error) {
	if f.timeout <= 0 {
		return nil, fmt.Errorf("--timeout %v: must be positive", f.timeout)
	}
	conf, err := f.tls.Config()
	if err != nil {
		return nil, err
	}
	return client.New(f.endpoints, client.Options{Timeout: f.timeout, Rounds: f.rounds, TLS: conf, Token: client.TokenFile(f.tokenFile), Logger: app.log, OnFailure: f.onFailure})
}

// newKeyCommand gives a command the flags, the completion and the argument check of a command on keys.
func newKeyCommand(app *cli, cmd *cobra.Command, flags *keyFlags, maxArgs int) *cobra.Command {
	flags.register(cmd.Flags())
	cmd.Args = keyArgs(1, maxArgs)
	cmd.ValidArgsFunction = completeKeys(app, flags)
	return cmd
}

// print writes the answer as it came with --json, and else by show.
func (f *keyFlags) print(w io.Writer, resp *client.Response, show func(io.Writer, *client.Response) error) error {
	if f.json {
		_, err := fmt.Fprintf(w, "%s\n", bytes.TrimSpace(resp.Raw))
		return err
	}
	if resp.Node == nil {
		return errors.New("the node's answer does not tell about the key")
	}
	return show(w, resp)
}

// printValue shows what etcdctl shows of a file: its value.
func printValue(w io.Writer, resp *client.Response) error {
	_, err := fmt.Fprintln(w, resp.Node.Value)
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
	value, err := io.ReadAll(app.stdin)
	if err != nil {
		return "", fmt.Errorf("read value: %w", err)
	}
	if len(value) == 0 {
		return "", missing
	}
	return string(value), nil
}

// ttlFlag adds --ttl, in seconds as with etcdctl.
func ttlFlag(flags *pflag.FlagSet) *secondsValue {
	var ttl secondsValue
	flags.Uint64Var((*uint64)(&ttl), "ttl", 0, "key time-to-live in seconds; 0 means for good")
	return &ttl
}

// secondsValue is a number of seconds given on the command line.
type secondsValue uint64

// duration fails above 292 years, which is all that a time.Duration holds.
func (s secondsValue) duration() (time.Duration, error) {
	if s > secondsValue(math.MaxInt64/time.Second) {
		return 0, fmt.Errorf("--ttl %d: too large", uint64(s))
	}
	return time.Duration(s) * time.Second, nil
}

// registerCredentials adds the flags of all commands that ask nodes, with the names that etcdctl has for them; etcdctlNames
// knows its older ones.
func registerCredentials(flags *pflag.FlagSet, files *client.TLSFiles, token *string) {
	flags.StringVar(&files.CACert, "cacert", "", "PEM file with the authorities to trust for https nodes (default the system's)")
	flags.StringVar(&files.Cert, "cert", "", "PEM file with the certificate to show nodes that ask for one")
	flags.StringVar(&files.Key, "key", "", "PEM file with the key of --cert")
	flags.StringVar(token, "token-file", "", "file with the token to show nodes that ask who calls; read for each request")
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
