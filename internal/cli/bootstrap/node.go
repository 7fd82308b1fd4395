package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/nodeurl"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// The usual ports of a node.
const (
	clientPort = nodeurl.DefaultPort
	gossipPort = "7946"
)

// startTimeout is how long a service may take to work. A node that finds no other one waits 10 seconds for them.
const startTimeout = 30 * time.Second

// NodeOptions are the addresses of a node.
type NodeOptions struct {
	// Addresses are IP addresses or DNS names for the certificate. Other machines use the first. Default: that of Listen, or the machine's own,
	// if possible a private one.
	Addresses []string
	// Listen is the HOST:PORT for clients. Default: 0.0.0.0:4001.
	Listen string
	// GossipListen is the HOST:PORT for other nodes. Default: port 7946 at the host of Listen.
	GossipListen string
}

var dnsName = regexp.MustCompile(`^[a-zA-Z0-9_]([a-zA-Z0-9_.-]{0,251}[a-zA-Z0-9])?$`)

// complete fills in the defaults. peer is the host of a node to join, or empty.
func (o *NodeOptions) complete(ctx context.Context, peer string) error {
	o.Listen = cmp.Or(o.Listen, "0.0.0.0:"+clientPort)
	host, _, _ := net.SplitHostPort(o.Listen)
	o.GossipListen = cmp.Or(o.GossipListen, net.JoinHostPort(cmp.Or(host, "0.0.0.0"), gossipPort))
	for flag, address := range map[string]string{"--listen": o.Listen, "--gossip-listen": o.GossipListen} {
		if port, err := strconv.ParseUint(portOf(address), 10, 16); err != nil || port == 0 {
			return fmt.Errorf("invalid %s %q: must be HOST:PORT", flag, address)
		}
		if host, _, _ := net.SplitHostPort(address); isDebianAlias(ctx, host) {
			return fmt.Errorf("%s %s: that is 127.0.1.1 on this machine, which no other one reaches; use the address of a network interface", flag, address)
		}
	}
	for _, address := range o.Addresses {
		if ip := net.ParseIP(address); ip.IsUnspecified() || ip == nil && !dnsName.MatchString(address) {
			return fmt.Errorf("invalid --address %q: must be an IP address or a DNS name of this machine, without a port", address)
		}
	}
	return o.chooseAddress(ctx, peer)
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // An invalid address has no port.
	return port
}

func (o *NodeOptions) url() string {
	return "https://" + net.JoinHostPort(o.Addresses[0], portOf(o.Listen))
}

