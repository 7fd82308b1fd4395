package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/bootstrap"
	"rollcall/internal/enroll"
	"rollcall/internal/pki"
	"rollcall/internal/settings"
)

func newJoinCommand(app *cli) *cobra.Command {
	var o bootstrap.JoinOptions
	var token, tokenFile string
	cmd := &cobra.Command{
		Use:   "join ADDRESS[,ADDRESS] --token TOKEN",
		Short: "Join a cluster as a node, host or load balancer",
		Long: `Create a private key, get a certificate from a node at ADDRESS, write the settings and start
the service. The token decides the role. A host joins once for each service. An HAProxy
without frontends gets one; for other load balancers, run "registry lbsync init" afterwards.

It overwrites none of your files, and is safe to repeat. A refused join changes nothing.
Exit codes: 2 if no node answers, 4 if it is refused.`,
		Example: `  registry join 10.0.0.1 --token rc-node-...
  registry join 10.0.0.1,10.0.0.2 --token rc-host-... --service web --port 8080 --check /health`,
		Args: oneArg("the address of a node is required"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.Token, err = joinToken(token, tokenFile); err == nil {
				err = checkRoleFlags(app.origins, o.Token.Role)
			}
			if err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			o.Nodes, o.Out = strings.Split(args[0], ","), app.stdout
			return bootstrap.Join(cmd.Context(), o)
		},
	}
	flags := cmd.Flags()
	registerBootstrap(flags, &o.Options)
	flags.StringVar(&token, "token", "", "join token")
	flags.StringVar(&tokenFile, "token-file", "", "file with the join token, which keeps it out of the process list")
	flags.StringVar(&o.Service, "service", "", "host: service to register in; load balancer: service for a new frontend (default the token's)")
	flags.Uint16Var(&o.Port, "port", 0, "host: port of the service")
	flags.StringVar(&o.Check, "check", "", "host: health check; an HTTP path, a URL or a command (default a TCP connection)")
	flags.StringSliceVar(&o.RouteNames, "route", nil, "host: routes to create for the service if they are missing, such as shop.example.com/api")
	flags.StringVar(&o.Bind, "bind", "", "load balancer: address of a new frontend (default :80)")
	return cmd
}

func joinToken(token, file string) (enroll.Secret, error) {
	if token != "" {
		return enroll.ParseSecret(token)
	}
	if file == "" {
		return enroll.Secret{}, errors.New(`--token is required; "registry token create" on a node prints the whole command`)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return enroll.Secret{}, fmt.Errorf("--token-file: %w", err)
	}
	return enroll.ParseSecret(string(text))
}

// roleFlags are the flags of join that are only for some roles.
var roleFlags = []struct {
	name  string
	roles []pki.Role
}{
	{"address", []pki.Role{pki.Node}},
	{"listen", []pki.Role{pki.Node}},
	{"gossip-listen", []pki.Role{pki.Node}},
	{"port", []pki.Role{pki.Host}},
	{"check", []pki.Role{pki.Host}},
	{"service", []pki.Role{pki.Host, pki.Balancer}},
	{"bind", []pki.Role{pki.Balancer}},
}

// checkRoleFlags refuses flags of another role than the token's: a host that is given a node's token must not become a node.
func checkRoleFlags(origins settings.Origins, role pki.Role) error {
	for _, f := range roleFlags {
		if origins[f.name].Source == settings.Flag && role.IsMachine() && !slices.Contains(f.roles, role) {
			return fmt.Errorf("--%s is for a %s, but the token is for a %s", f.name, f.roles[0], role)
		}
	}
	return nil
}
