package node

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// validateEnroll refuses a CA key without what its certificates need.
func (c *Config) validateEnroll() error {
	switch {
	case len(c.SharedURLs) > 0 && c.CAKey == "":
		return errors.New("--shared-url: needs --ca-key, because the nodes must be able to ask each other")
	case slices.ContainsFunc(c.SharedURLs, func(url string) bool { return !strings.HasPrefix(url, "https://") }):
		return errors.New("--shared-url: each URL must begin with https://")
	case c.CAKey == "":
		return nil
	case c.DefaultService != "" && enroll.CheckService(c.DefaultService) != nil:
		return fmt.Errorf("--default-service %.80q: must be the name of a service, such as web", c.DefaultService)
	case c.TLS.ClientCA == "" || c.Access == "":
		return errors.New("--ca-key: needs --tls-client-ca with the CA's certificate, and --access")
	case c.CertLifetime < enroll.MinLifetime:
		return fmt.Errorf("--cert-lifetime %v: must be at least %v", c.CertLifetime, enroll.MinLifetime)
	}
	return nil
}

// addSeeds adds the nodes that a joined node has met to those that it is told to join.
func (c *Config) addSeeds() {
	if c.CAKey == "" || !c.Gossip.isOn() {
		return
	}
	for _, seed := range enroll.Seeds(c.TLS.Cert) {
		if !slices.Contains(c.Gossip.Join, seed) {
			c.Gossip.Join = append(c.Gossip.Join, seed)
		}
	}
}

func (c *Config) checkCA() error {
	if c.CAKey == "" {
		return nil
	}
	_, err := enroll.ReadCA(c.TLS.ClientCA, c.CAKey)
	return err
}

// openEnroll lets machines join, if the node has the CA key.
func (n *Node) openEnroll(version string) error {
	if n.cfg.CAKey == "" {
		return nil
	}
	ca, err := enroll.ReadCA(n.cfg.TLS.ClientCA, n.cfg.CAKey)
	if err != nil {
		return named("--ca-key", err)
	}
	n.keyring, err = readKeyring(n.cfg.CAKey)
	if err != nil {
		return named("--ca-key", err)
	}
	o := enroll.Options{
		CA: ca, Lifetime: n.cfg.CertLifetime, Cert: n.cfg.TLS.Cert, Hosts: n.cfg.certHosts(), Store: n.store, Quota: n.quota, Log: n.log,
		Ready: n.readyToEnroll, Members: n.enrollMembers, Cluster: n.cfg.sharedByNodes, Audit: n.addToAudit,
		SharedURLs: n.cfg.SharedURLs, PeerTLS: n.peerTLS, DefaultService: n.cfg.DefaultService,
		BalancerRuns: n.expectBalancer, DataDir: n.cfg.DataDir, IsSelfIssued: n.cfg.isSelfIssued, Version: version,
	}
	n.enroll = enroll.NewService(o)
	n.access.Trust(n.enroll)
	return nil
}

// readyToEnroll returns why this node must not judge tokens or issue certificates now.
func (n *Node) readyToEnroll() error {
	if err := n.synced(); err != nil || n.cluster == nil {
		return err
	}
	return n.cluster.clock()
}

func (n *Node) enrollMembers() []enroll.Member {
	all := []enroll.Member{{Name: n.cfg.Name, URLs: n.cfg.Advertise, Gossip: n.GossipAddr()}}
	if n.cluster == nil {
		return all
	}
	for _, m := range n.cluster.others() {
		all = append(all, enroll.Member{Name: m.Name, URLs: m.ClientURLs, Gossip: strings.TrimPrefix(m.PeerURLs[0], "http://"), Missing: !m.MissingSince.IsZero()})
	}
	return all
}

// sharedByNodes returns what a new node gets from this one.
func (c *Config) sharedByNodes() (*enroll.Cluster, error) {
	if c.Gossip.KeyFile == "" {
		return nil, errors.New("this node has no --gossip-key-file, so no other node can join it")
	}
	caKey, err1 := smallfile.Read(c.CAKey)
	gossipKeys, err2 := smallfile.Read(c.Gossip.KeyFile)
	rules, err3 := smallfile.Read(c.Access)
	return &enroll.Cluster{
		Name: c.Gossip.Cluster, CAKey: string(caKey), GossipKeys: string(gossipKeys), Rules: string(rules), SecretPrefix: c.SecretPrefix, CertLifetime: c.CertLifetime,
	}, cmp.Or(err1, err2, err3)
}

// withEnroll serves the routes that need the CA key ahead of the API. They check their credentials themselves.
func (n *Node) withEnroll(api http.Handler, instrument func(route string, next http.Handler) http.Handler) http.Handler {
	if n.enroll == nil {
		return api
	}
	h := n.enroll.Handler(n.access.Refused)
	join, checkIn := instrument(enroll.JoinPath, h), instrument(enroll.CheckInPath, h)
	seal := instrument(client.SealKeyPath, http.HandlerFunc(n.sealSiteKeys))
	open := instrument(client.OpenKeysPath, http.HandlerFunc(n.openSiteKeys))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case enroll.JoinPath:
			join.ServeHTTP(w, r)
		case enroll.CheckInPath:
			checkIn.ServeHTTP(w, r)
		case client.SealKeyPath:
			seal.ServeHTTP(w, r)
		case client.OpenKeysPath:
			open.ServeHTTP(w, r)
		default:
			api.ServeHTTP(w, r)
		}
	})
}

// forgetNode removes a missing node from the members, and from those that the status expects.
func (n *Node) forgetNode(name string) bool {
	isForgotten := n.cluster.gossip.Forget(name)
	if isForgotten && n.enroll != nil {
		if err := n.enroll.ForgetNode(name); err != nil {
			n.log.Warn("failed to record that a node is forgotten; the status lists it as off", "name", name, "error", err)
		}
	}
	return isForgotten
}
