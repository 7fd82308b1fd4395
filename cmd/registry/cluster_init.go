package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/cli/bootstrap"
	"rollcall/internal/cli/settings"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

func newClusterInitCommand(app *cli) *cobra.Command {
	var o bootstrap.InitOptions
	var asJSON bool
	var secret string
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a secure cluster with this machine as its first node",
		Long: `Create a CA, this node's certificate, the gossip key, the access rules and the administrator's
credentials. Start the node, and print the commands that join other machines.

It overwrites none of your files. On a node, it only prints commands with new tokens. Until
another node has joined, --address also corrects the address that it advertises.

--print-secret changes nothing on this machine. It prints a new CA and gossip key for the Helm
chart, which then creates the same cluster in Kubernetes. See docs/guides/kubernetes.md.`,
		Example: `  registry init
  registry init --service web,api --address 10.0.0.1
  registry init --print-secret rollcall | kubectl create -n rollcall -f -`,
		Args: keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if secret != "" || cmd.Flags().Changed("print-secret") {
				return printSecret(cmd, app, secret)
			}
			if o.Out = app.stdout; asJSON {
				o.Out = app.stderr
			}
			invitations, err := bootstrap.Init(cmd.Context(), o)
			switch {
			case err != nil:
				return err
			case asJSON:
				return printJSON(app.stdout, append([]bootstrap.Invitation{}, invitations...))
			case o.NoStart:
				_, err = fmt.Fprintln(app.stdout, `Then create join tokens with "registry token create".`)
				return err
			}
			return printInvitations(app.stdout, invitations)
		},
	}
	flags := cmd.Flags()
	registerBootstrap(flags, &o.Options)
	flags.StringSliceVar(&o.Services, "service", []string{"web"}, "services that the token for hosts is valid for")
	flags.DurationVar(&o.CertLifetime, "cert-lifetime", enroll.DefaultLifetime, "lifetime of certificates; they renew after a third of it")
	flags.StringVar(&secret, "print-secret", "", "only print a Kubernetes Secret with this name, for the Helm chart")
	flags.BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// printSecret refuses the other flags of init, which would have no effect.
func printSecret(cmd *cobra.Command, app *cli, name string) error {
	for _, flag := range slices.Sorted(maps.Keys(app.origins)) {
		if flag != "print-secret" && app.origins[flag].Source == settings.Flag && cmd.LocalFlags().Lookup(flag) != nil {
			err := fmt.Errorf("--%s cannot be combined with --print-secret; the chart's values configure the cluster", flag)
			return &usageError{cmd: cmd, err: err}
		}
	}
	return bootstrap.PrintSecret(app.stdout, name)
}

// registerBootstrap adds the flags that init and join share.
func registerBootstrap(flags *pflag.FlagSet, o *bootstrap.Options) {
	flags.StringVar(&o.Name, "name", "", "name of this machine (default its host name)")
	flags.StringVar(&o.Root, "root", "", "directory to put etc and var in; needs no root and uses no systemd (default /)")
	flags.BoolVar(&o.NoStart, "no-start", false, "only write the files")
	flags.StringSliceVar(&o.Node.Addresses, "address", nil, "node: IP addresses or DNS names for its certificate; other machines use the first (default its own, if possible a private one)")
	flags.StringVar(&o.Node.Listen, "listen", "", "node: HOST:PORT for clients (default 0.0.0.0:4001)")
	flags.StringVar(&o.Node.GossipListen, "gossip-listen", "", "node: HOST:PORT for other nodes (default port 7946)")
}

// invited says on which machines a command is to be run.
var invited = map[pki.Role]string{
	pki.Node: "On each other node", pki.Host: "On each host, with its own port and health check", pki.Balancer: "On each load balancer",
}

func printInvitations(w io.Writer, invitations []bootstrap.Invitation) error {
	for _, i := range invitations {
		fmt.Fprintf(w, "\n%s (until %s):\n  %s\n", invited[i.Role], i.Expires.Format(time.RFC3339), i.Advised())
	}
	_, err := fmt.Fprintln(w, `
Keep these tokens secret. Check the cluster with "registry status".
For the status page, run "registry ui": here, or on your own machine with the token
from "registry token create --role reader" in ROLLCALL_TOKEN.`)
	return err
}
