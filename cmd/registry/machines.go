package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/inventory"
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

// afterRevocation says what is left to do for a revoked machine. It names only commands that find something to remove.
// The revocation has succeeded, so a list that cannot be read only shortens the advice.
func afterRevocation(ctx context.Context, c *client.Client, m inventory.MachineState) string {
	switch m.Role {
	case pki.Host:
		return "Its entries are deleted, and load balancers stop sending it requests."
	case pki.Balancer:
		return afterBalancerRevocation(ctx, c, m.Name)
	case pki.Node:
		return afterNodeRevocation(ctx, c, m.Name)
	case pki.Sync:
		return "Its pods' entries stay. " + afterPodRevocation(ctx, c, m.Token)
	default:
		return afterPodRevocation(ctx, c, m.Token)
	}
}

// afterBalancerRevocation names IDs, because --forget refuses a name until the last reports have expired.
func afterBalancerRevocation(ctx context.Context, c *client.Client, name string) string {
	var commands []string
	all, _ := snapshot.Source{Client: c, Reports: dirs.Reports}.Balancers(ctx)
	for _, b := range all {
		if b.Name == name && b.ID != "" { // One without an ID leaves the list by itself.
			commands = append(commands, `"registry balancers --forget `+text.ShellWord(b.ID)+`"`)
		}
	}
	if commands == nil {
		return "If it still runs, stop it: it keeps its last hosts."
	}
	return "It keeps its last hosts. Stop its HAProxy or nginx, then run " + strings.Join(commands, " and ") + "."
}

func afterNodeRevocation(ctx context.Context, c *client.Client, name string) string {
	const wipe = "It still has the CA key and the gossip key: wipe its disk. If it was stolen, see docs/backup.md."
	cluster, err := c.Members(ctx)
	if err != nil || !slices.ContainsFunc(cluster.Members, func(m client.Member) bool { return m.Name == name }) {
		return wipe // A node that was stopped has left by itself.
	}
	return wipe + ` Unless a new node takes its name, run "registry members --forget ` + name + `".`
}

func afterPodRevocation(ctx context.Context, c *client.Client, token string) string {
	all, _ := enroll.Admin{Client: c}.Tokens(ctx)
	if !slices.ContainsFunc(all, func(t enroll.TokenState) bool { return t.ID == token }) {
		return "A new pod can join only with a valid token."
	}
	return `A new pod can join until you run "registry token revoke ` + token + `" too.`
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
				fmt.Fprintf(app.stdout, "Revoked %s %s. %s\n", m.Role, m.Name, afterRevocation(ctx, c, m))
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
