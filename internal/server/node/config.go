package node

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/systemd"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/tlsfiles"
	"rollcall/registry/httpapi"
)

// Config configures a node. "registry serve" has a flag for each setting. Begin with [DefaultConfig]: a few defaults are not those
// of the zero value.
type Config struct {
	// Name is the name of the node, unique in the cluster. Default: the host's name.
	Name string
	// DataDir is the directory for what survives a restart. Default: all is in memory only.
	DataDir string
	// Resync sets aside what is in DataDir and takes everything from the other nodes.
	Resync bool
	// Listen is the HOST:PORT for clients; port 0 takes a free one. Default: 127.0.0.1:4001.
	Listen string
	// Listener replaces Listen in simulations. Its address is a [net.TCPAddr].
	Listener net.Listener
	// Advertise are the URLs under which clients reach the node. Default: made from Listen.
	Advertise []string
	// SharedURLs lead to any one of the nodes, as a Kubernetes Service does. Default: none.
	SharedURLs []string
	// CORS are the origins of web pages that may use the API, such as https://ui.example, or * for all. Default: none.
	CORS []string
	// MaxBody is the size of the largest request body in bytes. Default: 1 MiB.
	MaxBody int64
	// Limits bounds what clients may make the node hold and serve.
	Limits Limits
	// TLS has clients use https. Default: plain HTTP.
	TLS tlsfiles.Config
	// Access is the path of the file with the rules who may do what. Default: everybody may do everything.
	Access string
	// CAKey is the path of the key of the cluster's CA, whose certificate is in TLS.ClientCA. With it machines can join. Default: none.
	CAKey string
	// CertLifetime is that of the certificates that the node issues. Default: 90 days.
	CertLifetime time.Duration
	// DefaultService gets the requests without a route. Default: the first load balancer that joins decides.
	DefaultService string
	// AuditLog is the path of a file that gets a line for each change of a client. Default: none.
	AuditLog string
	// SecretPrefix are directories whose values are not in the audit log. With Access they are only for callers with "secrets: true".
	SecretPrefix []string
	// RenewalEvents makes each heartbeat an event, as with etcd. Default: watches see changes alone.
	RenewalEvents bool
	// NoFastPath leaves all requests to Go's net/http. Default: package fastpath answers the plain ones.
	NoFastPath bool
	// EtcdMetrics shows etcd's names on /metrics, too.
	EtcdMetrics bool
	// DebugListen is the HOST:PORT for profiles under /debug/pprof/. Default: none.
	DebugListen string
	// Gossip configures replication. Default: the node runs alone.
	Gossip GossipConfig
	// Lbsync is the path of an lbsync.yaml, for balancers on the same machine. Default: none.
	Lbsync string
	// Reload has lbsync.yaml read again, once for each value.
	Reload <-chan os.Signal
	// Notify sends the state of the node to systemd. Default: systemd gets no messages.
	Notify *systemd.Notifier
	// Collectors are metrics of what runs beside the node in this process.
	Collectors []prometheus.Collector
	// Faults are those of what runs beside the node in this process. Default: none.
	Faults *faults.Set

	isSelfIssued bool // see [enroll.SelfIssued]
}

const (
	defaultListen = "127.0.0.1:4001"
	// DefaultURL is the URL of a node with the default Listen, for programs on the same machine.
	DefaultURL = "http://" + defaultListen
)

// DefaultConfig is the configuration of a node without any flag.
func DefaultConfig() Config {
	return Config{
		Listen: defaultListen, MaxBody: httpapi.DefaultMaxBody, Limits: defaultLimits(), Gossip: GossipConfig{Cluster: DefaultCluster},
		CertLifetime: enroll.DefaultLifetime,
	}
}

// LargestBody is the most that a request may hold: what one node takes the others must
// take, too, and they refuse records above 9 MiB.
const LargestBody = 8 << 20

