package main

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/cli/settings"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

func newInitCommand(app *cli) *cobra.Command {
	var o setup.Options
	cmd := &cobra.Command{
		Use:   "init [FILE]",
		Short: "Generate lbsync.yaml for your HAProxy or nginx",
		Long: `Read your haproxy.cfg or nginx.conf, and generate lbsync.yaml and the file that lbsync
manages, with a new backend for each of yours. HAProxy or nginx validates the result. The
files are shown first, and written only after you confirm. Your own configuration is not
changed: a copy beside it has the changes, and one step installs it or rolls it back.

A new HAProxy without frontends or backends gets a frontend on --bind, in frontend.cfg, that
sends requests to the hosts in /services/SERVICE. A line appended to /etc/default/haproxy
loads the new files. With HAProxy 2.6 or later, that frontend follows routes. An nginx with
only its welcome page gets such a frontend in conf.d/frontend.conf, and that page is disabled.

--routes adds the rules for "registry route set" to your own frontends or server blocks. If
lbsync.yaml exists, it writes nothing, and prints the lines to add to each file.

FILE defaults to /etc/haproxy/haproxy.cfg, then /etc/nginx/nginx.conf. It can be a directory
that HAProxy loads. The endpoints and credentials are written into lbsync.yaml. Without a
terminal, nothing is written unless you pass --yes.`,
		Example: `  registry lbsync init
  registry lbsync init --routes
  registry lbsync init --service shop --bind :8080 --endpoints https://10.0.0.1:4001 --cacert /etc/rollcall/ca.pem
  registry lbsync init --endpoints http://10.0.0.1:4001,http://10.0.0.2:4001 /etc/haproxy/haproxy.cfg`,
		Args: keyArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.File, o.Out = append(args, "")[0], app.stdout
			if isTerminal(app.stdin) {
				o.In = app.stdin
			}
			if err := adoptCredentials(&o, app.origins); err != nil {
				return err
			}
			conf, err := o.TLS.Config()
			if err != nil {
				return err
			}
			options := client.Options{Timeout: time.Second, Rounds: 1, TLS: conf, Token: client.TokenFile(o.TokenFile)}
			if o.Registry, err = client.New(o.Endpoints, options); err != nil {
				return err
			}
			return setup.Run(cmd.Context(), o)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.Config, "config", "/etc/rollcall/lbsync.yaml", "path of the lbsync.yaml to write")
	flags.StringSliceVar(&o.Endpoints, "endpoints", []string{defaultEndpoint}, usageEndpoints)
	settings.StoreEndpoints(flags)
	flags.BoolVar(&o.Yes, "yes", false, "write the files without asking for confirmation")
	flags.BoolVar(&o.Routes, "routes", false, "add the rules and keys for routes")
	flags.StringVar(&o.Name, "name", "", "name of this load balancer in its reports (default the hostname)")
	flags.StringVar(&o.Service, "service", "web", "for a new load balancer: the service that receives the frontend's requests")
	flags.StringVar(&o.Bind, "bind", ":80", "for a new load balancer: [IP]:PORT of the frontend")
	registerCredentials(flags, &o.TLS, &o.TokenFile)
	return cmd
}

// adoptCredentials derives from the credentials whether the cluster is a joined one, and the load balancer's name in it.
func adoptCredentials(o *setup.Options, origins settings.Origins) error {
	if id, joined := enroll.Joined(o.TLS.Cert); joined {
		// The client settings of a machine with several roles have the certificate of only one.
		dir := filepath.Join(o.TLS.Cert, "..", "..", string(pki.Balancer))
		cert, key := filepath.Join(dir, filepath.Base(o.TLS.Cert)), filepath.Join(dir, filepath.Base(o.TLS.Key))
		if balancer, found := enroll.Joined(cert); found && origins["cert"].Source == settings.File {
			id, o.TLS.Cert, o.TLS.Key = balancer, cert, key
		}
		o.Name, o.Joined = cmp.Or(o.Name, id.Name), true
	}
	token, err := smallfile.Read(o.TokenFile)
	if errors.Is(err, fs.ErrNotExist) { // There is none, or it is installed later.
		return nil
	}
	if _, invalid := enroll.ParseSecret(string(token)); invalid == nil {
		o.Joined = true
	}
	return err
}
