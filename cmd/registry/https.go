package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/settings"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/https"
	"rollcall/internal/ops/certs"
	"rollcall/internal/security/sitekeys"
)

func newHTTPSCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "https",
		SuggestFor: []string{"certs", "certificate", "ssl", "acme", "letsencrypt"},
		Short:      "Get, upload and list the certificates for visitors",
		Long: `The nodes get and renew a certificate for each route's domain name, and every load balancer
serves it. You can also upload your own. See docs/https.md.

Exit code 4 means that the change was refused. With --wait, exit code 5 means that it was
written, but the CA has issued no certificate, or a load balancer does not serve it. Exit code 7
means that a load balancer does not report.`,
		Example: `  registry https enable ops@example.com
  registry https set fullchain.pem privkey.pem --wait 30s`,
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newHTTPSEnableCommand(app), newHTTPSDisableCommand(app), newHTTPSSetCommand(app), newHTTPSAddCommand(app),
		newHTTPSRenewCommand(app), newHTTPSRmCommand(app), newHTTPSLsCommand(app))
	return cmd
}

func (f *changeFlags) certifier(app *cli, cmd *cobra.Command) (certs.Operator, error) {
	o, err := f.operator(app, cmd)
	done := func(c certs.Change) error { return printResult(app.stdout, f.json, c, printLine) }
	return certs.Operator{Session: o.Session, Done: done}, err
}

func newHTTPSEnableCommand(app *cli) *cobra.Command {
	var flags changeFlags
	var ca string
	cmd := &cobra.Command{
		Use: "enable EMAIL", SuggestFor: []string{"init", "on"},
		Short: "Accept a CA's terms, and give routes certificates",
		Long: `Accept the CA's terms of service, and get a certificate for each route with an exact domain
name, unless a host has created it. Plain HTTP is then redirected. To exempt a name, first run
"registry route set" with --https off. Each load balancer reloads once, to open port 443.

Without --ca, the CA stays; at first it is Let's Encrypt. For a trial, use --ca staging. Then
repeat the command without it, and real certificates replace those of the trial.`,
		Example: `  registry https enable ops@example.com --ca staging --wait 1m
  registry https enable ops@example.com --wait 1m`,
		Args: oneArg("email address required, as your contact for the CA"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !certs.IsEmail(args[0]) {
				return &usageError{cmd: cmd, err: fmt.Errorf("invalid email address %q: must be like ops@example.com", args[0])}
			}
			url, err := certs.ParseCA(ca)
			if err != nil && cmd.Flags().Changed("ca") {
				return &usageError{cmd: cmd, err: fmt.Errorf("--ca: %w", err)}
			}
			o, err := flags.certifier(app, cmd)
			if err != nil {
				return err
			}
			return o.Enable(cmd.Context(), args[0], url)
		},
	}
	cmd.Flags().StringVar(&ca, "ca", "", "URL of the CA's ACME directory, or letsencrypt, or staging")
	_ = cmd.RegisterFlagCompletionFunc("ca", cobra.FixedCompletions([]string{"letsencrypt", "staging"}, cobra.ShellCompDirectiveNoFileComp))
	settings.CommandLineOnly(cmd.Flags())
	flags.registerWait(cmd)
	return flags.addTo(cmd)
}

func newHTTPSDisableCommand(app *cli) *cobra.Command {
	var flags changeFlags
	return flags.addTo(&cobra.Command{
		Use: "disable", SuggestFor: []string{"off"},
		Short: "Stop ordering and renewing certificates for routes",
		Long: `Stop ordering and renewing certificates for routes, and print when the present ones expire.
They are served until then. Uploads stay, and the names of "https add" are still renewed.`,
		Example: "  registry https disable",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			o, err := flags.certifier(app, cmd)
			if err != nil {
				return err
			}
			return o.Disable(cmd.Context())
		},
	})
}

