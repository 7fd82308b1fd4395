package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/registry/client"
)

func newMembersCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var forget string
	cmd := &cobra.Command{
		Use:        "members",
		Aliases:    []string{"nodes", "node", "member"},
		SuggestFor: []string{"peers", "cluster", "leave", "force-leave"},
		Short:      "List the nodes of the cluster, or forget one",
		Long: `List the nodes with their client URLs and gossip addresses, the queried node first. A failed
node is listed as missing until it returns, is forgotten, or a week has passed.`,
		Example: `  registry members
  registry members --forget vm3`,
		Args: listArgs,
		RunE: flags.withClient(app, func(ctx context.Context, c *client.Client, _ []string) error {
			if forget != "" {
				return c.ForgetMember(ctx, forget)
			}
			m, err := c.Members(ctx)
			if err != nil {
				return err
			}
			if flags.json {
				_, err := fmt.Fprintf(app.stdout, "%s\n", bytes.TrimSpace(m.Raw))
				return err
			}
			return printMembers(app.stdout, m.Members)
		}),
	}
	flags.register(cmd.Flags())
	cmd.Flags().StringVar(&forget, "forget", "", "remove the missing node with this name from all member lists")
	return cmd
}

// scheme is left out of a node's address for gossip, which is no HTTP.
var scheme = regexp.MustCompile(`\w+://`)

// printMembers prints a table, with a dash for what is not known. The column for times is there when a member is missing.
func printMembers(w io.Writer, members []client.Member) error {
	rows := [][]string{{"NAME", "CLIENTS", "GOSSIP"}}
	hasMissing := slices.ContainsFunc(members, func(m client.Member) bool { return !m.MissingSince.IsZero() })
	if hasMissing {
		rows[0] = append(rows[0], "MISSING SINCE")
	}
	for _, m := range members {
		since := "-"
		if !m.MissingSince.IsZero() {
			since = m.MissingSince.UTC().Format(time.RFC3339)
		}
		gossip := scheme.ReplaceAllString(strings.Join(m.PeerURLs, ","), "")
		row := []string{m.Name, strings.Join(m.ClientURLs, ","), cmp.Or(gossip, "-"), since}
		rows = append(rows, row[:len(rows[0])])
	}
	return text.PrintTable(w, rows)
}