// Validate refuses settings that cannot work. Errors name the flags of "registry serve".
func (c *Config) Validate() error {
	if _, err := httpapi.NewOrigins(c.CORS); err != nil {
		return fmt.Errorf("--cors: %w", err)
	}
	if c.MaxBody < 1 || c.MaxBody > LargestBody {
		return fmt.Errorf("--max-body %d: must be from 1 to %d", c.MaxBody, int64(LargestBody))
	}
	if err := c.Limits.validate(c.MaxBody); err != nil {
		return err
	}
	if err := cmp.Or(checkURLs("--advertise", c.Advertise), checkURLs("--shared-url", c.SharedURLs)); err != nil {
		return err
	}
	c.placeSelfIssued()
	_, err := c.secretKeys()
	if err := cmp.Or(err, c.TLS.Validate(), c.validateEnroll(), c.Gossip.validate()); err != nil {
		return err
	}
	c.addSeeds()
	if c.Resync && (c.DataDir == "" || len(c.Gossip.Join) == 0) {
		return errors.New("--resync: needs --data-dir and --join, because all data is copied from other nodes")
	}
	return nil
}

func checkURLs(flag string, urls []string) error {
	for _, text := range urls {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return fmt.Errorf("%s %q: must be a URL such as http://10.0.0.1:4001", flag, text)
		}
	}
	return nil
}

// GossipConfig configures replication. A node with neither Listen nor Join runs alone.
type GossipConfig struct {
	// Listen is the HOST:PORT for other nodes, TCP and UDP. Default: 127.0.0.1:7946 with Join, else none.
	Listen string
	// Advertise is the HOST:PORT under which other nodes reach this one. Default: made from Listen.
	Advertise string
	// Join are the HOST:PORT of other nodes, which need not be up yet. A name may have many addresses.
	Join []string
	// KeyFile is the path of the file with the keys: base64 of 16, 24 or 32 bytes, one a line; the first one is used to
	// encrypt. It is read again when it changes. Default: gossip is not encrypted.
	KeyFile string
	// Cluster is the name of the cluster. Nodes of another one are kept out. Default: rollcall.
	Cluster string
	// ClusterID is the id that the cluster gets if it has none. Clusters with different ids refuse each other, also if they have
	// the same name. Default: the first nodes make one.
	ClusterID string

	// Transport and ClockSkew are for simulations. Default: the network, and the right time.
	Transport memberlist.NodeAwareTransport
	ClockSkew func() time.Duration
}

// DefaultGossipListen is where a node listens for others if it has only Join.
const DefaultGossipListen = "127.0.0.1:7946"

// DefaultCluster is the name of a cluster that is given none.
const DefaultCluster = "rollcall"

// isOn reports whether the node replicates at all.
func (c *GossipConfig) isOn() bool { return len(c.Join) > 0 || c.Listen != "" }

// validate refuses addresses that cannot be, and flags without effect.
func (c *GossipConfig) validate() error {
	c.Cluster = cmp.Or(c.Cluster, DefaultCluster)
	switch {
	case c.isOn():
	case c.KeyFile != "":
		return errors.New("--gossip-key-file: has no effect without --join or --gossip-listen")
	case c.Advertise != "":
		return errors.New("--gossip-advertise: has no effect without --join or --gossip-listen")
	default:
		return nil
	}
	c.Listen = cmp.Or(c.Listen, DefaultGossipListen)
	if err := cmp.Or(checkHostPort("--gossip-listen", c.Listen), checkHostPort("--gossip-advertise", c.Advertise)); err != nil {
		return err
	}
	for _, seed := range c.Join {
		if seed == "" {
			return errors.New("--join: empty address")
		}
		if err := checkHostPort("--join", seed); err != nil {
			return err
		}
	}
	return nil
}

// checkHostPort refuses what is no HOST:PORT; an empty address is none.
func checkHostPort(flag, addr string) error {
	if addr == "" {
		return nil
	}
	_, _, err := net.SplitHostPort(addr)
	return named(flag, err)
}
