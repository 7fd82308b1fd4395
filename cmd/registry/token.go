package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/bootstrap"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// The default lifetimes of tokens.
const (
	joinTokenTTL = time.Hour
	apiTokenTTL  = 90 * 24 * time.Hour
	syncTokenTTL = 365 * 24 * time.Hour // Each new pod needs it.
)

func defaultTTL(role pki.Role) time.Duration {
	switch {
	case role == pki.Sync:
		return syncTokenTTL
	case role.IsMachine():
		return joinTokenTTL
	}
	return apiTokenTTL
}

func newTokenCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Aliases: []string{"tokens"},
		Short:   "Create, list and revoke join tokens and API tokens",
		Example: "  registry token create --role host --service web",
		Args:    unknownCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTokenCreateCommand(app), newTokenListCommand(app), newTokenRevokeCommand(app))
	return cmd
}

func newTokenCreateCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var t inventory.Token
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "create --role ROLE",
		Short: "Create a token",
		Long: `For the roles node, host and balancer, print the command that joins a machine. For reader and
admin, print an API token for the page, Prometheus or a script. A token is shown only once.

A deployer's token is for a CI job, as ROLLCALL_TOKEN. It drains, undrains and waits for the
hosts of its services, and moves existing routes among them. It reads no secret.

For sync, print the commands that install the pod sync in Kubernetes. That token is always
reusable, because each new pod joins with it.`,
		Example: `  registry token create --role host --service web --reusable --ttl 8760h
  registry token create --role deployer --service web --description ci
  registry token create --role sync --service web,api
  registry token create --role reader --description prometheus`,
		Args: keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := enroll.CheckToken(t); err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			if !cmd.Flags().Changed("ttl") {
				ttl = defaultTTL(t.Role)
			}
			if ttl <= 0 {
				return &usageError{cmd: cmd, err: fmt.Errorf("--ttl %v: must be positive; every token expires", ttl)}
			}
			c, err := flags.client(app)
			if err != nil {
				return err
			}
			i, err := bootstrap.Invite(cmd.Context(), c, t, ttl)
			if err != nil {
				return err
			}
			if i.Warning != "" {
				fmt.Fprintln(app.stderr, "Warning:", i.Warning)
			}
			if flags.json {
				return printJSON(app.stdout, i)
			}
			fmt.Fprintf(app.stderr, "Token %s (%s) expires at %s.\n", i.ID, uses(i.Token), i.Expires.Format(time.RFC3339))
			if i.Nodes != nil {
				fmt.Fprintf(app.stderr, "Set ROLLCALL_TOKEN to it on any machine that reaches %s.\n", strings.Join(i.Nodes, " or "))
			}
			_, err = fmt.Fprintln(app.stdout, cmp.Or(i.Advised(), i.Secret))
			return err
		},
	}
	flags.register(cmd.Flags())
	cmd.Flags().StringVar((*string)(&t.Role), "role", "", "node, host, balancer, sync, reader, deployer or admin")
	cmd.Flags().StringSliceVar(&t.Services, "service", nil, "services that a host, a sync or a deployer is limited to")
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "time until it expires (default 1h for a join token, 8760h for sync, 2160h for an API token)")
	cmd.Flags().BoolVar(&t.Reusable, "reusable", false, "let any number of machines join with it, as in a launch template")
	cmd.Flags().StringVar(&t.Description, "description", "", "note for the list")
	return cmd
}

func uses(t inventory.Token) string {
	if t.Reusable {
		return "reusable"
	}
	return "single-use"
}

func newTokenListCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"},
		Short:   "List tokens, without their secrets",
		Example: "  registry token list",
		Args:    keyArgs(0, 0),
		RunE: flags.withClient(app, func(ctx context.Context, c *client.Client, _ []string) error {
			tokens, err := enroll.Admin{Client: c}.Tokens(ctx)
			if err != nil {
				return err
			}
			if flags.json {
				return printJSON(app.stdout, tokens)
			}
			rows := [][]string{{"ID", "ROLE", "SERVICES", "USE", "STATE", "EXPIRES", "DESCRIPTION"}}
			for _, t := range tokens {
				rows = append(rows, []string{t.ID, string(t.Role), strings.Join(t.Services, ","), uses(t.Token), t.State, t.Expires.Format(time.RFC3339), t.Description})
			}
			return text.PrintTable(app.stdout, rows)
		}),
	}
	flags.register(cmd.Flags())
	return cmd
}

func newTokenRevokeCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use: "revoke ID", Aliases: []string{"delete", "rm"},
		Short:   "Revoke a token on all nodes; machines that joined with it stay",
		Example: "  registry token revoke k3v7qa2m",
		Args:    oneArg(`a token's ID is required; "registry token list" shows them`),
		RunE: flags.withClient(app, func(ctx context.Context, c *client.Client, args []string) error {
			id, err := enroll.Admin{Client: c}.RevokeToken(ctx, args[0])
			if err != nil {
				return err
			}
			if flags.json {
				return printJSON(app.stdout, map[string]string{"id": id})
			}
			_, err = fmt.Fprintf(app.stdout, "Revoked token %s.\n", id)
			return err
		}),
	}
	flags.register(cmd.Flags())
	return cmd
}