// certAddresses returns all that clients may call the node, the preferred ones first.
func (m *machine) certAddresses() (all []string) {
	others := []string{"localhost", "127.0.0.1", "::1"}
	if dnsName.MatchString(m.Name) {
		others = append(others, m.Name)
	}
	if m.Node.boundHost() == "" {
		others = append(others, enroll.OwnAddresses()...)
	}
	for _, address := range slices.Concat(m.Node.Addresses, others) {
		if !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

func (m *machine) dataDir() string { return m.path("var/lib/rollcall/registry") }

// checkNodeFlags returns an error for addresses that a node has not joined with. Call it before [NodeOptions.complete].
func (m *machine) checkNodeFlags(mayMove bool) error {
	if m.joined == nil {
		return nil
	}
	path, advertised := m.etc("registry.yaml"), ""
	if len(m.Node.Addresses) > 0 && !mayMove {
		advertised = "https://" + net.JoinHostPort(m.Node.Addresses[0], "")
	}
	return errors.Join(checkFlag(path, "--address", advertised), checkFlag(path, "--listen", m.Node.Listen), checkFlag(path, "--gossip-listen", m.Node.GossipListen))
}

// checkNode returns why this machine cannot become a node.
func (m *machine) checkNode(ctx context.Context) error {
	paths := []string{m.etc("ca.key"), m.etc("gossip.keys"), m.etc("access.yaml")}
	if _, isPackaged := m.packagedSettings(); !isPackaged {
		paths = append(paths, m.etc("registry.yaml"))
	}
	if err := m.checkAbsent(paths...); err != nil || m.joined != nil {
		return err
	}
	var lc net.ListenConfig
	for flag, address := range map[string]string{"--listen": m.Node.Listen, "--gossip-listen": m.Node.GossipListen} {
		l, err := lc.Listen(ctx, "tcp", address)
		if err != nil {
			return fmt.Errorf("%w; stop what uses the port, or choose another address with %s", err, flag)
		}
		l.Close()
	}
	return nil
}

// packagedSettings reports whether registry.yaml exists and has only the settings that the package comes with, and returns its comments.
func (m *machine) packagedSettings() (comments string, ok bool) {
	text, err := smallfile.Read(m.etc("registry.yaml"))
	for line := range strings.Lines(string(text)) {
		switch trimmed := strings.TrimSpace(line); {
		case strings.HasPrefix(trimmed, "#"):
			comments += trimmed + "\n"
		case trimmed != "" && trimmed != "data_dir: /var/lib/rollcall/registry" && trimmed != "listen: 127.0.0.1:4001":
			return "", false
		}
	}
	return comments, err == nil
}

// checkNoData returns an error if the machine has the data of a node that was set up in another way. A join would merge it into the cluster.
func (m *machine) checkNoData() error {
	entries, err := os.ReadDir(m.dataDir())
	switch {
	case m.hasKey, errors.Is(err, fs.ErrNotExist):
		return nil
	case len(entries) > 0:
		return fmt.Errorf("%s holds the data of another registry; move it away to join", m.dataDir())
	}
	return err
}

// nodeFiles returns the files of a node. seeds are the gossip addresses of the others.
func (m *machine) nodeFiles(cluster *enroll.Cluster, seeds []string) []file {
	comments, isPackaged := m.packagedSettings()
	tls := m.tls()
	settings := comments + setting("name", m.Name) + setting("data_dir", m.dataDir()) + "\n" +
		setting("listen", m.Node.Listen) + list("advertise", []string{m.Node.url()}) +
		setting("tls_cert", tls.Cert) + setting("tls_key", tls.Key) + setting("tls_client_ca", tls.CACert) +
		setting("ca_key", m.etc("ca.key")) + setting("cert_lifetime", cluster.CertLifetime.String()) +
		setting("access", m.etc("access.yaml")) + list("secret_prefix", cluster.SecretPrefix) + "\n" +
		setting("cluster", cluster.Name) + setting("gossip_listen", m.Node.GossipListen) +
		setting("gossip_advertise", net.JoinHostPort(m.Node.Addresses[0], portOf(m.Node.GossipListen))) +
		setting("gossip_key_file", m.etc("gossip.keys")) + list("join", seeds)
	return []file{
		{path: m.etc("ca.key"), content: cluster.CAKey, mode: secretMode},
		{path: m.etc("gossip.keys"), content: cluster.GossipKeys, mode: secretMode},
		{path: m.etc("access.yaml"), content: cluster.Rules, mode: secretMode},
		{path: m.etc("registry.yaml"), content: settings, mode: publicMode, replaces: isPackaged},
	}
}

// startNode starts the node, and waits until it serves and knows a number of others. It returns the node's view of the cluster and a client
// of it, or nil with NoStart.
func (m *machine) startNode(ctx context.Context, others int) (view *enroll.Answer, c *client.Client, err error) {
	s := ownService("rollcall-registry", keep, "serve", "--config="+m.etc("registry.yaml"))
	if m.hasMoved {
		s.onChange = restart
	}
	if err := m.start(ctx, s); err != nil || m.NoStart {
		return nil, nil, err
	}
	err = await(ctx, startTimeout, func() error {
		if view, err = m.askSelf(ctx); err != nil {
			return cmp.Or(m.checkRunning(ctx, s), err)
		}
		if len(view.Nodes) <= others {
			return fmt.Errorf("the node has found no other one; open TCP and UDP port %s between the nodes in the firewall", portOf(view.Nodes[0].Gossip))
		}
		if c, err = m.client(view.Nodes[0].URLs); err != nil {
			return err
		}
		if _, err = (enroll.Admin{Client: c}).Tokens(ctx); err == nil {
			view, err = m.askSelf(ctx) // It has recorded its addresses by now.
		}
		return err
	})
	if err != nil {
		return nil, nil, m.failed(ctx, s, err)
	}
	if flags := m.credentialFlags(); flags != "" {
		m.say("%s has other credentials. For the administrator's, add to commands:%s", m.etc("client.yaml"), flags)
	}
	return view, c, nil
}

// gossipTime is how long the other nodes get to hear of one that has started.
const gossipTime = 3 * time.Second

// awaitOthers waits until other nodes list this one as alive, so that a script's next command there does not find it missing. A node that
// does not answer is no fault of this one.
func (m *machine) awaitOthers(ctx context.Context, others []enroll.Member) {
	var group sync.WaitGroup
	defer group.Wait()
	for _, other := range others {
		group.Go(func() {
			if c, err := m.client(other.URLs); err == nil {
				defer c.Close()
				awaitListed(ctx, c, m.Name)
			}
		})
	}
}

// awaitListed returns when a node lists another one as alive, when it fails to answer, or after gossipTime.
func awaitListed(ctx context.Context, c *client.Client, name string) {
	ctx, cancel := context.WithTimeout(ctx, gossipTime)
	defer cancel()
	isAlive := func(m client.Member) bool { return m.Name == name && m.MissingSince.IsZero() }
	_ = await(ctx, gossipTime, func() error { // The join has succeeded either way.
		if cluster, err := c.Members(ctx); err == nil && !slices.ContainsFunc(cluster.Members, isAlive) {
			return errors.New("not listed yet")
		}
		return nil
	})
}

// askSelf checks in at this node, whose URLs the cluster knows.
func (m *machine) askSelf(ctx context.Context) (*enroll.Answer, error) {
	view, err := enroll.CheckIn(ctx, m.tls(), m.endpoints())
	if err != nil || view.Nodes[0].Name == m.Name {
		return view, err
	}
	i := slices.IndexFunc(view.Nodes, func(n enroll.Member) bool { return n.Name == m.Name })
	if i < 0 {
		return nil, fmt.Errorf("node %s does not know this one; open the gossip port (TCP and UDP) between the nodes in the firewall", view.Nodes[0].Name)
	}
	return enroll.CheckIn(ctx, m.tls(), view.Nodes[i].URLs)
}
