// Package https defines the certificates for visitors: their keys in the registry, which name gets which certificate, and the load
// balancers' reports. Nodes, lbsync, the status and the commands all use it. It is pure, except that [ValidityOf] may need the machine's
// trusted CAs.
package https

import (
	"errors"
	"net/netip"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
)

// Every machine can read these keys, so no value has a private key in plain text. Each fact has its own key, because two nodes may write at
// the same time. The released rollcall-https reads and writes email, url, account, token-hash and certs.
const (

	// EnabledKey is [Yes] while routes get certificates, and [No] after "registry https disable".
	EnabledKey = dirs.HTTPS + "/enabled"
	// EmailKey is the contact of the ACME account.
	EmailKey = dirs.HTTPS + "/email"
	// CAKey is the URL of the ACME directory.
	CAKey = dirs.HTTPS + "/url"
	// ScriptCAKey is the URL that CAKey had before its first change. Certificates that name no CA are from there.
	ScriptCAKey = dirs.HTTPS + "/first-url"
	// AccountKey is the encrypted account key of rollcall-https. Without it, nodes derive one.
	AccountKey = dirs.HTTPS + "/account"
	// ThumbprintKey is the public part of each answer to a challenge. Nodes write it.
	ThumbprintKey = dirs.HTTPS + "/thumbprint"
	// AccountURLKey has an [AccountURL]. Nodes write it.
	AccountURLKey = dirs.HTTPS + "/account-url"

	// IssuedDir has a [Certificate] from the CA for each name, or [Removed].
	IssuedDir = dirs.HTTPS + "/certs"
	// UploadedDir has each uploaded [Certificate] under its first name, or [Removed].
	UploadedDir = dirs.HTTPS + "/uploaded"
	// ModesDir has a [Mode] for some names.
	ModesDir = dirs.HTTPS + "/modes"
	// AddedDir has [Yes] for each name that gets a certificate without an operator's route.
	AddedDir = dirs.HTTPS + "/added"
	// RequestsDir has an operator's latest [Request] for each name.
	RequestsDir = dirs.HTTPS + "/requests"
	// OrdersDir has the latest [Order] for each name. Nodes write it.
	OrdersDir = dirs.HTTPS + "/orders"
	// ConfirmedDir has [Yes] for each name that all load balancers have served, and [No] after its certificate's end. Nodes write it.
	ConfirmedDir = dirs.HTTPS + "/confirmed"
)

// The values of switches.
const (
	Yes = "yes"
	No  = "no"
)

const (
	// Removed takes a certificate off the load balancers. A missing key does not, because the registry may have lost it.
	Removed = "removed"
	// LetsEncrypt is the default CA.
	LetsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
)

// A Name is a DNS name in lower case, which may begin with "*.".
type Name string

// ParseName accepts upper case and a final dot.
func ParseName(text string) (Name, error) {
	name, err := route.ParseName(text)
	if err != nil {
		return "", err
	}
	if name.Path() != "" {
		return "", errors.New("a certificate is for a whole domain name; omit the path")
	}
	return Name(name), nil
}

// Key returns the name's key in one of the directories.
func (n Name) Key(dir string) string { return dir + "/" + string(n) }

// IsWildcard reports whether the name begins with "*.".
func (n Name) IsWildcard() bool { return strings.HasPrefix(string(n), "*.") }

// Wildcard returns the wildcard that covers the name.
func (n Name) Wildcard() Name {
	_, parent, _ := strings.Cut(string(n), ".")
	return Name("*." + parent)
}

// privateSuffixes are not in the public DNS.
var privateSuffixes = []string{
	".arpa", ".consul", ".corp", ".example", ".home", ".internal", ".intranet", ".invalid", ".lan", ".local", ".localdomain", ".localhost",
	".private", ".svc", ".test",
}

// CheckOrderable returns why a CA would certainly refuse the name. A private CA may accept internal names.
func (n Name) CheckOrderable(ca string) error {
	_, notIP := netip.ParseAddr(string(n))
	switch {
	case n.IsWildcard():
		return errors.New(`a wildcard needs a DNS challenge; upload its certificate with "registry https set"`)
	case notIP == nil || !strings.Contains(string(n), "."):
		return errors.New("it is not a fully qualified domain name")
	case !strings.Contains(ca, ".letsencrypt.org/"):
		return nil
	}
	for _, suffix := range privateSuffixes {
		if strings.HasSuffix(string(n), suffix) {
			return errors.New("a public CA issues no certificates for " + suffix)
		}
	}
	return nil
}

// A Mode is what an operator wants for a name. A wildcard's mode is the default of the names that it covers.
type Mode string

const (
	// On is the default: the name gets a certificate, and plain HTTP is redirected.
	On Mode = "on"
	// NoRedirect serves both HTTP and HTTPS, as a CDN in front may need.
	NoRedirect Mode = "no-redirect"
	// Off orders nothing and redirects nothing. A certificate that exists is served until it expires.
	Off Mode = "off"
)

// ParseMode reads a flag or a value.
func ParseMode(text string) (Mode, error) {
	switch mode := Mode(text); mode {
	case On, NoRedirect, Off:
		return mode, nil
	}
	return "", errors.New("must be on, no-redirect or off")
}
