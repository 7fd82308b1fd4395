package node

import (
	"path/filepath"
	"slices"
	"time"

	"rollcall/internal/security/enroll"
)

// placeSelfIssued chooses the files of a node that has the CA key and no certificate.
func (c *Config) placeSelfIssued() {
	if c.CAKey == "" || c.DataDir == "" || c.TLS.Cert != "" || c.TLS.Key != "" {
		return
	}
	c.isSelfIssued = true
	c.TLS.Cert = filepath.Join(c.DataDir, "tls", "cert.pem")
	c.TLS.Key = filepath.Join(c.DataDir, "tls", "key.pem")
}

// selfIssue writes those files.
func (c *Config) selfIssue() error {
	if !c.isSelfIssued {
		return nil
	}
	ca, err := enroll.ReadCA(c.TLS.ClientCA, c.CAKey)
	if err != nil {
		return named("--ca-key", err)
	}
	hosts := append(c.certHosts(), "localhost", "127.0.0.1", "::1")
	own := enroll.SelfIssued{Name: c.Name, Hosts: hosts, Lifetime: c.CertLifetime, Cert: c.TLS.Cert, Key: c.TLS.Key}
	return named("failed to issue the node's certificate", own.Issue(ca, time.Now()))
}

// certHosts returns the hosts that the node's certificate must be valid for.
func (c *Config) certHosts() []string { return hostsOf(slices.Concat(c.Advertise, c.SharedURLs)) }