func newHTTPSSetCommand(app *cli) *cobra.Command {
	var flags changeFlags
	var force bool
	cmd := &cobra.Command{
		Use: "set CHAIN [KEY]", SuggestFor: []string{"upload", "import", "install"},
		Short: "Upload a certificate of your own, or a wildcard",
		Long: `Serve a certificate for all of its names, in place of the CA's and of earlier uploads. CHAIN and
KEY are PEM files with at most 14 KiB together. One file may have both, and "-" is standard
input. This needs no "https enable", and the hook of another ACME client can repeat it.`,
		Example: "  registry https set fullchain.pem privkey.pem --wait 30s",
		Args:    countArgs(1, 2, "files required as arguments, such as fullchain.pem privkey.pem"),
		RunE: func(cmd *cobra.Command, args []string) error {
			upload, err := certs.ReadUpload(args, app.stdin)
			if err != nil {
				return err
			}
			o, err := flags.certifier(app, cmd)
			if err != nil {
				return err
			}
			return o.Set(cmd.Context(), upload, sitekeys.SystemRoots(), force)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "use the certificate, with a redirect, even if browsers may refuse it")
	settings.CommandLineOnly(cmd.Flags())
	flags.registerWait(cmd)
	flags.register(cmd.Flags())
	return cmd
}

func newHTTPSAddCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add NAME...",
		Short: "Get certificates for names without an operator's route",
		Long: `Get and renew a certificate for each domain name until "https rm", such as for a route that a
host has created. This undoes "https rm" and --https off, and retries a failed order.`,
		Example: "  registry https add www.example.com --wait 1m",
	}
	noRedirect := cmd.Flags().Bool("no-redirect", false, "serve plain HTTP too, as a CDN in front may need")
	return onSites(app, cmd, func(o certs.Operator, names []https.Name) error { return o.Add(cmd.Context(), names, *noRedirect) })
}

func newHTTPSRenewCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "renew NAME...",
		Short: "Replace certificates before they are due",
		Long: `Order a new certificate with a new key for each name. The previous one is not revoked. Ordinary
renewals need no command, and Let's Encrypt issues only five certificates a week for a name.`,
		Example: "  registry https renew shop.example.com --wait 1m",
	}
	return onSites(app, cmd, func(o certs.Operator, names []https.Name) error { return o.Renew(cmd.Context(), names) })
}

func newHTTPSRmCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm NAME...", Aliases: []string{"remove", "delete"},
		Short: "Take certificates off the load balancers",
		Long: `Remove the upload that lists NAME, for all of its names. Without one, remove the CA's
certificate, and order no other. To change from an upload to the CA's certificate without a gap,
first run "https add" with --wait.`,
		Example: "  registry https rm old.example.com --wait 30s",
	}
	force := cmd.Flags().Bool("force", false, "also if the name is unknown, or redirected visitors or other names lose HTTPS")
	return onSites(app, cmd, func(o certs.Operator, names []https.Name) error { return o.Remove(cmd.Context(), names, *force) })
}

// onSites completes a command whose arguments are domain names.
func onSites(app *cli, cmd *cobra.Command, change func(certs.Operator, []https.Name) error) *cobra.Command {
	var flags changeFlags
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		names, err := parseSites(args)
		if err != nil {
			return &usageError{cmd: cmd, err: err}
		}
		o, err := flags.certifier(app, cmd)
		if err != nil {
			return err
		}
		return change(o, names)
	}
	cmd.ValidArgsFunction = completeFrom(app, &flags.overviewFlags, siteNames)
	settings.CommandLineOnly(cmd.Flags())
	flags.registerWait(cmd)
	flags.register(cmd.Flags())
	return cmd
}

func parseSites(args []string) (names []https.Name, err error) {
	if len(args) == 0 {
		return nil, errors.New("domain name required, such as shop.example.com")
	}
	for _, arg := range args {
		name, err := https.ParseName(arg)
		if err != nil {
			return nil, fmt.Errorf("invalid name %q: %w", arg, err)
		}
		if slices.Contains([]string{".pem", ".crt", ".key"}, path.Ext(arg)) {
			return nil, fmt.Errorf(`invalid name %q: must be a domain name; "registry https set" uploads files`, arg)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func siteNames(ctx context.Context, src snapshot.Source) (names []string, err error) {
	listing, err := certs.List(ctx, src)
	for _, site := range listing.Sites {
		names = append(names, string(site.Name))
	}
	return names, err
}

func newHTTPSLsCommand(app *cli) *cobra.Command {
	var flags changeFlags
	return flags.addTo(&cobra.Command{
		Use: "ls", Aliases: []string{"list"}, SuggestFor: []string{"status", "show"},
		Short:   "List certificates, with their load balancers and problems",
		Example: "  registry https ls",
		Args:    keyArgs(0, 0),
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, _ []string) error {
			listing, err := certs.List(cmd.Context(), src)
			if err != nil {
				return err
			}
			return printResult(app.stdout, flags.json, listing, certs.PrintListing)
		}),
	})
}
