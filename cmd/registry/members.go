package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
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
  registry members --forget n3`,
		Args: listArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := flags.client(app)
			if err != nil {
				return err
			}
			if forget != "" {
				return c.ForgetMember(cmd.Context(), forget)
			}
			m, err := c.Members(cmd.Context())
			if err != nil {
				return err
			}
			if flags.json {
				_, err := fmt.Fprintf(app.stdout, "%s\n", bytes.TrimSpace(m.Raw))
				return err
			}
			return printMembers(app.stdout, m.Members)
		},
	}
	flags.register(cmd.Flags())
	cmd.Flags().StringVar(&forget, "forget", "", "remove the missing node with this name from all member lists")
	return cmd
}

// printMembers prints a table, with a dash for what is not known. The column for times is there when a member is missing.
func printMembers(w io.Writer, members []client.Member) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	missing := slices.ContainsFunc(members, func(m client.Member) bool { return !m.MissingSince.IsZero() })
	header := "NAME\tCLIENTS\tGOSSIP"
	if missing {
		header += "\tMISSING SINCE"
	}
	fmt.Fprintln(table, header)
	for _, m := range members {
		fmt.Fprintf(table, "%s\t%s\t%s", text.Printable(cmp.Or(m.Name, "-")), joined(m.ClientURLs), joined(addresses(m.PeerURLs)))
		switch {
		case !m.MissingSince.IsZero():
			fmt.Fprintf(table, "\t%s", m.MissingSince.UTC().Format(time.RFC3339))
		case missing:
			fmt.Fprint(table, "\t-")
		}
		fmt.Fprintln(table)
	}
	return table.Flush()
}

func joined(texts []string) string { return cmp.Or(text.Printable(strings.Join(texts, ",")), "-") }

// addresses returns URLs without their scheme: gossip is no HTTP.
func addresses(urls []string) []string {
	out := make([]string, len(urls))
	for i, u := range urls {
		_, out[i], _ = strings.Cut(u, "://")
		out[i] = cmp.Or(out[i], u)
	}
	return out
}
