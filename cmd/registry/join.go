package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/cli/bootstrap"
	"rollcall/internal/cli/settings"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/realip"
	"rollcall/internal/security/enroll"
)

// The waits of a join without --wait.
const (
	// joinWait outlasts the name of a machine that has crashed.
	joinWait = 5 * time.Minute
	// entryWait is short, because the next line of a boot script may be the one that starts the service.
	entryWait = 30 * time.Second
)

func newJoinCommand(app *cli) *cobra.Command {
	var o bootstrap.JoinOptions
	var token, tokenFile, checkHost string
	var forgets bool
	cmd := &cobra.Command{
		Use:   "join ADDRESS[,ADDRESS] --token TOKEN",
		Short: "Join a cluster as a node, host or load balancer",
		Long: `Create a private key, get a certificate from a node at ADDRESS, write the settings and start
the service. The token decides the role. A host joins once for each service. A freshly
installed HAProxy or nginx gets a frontend. For one with your own configuration, run
"registry lbsync init" afterwards.

A host's join succeeds when its entry is up. If the service starts later, the agent still
registers it. The command is safe to repeat, also with a corrected --port, --route, --check,
--check-host, --check-header or --real-ip. It overwrites no other setting, and a refused join
changes nothing. It warns if the check only gets a redirect, or if it gets a cookie.

Exit codes: 2 if no node answers, 4 if it is refused, 5 if the host has joined but is not up.`,
		Example: `  registry join 10.0.0.1 --token rc-node-...
  registry join 10.0.0.1,10.0.0.2 --token rc-host-... --service web --port 8080 --check /health
  registry join 10.0.0.1 --token rc-host-... --docker
  registry join 10.0.0.1 --token rc-balancer-... --real-ip proxy-protocol=10.0.9.0/24`,
		Args: oneArg("the address of a node is required"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.Token, err = joinToken(token, tokenFile); err == nil {
				err = checkRoleFlags(app.origins, o.Token.Role)
			}
			if err == nil {
				o.RealIP, err = parseRealIP(o.RealIP)
			}
			if o.Wait < 0 {
				err = fmt.Errorf("--wait %v: must not be negative", o.Wait)
			}
			if err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			if forgets && o.Token.Role == pki.Balancer {
				o.Token.Role = pki.Forget
			}
			o.Nodes, o.Out = strings.Split(args[0], ","), app.stdout
			if o.EntryWait = o.Wait; !cmd.Flags().Changed("wait") {
				o.Wait, o.EntryWait = joinWait, entryWait
			}
			if cmd.Flags().Changed("check-host") {
				o.CheckHost = &checkHost
			}
			return bootstrap.Join(cmd.Context(), o)
		},
	}
	flags := cmd.Flags()
	registerBootstrap(flags, &o.Options)
	flags.StringVar(&token, "token", "", "join token")
	flags.StringVar(&tokenFile, "token-file", "", "file with the join token, which keeps it out of the process list")
	flags.StringVar(&o.Service, "service", "", "host: service to register in; load balancer: service for a new frontend (default the cluster's)")
	flags.Uint16Var(&o.Port, "port", 0, "host: port of the service")
	flags.StringVar(&o.Check, "check", "", "host: health check; an HTTP path, a URL or a command (default a TCP connection)")
	flags.StringVar(&checkHost, "check-host", "", "host: Host header of an HTTP check, such as shop.example.com (default from the URL)")
	flags.StringArrayVar(&o.CheckHeaders, "check-header", nil, `host: "Name: value" adds a header to an HTTP check, and "Name:" removes one; a new check has "X-Forwarded-Proto: https"`)
	flags.StringSliceVar(&o.RouteNames, "route", nil, "host: routes to create for the service if they are missing, such as shop.example.com/api")
	flags.StringVar(&o.Bind, "bind", "", "load balancer: address of a new frontend (default :80)")
	flags.StringVar(&o.RealIP, "real-ip", "",
		"load balancer: proxies that pass on the visitor's address; proxy-protocol=NETWORKS, HEADER=NETWORKS or none (default the cluster's)")
	flags.BoolVar(&forgets, "forget-only", false, `with a reusable load balancer token: join only to run "registry hooks --balancers"`)
	flags.BoolVar(&o.Docker, "docker", false, "host: register its containers with the label rollcall.service, for all services of the token")
	flags.DurationVar(&o.Wait, "wait", 0, "maximum time to wait for a node or a free name, and then for the host's entry; 0 waits for neither (default 5m and 30s)")
	return cmd
}

// parseRealIP returns the flag's value in the form in which it can be compared.
func parseRealIP(value string) (string, error) {
	if value == "" {
		return "", nil
	}
	source, err := realip.Parse(value)
	if err != nil {
		return "", fmt.Errorf("--real-ip: %w", err)
	}
	return source.String(), nil
}

func joinToken(token, file string) (enroll.Secret, error) {
	if token != "" {
		return enroll.ParseSecret(token)
	}
	if file == "" {
		return enroll.Secret{}, errors.New(`--token is required; "registry token create" on a node prints the whole command`)
	}
	text, err := smallfile.Read(file)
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
	{"docker", []pki.Role{pki.Host}},
	{"check", []pki.Role{pki.Host}},
	{"check-host", []pki.Role{pki.Host}},
	{"check-header", []pki.Role{pki.Host}},
	{"service", []pki.Role{pki.Host, pki.Balancer}},
	{"forget-only", []pki.Role{pki.Balancer}},
	{"bind", []pki.Role{pki.Balancer}},
	{"real-ip", []pki.Role{pki.Balancer}},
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
