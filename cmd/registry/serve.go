package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/node"
	"rollcall/internal/settings"
	"rollcall/internal/systemd"
	"rollcall/internal/tlsfiles"
)

func newServeCommand(app *cli) *cobra.Command {
	cfg := node.DefaultConfig()
	var checkOnly bool
	var queueURL string
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a registry node",
		Long: `Run a registry node: it serves etcd's v2 keys API to hosts, load balancers and people, with
/metrics, /livez and /readyz beside it.

With --join nodes replicate: any of them takes writes and answers reads. List all nodes on
each of them, and start them in any order. Without --join and --gossip-listen the node runs
alone.

With --data-dir everything is back after a restart. If the directory is damaged, the node
says so and does not start; with --resync it takes everything from the others.

With --config the settings come from a YAML file whose keys are the flags, with _ for -;
flags and the environment win. --check-config says whether all is well with them, and
"registry config" which value each has and why.

With --lbsync the node also does what "registry lbsync" does, for load balancers on the same
machine. It follows itself unless the file names endpoints. SIGHUP reads the file again.`,
		Args: keyArgs(0, 0),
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
	flags.StringVar(&queueURL, "hooks-queue", "", `URL of an SQS queue with messages of autoscaling groups, as for "registry hooks" (default none)`)
	flags.BoolVar(&checkOnly, "check-config", false, "only check flags, environment and all files that they name, and end")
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
	flags.StringVar(&c.Name, "name", c.Name, "name of the node, unique in the cluster (default the host's name)")
	flags.StringVar(&c.DataDir, "data-dir", c.DataDir, "directory for what survives a restart (default none: all is in memory only)")
	flags.BoolVar(&c.Resync, "resync", c.Resync, "set aside what is in the data directory and take everything from the other nodes")
	flags.StringVar(&c.Listen, "listen", c.Listen, "HOST:PORT for clients")
	flags.StringSliceVar(&c.Advertise, "advertise", c.Advertise, "URL[,URL] under which clients reach the node (default made from --listen; give it when that is 0.0.0.0)")
	flags.StringSliceVar(&c.CORS, "cors", c.CORS, "origins of web pages that may read and write here, such as https://ui.example, or * for all (default none)")
	flags.BoolVar(&c.RenewalEvents, "renewal-events", c.RenewalEvents, "make each heartbeat an event, to the letter as etcd; every one then wakes all watches")
	flags.BoolVar(&c.NoFastPath, "no-fast-path", c.NoFastPath, "leave all requests to Go's net/http, as with TLS: a heartbeat then takes 1.5 times the processor time")
	flags.Int64Var(&c.MaxBody, "max-body", c.MaxBody, "largest request body in bytes")
	flags.BoolVar(&c.EtcdMetrics, "etcd-metrics", c.EtcdMetrics, "show etcd's names on /metrics, too, for dashboards made for etcd")
	flags.StringVar(&c.DebugListen, "debug-listen", c.DebugListen, "HOST:PORT for profiles under /debug/pprof/ (default none)")
	flags.StringVar(&c.Lbsync, "lbsync", c.Lbsync, "path of an lbsync.yaml: keep HAProxy and nginx of this machine in step, too (default none)")
	registerAccess(flags, c)
	registerTLS(flags, &c.TLS)
	registerLimits(flags, &c.Limits)
	registerGossip(flags, &c.Gossip)
}

func registerAccess(flags *pflag.FlagSet, c *node.Config) {
	flags.StringVar(&c.Access, "access", "", "YAML file with the rules who may do what; reloaded when it changes (default none: everybody may do everything)")
	flags.StringVar(&c.AuditLog, "audit-log", "", "file that gets a line of JSON for each change of a client; it is rotated (default none)")
	flags.StringSliceVar(&c.SecretPrefix, "secret-prefix", nil, "directories whose values are not in the audit log, and with --access only for callers with secrets: true (default none)")
}

func registerGossip(flags *pflag.FlagSet, c *node.GossipConfig) {
	flags.StringVar(&c.Listen, "gossip-listen", "", "HOST:PORT for other nodes, TCP and UDP (default "+node.DefaultGossipListen+" with --join, else none)")
	flags.StringVar(&c.Advertise, "gossip-advertise", "", "HOST:PORT under which other nodes reach this one (default made from --gossip-listen)")
	flags.StringSliceVar(&c.Join, "join", nil, "HOST:PORT[,HOST:PORT] of other nodes; a name may have many addresses, nodes need not be up yet")
	flags.StringVar(&c.KeyFile, "gossip-key-file", "", "file with the keys for gossip: base64 of 16, 24 or 32 bytes, one a line, the first is used; reloaded when it changes (default none: gossip is not encrypted)")
	flags.StringVar(&c.Cluster, "cluster", c.Cluster, "name of the cluster; nodes of another are kept out")
	flags.StringVar(&c.ClusterID, "cluster-id", "", "id of the cluster if it has none yet; nodes of another are kept out (default the first nodes make one)")
}

func registerLimits(flags *pflag.FlagSet, c *node.Limits) {
	s, clients := &c.Store, &c.Clients
	flags.IntVar(&s.Value, "max-value", s.Value, "largest value in bytes (default what --max-body permits)")
	flags.IntVar(&s.Key, "max-key", s.Key, "longest new key in bytes")
	flags.IntVar(&s.Depth, "max-depth", s.Depth, "most segments of a new key")
	flags.IntVar(&s.Entries, "max-entries", s.Entries, "most keys and directories; 0 for no limit")
	flags.IntVar(&s.Pool, "max-pool", s.Pool, "entries in a directory at which a client that holds many leases adds no more; 0 for no limit")
	flags.Int64Var(&s.Bytes, "max-bytes", s.Bytes, "most bytes of all keys and values; 0 for no limit")
	flags.IntVar(&s.Removals, "max-removals", s.Removals, "removed keys remembered at which no new keys are made; 0 for no limit")
	flags.IntVar(&s.Watches, "max-watches", s.Watches, "most watches that wait; 0 for no limit")
	flags.IntVar(&clients.WatchesPerClient, "max-watches-per-client", clients.WatchesPerClient, "most watches of one client address that wait (default 0, no limit)")
	flags.Float64Var(&clients.Rate, "max-rate", clients.Rate, "requests for keys a second and client address; heartbeats and removals go on above it (default 0, no limit)")
	flags.Int64Var(&clients.Answers, "max-answers", 0, "most bytes of large answers that are being sent (default a quarter of GOMEMLIMIT, at most 256 MiB)")
	flags.IntVar(&clients.Connections, "max-connections", clients.Connections, "open connections of clients at which idle ones are closed for new ones; 0 for no limit")
}

func registerTLS(flags *pflag.FlagSet, c *tlsfiles.Config) {
	flags.StringVar(&c.Cert, "tls-cert", "", "PEM file with the node's certificate and its chain: clients then use https; reloaded when it changes and on SIGHUP (default none: plain HTTP)")
	flags.StringVar(&c.Key, "tls-key", "", "PEM file with the key of --tls-cert; reloaded with it")
	flags.StringVar(&c.ClientCA, "tls-client-ca", "", "PEM file with authorities: clients need a certificate of one of them, but for probes and metrics; reloaded when it changes and on SIGHUP (default none)")
}
