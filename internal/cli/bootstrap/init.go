package bootstrap

import (
	"cmp"
	"context"
	"crypto/rand"
	_ "embed" // for the rules
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

//go:embed access.yaml
var defaultRules string

// secretsDir is secret in a new cluster. Nodes that join take the setting over.
const secretsDir = "/creds"

// InitOptions configure [Init].
type InitOptions struct {
	Options
	// Services are those that the token for hosts is for. At least one.
	Services []string
	// CertLifetime is that of the cluster's certificates.
	CertLifetime time.Duration
}

// How long the tokens of [Init] are valid. A node's token gives away the CA key, so it expires sooner.
const (
	nodeTokenTTL  = time.Hour
	otherTokenTTL = 24 * time.Hour
)

// Init sets up the first node, and returns invitations for nodes, hosts and load balancers. On a node it only makes new invitations.
// With NoStart it returns none.
func Init(ctx context.Context, o InitOptions) ([]Invitation, error) {
	tokens := []inventory.Token{{Role: pki.Node}, {Role: pki.Host, Services: o.Services}, {Role: pki.Balancer, Services: o.Services}}
	if err := enroll.CheckToken(tokens[1]); err != nil {
		return nil, err
	}
	if o.CertLifetime < enroll.MinLifetime {
		return nil, fmt.Errorf("--cert-lifetime %v: must be at least %v", o.CertLifetime, enroll.MinLifetime)
	}
	lock, err := o.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	m, err := open(o.Options, pki.Node)
	if err == nil {
		err = m.becomeFirstNode(ctx, o.CertLifetime)
	}
	if err != nil {
		return nil, err
	}
	view, c, err := m.startNode(ctx, 0)
	if err != nil || m.NoStart {
		return nil, err
	}
	defer c.Close()
	m.say("Node %s is running at %s.", m.Name, view.Nodes[0].URLs[0])
	m.sayAddresses(view.Nodes[0])
	var all []Invitation
	for _, t := range tokens {
		ttl := otherTokenTTL
		if t.Role == pki.Node {
			ttl = nodeTokenTTL
		}
		t.Reusable, t.Description = true, inventory.InitDescription
		invitation, err := Invite(ctx, c, t, ttl)
		if err != nil {
			return nil, err
		}
		all = append(all, invitation)
	}
	return all, nil
}

// becomeFirstNode creates a cluster, unless the machine is a node already.
func (m *machine) becomeFirstNode(ctx context.Context, lifetime time.Duration) error {
	if m.joined == nil {
		return m.createCluster(ctx, lifetime)
	}
	moved, err := m.movedSettings(ctx)
	err = cmp.Or(err, m.checkNodeFlags(moved != ""))
	if lifetime != enroll.DefaultLifetime {
		err = errors.Join(err, checkFlag(m.etc("registry.yaml"), "--cert-lifetime", lifetime.String()))
	}
	if err != nil {
		return err
	}
	if m.hasMoved = moved != ""; m.hasMoved {
		m.say("Changed the address in %s.", m.etc("registry.yaml"))
		return (&change{machine: m}).write(file{path: m.etc("registry.yaml"), content: moved, mode: publicMode, replaces: true})
	}
	m.say("This machine is already node %s; its files stay as they are.", m.Name)
	return nil
}

// createCluster writes the files of the first node.
func (m *machine) createCluster(ctx context.Context, lifetime time.Duration) error {
	if err := m.Node.complete(ctx, ""); err != nil {
		return err
	}
	if err := errors.Join(m.checkAbsent(m.tls().CACert), m.checkNode(ctx)); err != nil {
		return err
	}
	ca, caKey, err := m.ownCA()
	if err != nil {
		return err
	}
	key, err := pki.ParseKey(m.key)
	if err != nil {
		return err
	}
	cert, err := ca.Issue(pki.Identity{Role: pki.Node, Name: m.Name}, key.Public(), m.certAddresses(), time.Now(), lifetime)
	if err != nil {
		return err
	}
	cluster := &enroll.Cluster{
		Name: "rollcall", CAKey: string(caKey), GossipKeys: newGossipKeys(), Rules: defaultRules, CertLifetime: lifetime,
		SecretPrefix: []string{secretsDir},
	}
	created := "the CA, a certificate, the gossip key and the access rules"
	if exists(m.tls().CACert) {
		created = "a certificate with the existing CA"
	}
	c := &change{machine: m}
	if err = c.saveKey(); err == nil {
		err = c.install(m.nodeFiles(cluster, nil), string(pki.EncodeCerts(cert, ca.Cert)), []string{m.Node.url()})
	}
	if err != nil {
		return c.rollBack(err)
	}
	m.say("Created %s. Settings: %s", created, m.etc("registry.yaml"))
	return nil
}

// newGossipKeys returns the content of a file with one new key.
func newGossipKeys() string {
	key := make([]byte, 32)
	rand.Read(key)
	return base64.StdEncoding.EncodeToString(key) + "\n"
}

// ownCA returns a new CA and its key, or what an interrupted run has left of one.
func (m *machine) ownCA() (*pki.CA, []byte, error) {
	keyPEM, err := smallfile.Read(m.etc("ca.key"))
	if errors.Is(err, fs.ErrNotExist) {
		keyPEM, err = pki.NewKey()
	}
	if err != nil {
		return nil, nil, err
	}
	if exists(m.tls().CACert) {
		ca, err := enroll.ReadCA(m.tls().CACert, m.etc("ca.key"))
		return ca, keyPEM, err
	}
	key, err := pki.ParseKey(keyPEM)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", m.etc("ca.key"), err)
	}
	ca, err := pki.NewCA(key, time.Now())
	return ca, keyPEM, err
}
