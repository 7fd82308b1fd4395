package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/systemd"
	"rollcall/internal/cli/settings"
	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/server/node"
)

func newServeCommand(app *cli) *cobra.Command {
	cfg := node.DefaultConfig()
	var checkOnly bool
	var queueURL string
	cmd := &cobra.Command{
		Use:        "serve",
		SuggestFor: []string{"agent", "server", "start", "run"},
		Short:      "Run a registry node",
		Long: `Run a registry node. It serves the etcd v2 keys API, /metrics, /livez and /readyz.

For high availability, list all nodes in --join on each node, and start them in any order.
Every node accepts reads and writes. Without --join and --gossip-listen the node runs alone.

A node with a corrupt --data-dir does not start; --resync recovers it from the other nodes.

With --ca-key and without --tls-cert, the node issues its own certificate at each start, into
the directory "tls" of --data-dir.

--config reads these flags from a YAML file, with _ for -. Flags and environment variables
override it; "registry config" shows the result.

With --lbsync, the node also runs lbsync, against itself unless the file has endpoints.
SIGHUP reloads that file.`,
		Example: "  registry serve --data-dir /var/lib/rollcall/registry --join 10.0.0.1:7946,10.0.0.2:7946",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cfg.Validate(); err != nil {
				return &usageError{cmd: cmd, err: app.origins.Locate(err)}
			}
			if checkOnly {
				return app.reportCheck(nodeNeeds(cmd.Flags()), cfg.Check)
			}
			if cfg.Lbsync != "" {
				reload, stop := hangups()
				defer stop()
				cfg.Reload = reload
			}
			if cfg.TLS.IsOn() {
				reload, stop := hangups()
				defer stop()
				cfg.TLS.Reload = reload
			}
			cfg.Notify = systemd.New(app.lookup, app.log)
			return runNode(cmd.Context(), app, cfg, queueURL)
		},
	}
	settings.AddFile(cmd)
	flags := cmd.Flags()
	flags.StringVar(&queueURL, "hooks-queue", "", `URL of an SQS queue with lifecycle hooks, as for "registry hooks" (default none)`)
	flags.BoolVar(&checkOnly, "check-config", false, "validate flags, environment and all referenced files, and exit")
	registerServe(flags, &cfg)
	return cmd
}

// hangups returns the channel on which each SIGHUP arrives until stop is called.
func hangups() (c <-chan os.Signal, stop func()) {
	signals := make(chan os.Signal, 1) // One reload is enough for several signals.
	signal.Notify(signals, syscall.SIGHUP)
	return signals, func() { signal.Stop(signals) }
}

// registerServe adds the flags of a node. They fill its configuration, whose values are the defaults.
func registerServe(flags *pflag.FlagSet, c *node.Config) {
	flags.StringVar(&c.Name, "name", c.Name, "node name, unique in the cluster (default the hostname)")
	flags.StringVar(&c.DataDir, "data-dir", c.DataDir, "directory for persistent data (default none: in memory only)")
	flags.BoolVar(&c.Resync, "resync", c.Resync, "move the data directory's contents aside and copy all data from the other nodes")
	flags.StringVar(&c.Listen, "listen", c.Listen, "HOST:PORT for clients")
	flags.StringSliceVar(&c.Advertise, "advertise", c.Advertise, "URL[,URL] at which clients reach the node (default from --listen; set it if that is 0.0.0.0)")
	flags.StringSliceVar(&c.SharedURLs, "shared-url", nil,
		"URL[,URL] that leads to any one of the nodes, as a Kubernetes Service does; machines join at the first (default none)")
	flags.StringSliceVar(&c.CORS, "cors", c.CORS, "origins allowed to read and write (CORS), such as https://ui.example, or * for all (default none)")
	flags.BoolVar(&c.RenewalEvents, "renewal-events", c.RenewalEvents, "emit an event for each heartbeat, exactly as etcd does; each one wakes all watches")
	flags.BoolVar(&c.NoFastPath, "no-fast-path", c.NoFastPath, "serve all requests with Go's net/http, which takes more CPU time and memory")
	flags.Int64Var(&c.MaxBody, "max-body", c.MaxBody, "maximum request body size in bytes")
	flags.BoolVar(&c.EtcdMetrics, "etcd-metrics", c.EtcdMetrics, "also export etcd's metric names, for etcd dashboards")
	flags.StringVar(&c.DebugListen, "debug-listen", c.DebugListen, "HOST:PORT for profiles under /debug/pprof/ (default none)")
	flags.StringVar(&c.Lbsync, "lbsync", c.Lbsync, "path of an lbsync.yaml: also keep the local HAProxy and nginx in sync (default none)")
	flags.StringVar(&c.DefaultService, "default-service", "",
		"with --ca-key: service for requests without a route, for joins and the status (default the first joined load balancer's)")
	registerAccess(flags, c)
	registerTLS(flags, &c.TLS)
	registerLimits(flags, &c.Limits)
	registerGossip(flags, &c.Gossip)
}

