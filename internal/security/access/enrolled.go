package access

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"rollcall/internal/model/pki"
	"rollcall/internal/model/pool"
	"rollcall/registry"
)

// serviceVariable stands for each service of a joined host, pod sync or deployer in the keys of a rule.
const serviceVariable = "{service}"

// Enrollment knows the credentials that the cluster itself has issued.
type Enrollment interface {
	// Caller returns the identity in the certificate of a request, if the cluster's CA has signed it.
	Caller(r *http.Request, cert *x509.Certificate) (pki.Identity, bool)
	// CheckRevoked returns an error if a machine is revoked.
	CheckRevoked(id pki.Identity) error
	// HasSource reports whether a host has joined or checked in from an address.
	HasSource(id pki.Identity, ip netip.Addr) bool
	// IsHostEntry reports whether a key is where a joined host registers.
	IsHostEntry(key registry.Key) bool
	// HostServices returns the services that a host has joined; none if it is unknown or revoked.
	HostServices(name string) []string
	// IsRevokedEntry reports whether a key belongs to a revoked host, and nobody has taken its place.
	IsRevokedEntry(key registry.Key) bool
	// IsOfflineBalancer reports whether a load balancer has joined, and has not checked in lately.
	IsOfflineBalancer(name string) bool
	// APIToken returns the identity of a valid API token. The error is [enroll.ErrForeignToken] for a token of another form.
	APIToken(text string) (pki.Identity, error)
}

// Trust makes the control accept the cluster's own credentials. Call it before the first request.
func (c *Control) Trust(e Enrollment) { c.enrollment = e }

// enrolledIdentity is who a machine's certificate or an API token stands for. Only rules with "enrolled" match it: a machine chooses its own
// name, and must not get the role of a certificate or a token with that name.
func enrolledIdentity(id pki.Identity) *identity {
	kind := string(id.Role)
	if !id.Role.IsMachine() {
		kind = kindToken
	}
	return &identity{kind: kind, name: id.Name, addresses: id.Declared, enrolled: &id}
}

// identifyCertificate returns the caller of a verified certificate.
func (c *Control) identifyCertificate(r *http.Request, cert *x509.Certificate, rules *ruleset) (*caller, error) {
	who, err := c.remember(string(cert.Raw), rules, func() (*credential, error) {
		if c.enrollment != nil {
			if id, ok := c.enrollment.Caller(r, cert); ok {
				machine := enrolledIdentity(id)
				machine.enrollment = c.enrollment
				return &credential{identity: machine, until: cert.NotAfter}, nil
			}
		}
		return &credential{identity: certificateIdentity(cert), until: cert.NotAfter}, nil
	})
	if err == nil && who.enrolled != nil {
		err = c.enrollment.CheckRevoked(*who.enrolled)
	}
	return who, err
}

// checkEnrolled validates what is special about a rule with "enrolled".
func (r *rule) checkEnrolled() error {
	if !r.Enrolled.IsValid() {
		return fmt.Errorf("invalid enrolled %q: must be node, host, balancer, sync, forget, reader, deployer or admin", r.Enrolled)
	}
	if !r.Enrolled.HasServices() && strings.Contains(strings.Join(r.Keys, " "), serviceVariable) {
		return errors.New(serviceVariable + " is only for enrolled: host, sync or deployer")
	}
	return nil
}

// checkService validates the service that a rule is limited to.
func (r *rule) checkService() error {
	switch {
	case r.Service == nil:
		return nil
	case r.Enrolled != pki.Host:
		return errors.New("service is only for enrolled: host")
	case !pool.IsServiceName(*r.Service):
		return fmt.Errorf("invalid service %q: must be the name of one service, such as web", *r.Service)
	}
	return nil
}

// keysOf returns the key patterns that a pattern of a rule stands for. A joined host also gets NAME:CONTAINER, which is no other
// machine's entry, because the name of a machine has no colon.
func (id *identity) keysOf(pattern, instance string) []string {
	keys := id.expand(pattern, instance)
	if id.enrolled != nil && id.enrolled.Role == pki.Host && strings.HasSuffix(pattern, instanceVariable) {
		keys = append(keys, id.expand(pattern+":*", instance)...)
	}
	return keys
}

// expand replaces the variables in a pattern. It returns one result for each service, if the pattern has the variable for that.
func (id *identity) expand(pattern, instance string) []string {
	pattern = strings.ReplaceAll(pattern, instanceVariable, instance)
	if id.enrolled == nil || !strings.Contains(pattern, serviceVariable) {
		return []string{pattern}
	}
	var keys []string
	for _, service := range id.enrolled.Services {
		if isInstance(service) {
			keys = append(keys, strings.ReplaceAll(pattern, serviceVariable, service))
		}
	}
	return keys
}
