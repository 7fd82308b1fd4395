package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

func newMachinesCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use: "machines", Aliases: []string{"machine"},
		Short: "List the machines that have joined, or revoke one",
		Long: `List the nodes, load balancers and hosts that have joined.

VERSION is the one that an online machine runs, so it changes with the restart after an
upgrade. "earlier" is a release that does not report its version. While a node runs such a
release, the versions of load balancers and hosts may be missing.`,
		Example: "  registry machines",
		Args:    listArgs,
		RunE: flags.withClient(app, func(ctx context.Context, c *client.Client, _ []string) error {
			machines, err := enroll.Admin{Client: c}.Machines(ctx)
			if err != nil {
				return err
			}
			if flags.json {
				return printJSON(app.stdout, machines)
			}
			rows := [][]string{{"NAME", "ROLE", "SERVICES", "ADDRESS", "STATE", "TOKEN", "CERTIFICATE EXPIRES", "VERSION"}}
			for _, m := range machines {
				expires := m.Expires.Format(time.RFC3339)
				rows = append(rows, []string{m.Name, string(m.Role), strings.Join(m.Services, ","), m.Address, m.State, m.Token, expires, m.Version})
			}
			return text.PrintTable(app.stdout, rows)
		}),
	}
	flags.register(cmd.Flags())
	cmd.AddCommand(newMachinesRevokeCommand(app))
	return cmd
}

// afterRevocation says what is left to do for a revoked machine.
var afterRevocation = map[pki.Role]string{
	pki.Host:     "Its entries are deleted, and load balancers stop sending it requests.",
	pki.Balancer: `It keeps its last hosts. Stop it, then run "registry balancers --forget NAME".`,
	pki.Sync:     `Its pods' entries stay. A new pod can join until you run "registry token revoke" too.`,
	pki.Forget:   `A new pod can join until you run "registry token revoke" too.`,
	pki.Node: `It still has the CA key and the gossip key: wipe its disk. If it was stolen, see docs/backup.md. ` +
		`Unless a new node takes its name, run "registry members --forget NAME".`,
}

func newMachinesRevokeCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use: "revoke [ROLE/]NAME", Aliases: []string{"delete", "rm"},
		Short: "Revoke a machine's certificate on all nodes, and free its name",
		Example: `  registry machines revoke vm4
  registry machines revoke host/vm5`,
		Args: oneArg(`a machine's name is required; "registry machines" lists them`),
		RunE: flags.withClient(app, func(ctx context.Context, c *client.Client, args []string) error {
			machines, err := enroll.Admin{Client: c}.RevokeMachine(ctx, args[0])
			if err != nil {
				return err
			}
			if flags.json {
				return printJSON(app.stdout, machines)
			}
			for _, m := range machines {
				fmt.Fprintf(app.stdout, "Revoked %s %s. %s\n", m.Role, m.Name, strings.ReplaceAll(afterRevocation[m.Role], "NAME", m.Name))
				if m.ID == "" {
					fmt.Fprintln(app.stderr, "Warning: the cluster has no record of this machine. Unless a restore has lost it, check the name.")
				}
			}
			return nil
		}),
	}
	flags.register(cmd.Flags())
	return cmd
}
