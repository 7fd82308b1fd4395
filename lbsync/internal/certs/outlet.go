// Package certs installs the registry's certificates for visitors in a load balancer, and reports what it serves.
package certs

import (
	"context"
	"crypto/x509"
	"net/netip"
	"path/filepath"
	"strings"

	"rollcall/internal/model/https"
)

// A Dir has a machine's files for HTTPS, usually /etc/rollcall/https. The load balancer starts with them, without the registry.
type Dir string

// DirBeside returns that of a machine with the cluster's CA certificate at a path.
func DirBeside(caCert string) Dir { return Dir(filepath.Join(filepath.Dir(caCert), "https")) }

// Certs returns the directory that has nothing but the certificates' files.
func (d Dir) Certs() string { return filepath.Join(string(d), "certs") }

// File returns the path of a name's own file, which it may not need. A wildcard's is _.example.com.pem.
func (d Dir) File(name https.Name) string {
	return filepath.Join(d.Certs(), strings.Replace(string(name), "*", "_", 1)+".pem")
}

// A File is a name's checked chain with its key, which is on the disk.
type File struct {
	Name https.Name
	// Path may be the own file of another name that gets the same certificate.
	Path  string
	PEM   []byte
	Chain []*x509.Certificate
}

// A Goal is what a load balancer should do. Its lists are sorted by name.
type Goal struct {
	Dir Dir
	// Files has one for each name to serve. Those that have left the list are still on the disk, and are deleted after the Sync.
	Files []File
	// Redirects says whether plain HTTP is redirected. A name that is missing follows its wildcard, and otherwise is not.
	Redirects map[https.Name]bool
	// Challenges are the names whose HTTP-01 challenges it answers with Thumbprint. Those of other names reach their hosts.
	Challenges []https.Name
	Thumbprint string
	// Placeholders are the Challenges that no file covers. A CDN may pass their challenges on by HTTPS, without verifying the certificate.
	// So they get [NewPlaceholder] where the handshake would fail otherwise, and only there. It never enters [Dir.Certs].
	Placeholders []https.Name
	// IsOptedIn is [https.State.IsOptedIn], or true if the machine has the token of rollcall-https.
	IsOptedIn bool
	// IsOff forbids adding HTTPS to a configuration.
	IsOff bool
	// ReloadErr says why the reload that the outlet has asked for has failed, or its check. It is nil again once the outlet asks for none.
	ReloadErr error
}

// An Outcome is what a load balancer was seen to do after a Sync.
type Outcome struct {
	// Process changes with each reload and restart. It is empty if the load balancer does not answer.
	Process string
	// ReloadReason asks lbsync for a checked reload, and another Sync after it.
	ReloadReason string
	// IsConfigured is true if its configuration uses the files. Advice says what the operator must do, and Lines what to add.
	IsConfigured bool
	Advice       string
	Lines        []string
	// Listeners are where this machine reaches its TLS ports for visitors, also those with only the operator's certificates.
	Listeners []Listener
	// Loaded are the names whose files it runs. Refused has its words about those that it does not accept.
	Loaded  map[https.Name]bool
	Refused map[https.Name]string
	// Redirects and Answers have the goal's names for which these are in effect. Thumbprint is what it answers with.
	// Answers lacks a name whose placeholder is still to come.
	Redirects, Answers map[https.Name]bool
	Thumbprint         string
}

// A Listener is a TLS port.
type Listener struct {
	Addr netip.AddrPort
	// NeedsProxyHeader is true if connections must begin with the PROXY protocol.
	NeedsProxyHeader bool
}

// An Outlet is a driver's part. It has no policy. One goroutine uses it, at the same time as others use the driver.
type Outlet interface {
	// Check returns the load balancer's words about each file that would keep it from starting, such as one with a short key. The files are
	// drafts outside [Dir.Certs]. It works while the load balancer is stopped.
	Check(ctx context.Context, drafts []File) (refused map[https.Name]string, err error)
	// Sync writes the driver's own files below the directory, and makes the running load balancer match the goal. It is called after each
	// change and reload, and every few seconds, so it costs little without a change. It is never called in a cluster without HTTPS.
	Sync(ctx context.Context, goal Goal) (Outcome, error)
	// ReadUsers reads the configuration once, for any number of paths in [Dir.Certs].
	ReadUsers(dir Dir) Users
}

// Users returns the operator's file that names a path, so that the load balancer would not start without it; empty for none. The path need
// not exist.
type Users func(path string) string