func registerAccess(flags *pflag.FlagSet, c *node.Config) {
	flags.StringVar(&c.Access, "access", "", "YAML file with the access rules; reloaded on change (default none: no access control)")
	flags.StringVar(&c.AuditLog, "audit-log", "", "file for a JSON audit log of client changes; rotated automatically (default none)")
	flags.StringVar(&c.CAKey, "ca-key", "", "PEM file with the key of the CA in --tls-client-ca; enables joins and certificate renewal (default none)")
	flags.DurationVar(&c.CertLifetime, "cert-lifetime", c.CertLifetime, "lifetime of the certificates that this node issues; they renew after a third of it")
	flags.StringSliceVar(&c.SecretPrefix, "secret-prefix", nil,
		"directories whose values are left out of the audit log and, with --access, require read_secrets or secrets: true (default none)")
}

func registerGossip(flags *pflag.FlagSet, c *node.GossipConfig) {
	flags.StringVar(&c.Listen, "gossip-listen", "", "HOST:PORT for other nodes, TCP and UDP (default "+node.DefaultGossipListen+" with --join, else none)")
	flags.StringVar(&c.Advertise, "gossip-advertise", "", "HOST:PORT at which other nodes reach this one (default from --gossip-listen)")
	flags.StringSliceVar(&c.Join, "join", nil, "HOST:PORT[,HOST:PORT] of other nodes, which need not be up yet; a DNS name may have several addresses")
	flags.StringVar(&c.KeyFile, "gossip-key-file", "",
		"file with gossip encryption keys, one per line: base64 of 16, 24 or 32 bytes; the first encrypts; reloaded on change (default none: no encryption)")
	flags.StringVar(&c.Cluster, "cluster", c.Cluster, "cluster name; nodes with another name are rejected")
	flags.StringVar(&c.ClusterID, "cluster-id", "", "cluster ID, unless one is stored; nodes with another ID are rejected (default generated by the first nodes)")
}

func registerLimits(flags *pflag.FlagSet, c *node.Limits) {
	s, clients := &c.Store, &c.Clients
	flags.IntVar(&s.Value, "max-value", s.Value, "maximum value size in bytes (default limited by --max-body)")
	flags.IntVar(&s.Key, "max-key", s.Key, "maximum length of a new key in bytes")
	flags.IntVar(&s.Depth, "max-depth", s.Depth, "maximum number of segments in a new key")
	flags.IntVar(&s.Entries, "max-entries", s.Entries, "maximum number of keys and directories; 0 for no limit")
	flags.IntVar(&s.Pool, "max-pool", s.Pool, "directory size at which a client with many leases cannot add entries; 0 for no limit")
	flags.Int64Var(&s.Bytes, "max-bytes", s.Bytes, "maximum total size of keys and values in bytes; 0 for no limit")
	flags.IntVar(&s.Removals, "max-removals", s.Removals, "number of tombstones (removed keys) at which new keys are refused; 0 for no limit")
	flags.IntVar(&s.Watches, "max-watches", s.Watches, "maximum number of open watches; 0 for no limit")
	flags.IntVar(&clients.WatchesPerClient, "max-watches-per-client", clients.WatchesPerClient, "maximum open watches per client address (default 0, no limit)")
	flags.Float64Var(&clients.Rate, "max-rate", clients.Rate,
		"rate limit for key requests per second and client address; heartbeats and removals are exempt (default 0, no limit)")
	flags.Int64Var(&clients.Answers, "max-answers", 0, "maximum total bytes of large responses in flight (default a quarter of GOMEMLIMIT, at most 256 MiB)")
	flags.IntVar(&clients.Connections, "max-connections", clients.Connections,
		"number of client connections at which idle ones are closed for new ones; 0 for no limit")
}

func registerTLS(flags *pflag.FlagSet, c *tlsfiles.Config) {
	flags.StringVar(&c.Cert, "tls-cert", "",
		"PEM file with the node's certificate chain; enables HTTPS; reloaded on change and on SIGHUP (default none: plain HTTP)")
	flags.StringVar(&c.Key, "tls-key", "", "PEM file with the private key of --tls-cert; reloaded with it")
	flags.StringVar(&c.ClientCA, "tls-client-ca", "",
		"PEM file with the CAs for client certificates (mTLS), required except for probes and metrics; reloaded on change and on SIGHUP (default none)")
}
