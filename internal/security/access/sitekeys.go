package access

import (
	"net/http"
	"slices"

	"rollcall/internal/fleet/https"
	"rollcall/internal/security/pki"
)

// MaySealSiteKeys returns an error unless the sender of a request is an administrator.
func (c *Control) MaySealSiteKeys(r *http.Request) error {
	who, err := c.identify(r)
	if err != nil {
		return err
	}
	return who.MayAdminister()
}

// MayOpenSiteKeys returns an error unless the sender of a request is a joined load balancer or node. No token gets a private key.
func (c *Control) MayOpenSiteKeys(r *http.Request) error {
	who, err := c.identify(r)
	if err != nil {
		return err
	}
	isMachine := who.enrolled != nil && (who.enrolled.Role == pki.Balancer || who.enrolled.Role == pki.Node)
	hasRole := who.isAdmin() || slices.Contains(who.roles, roleBalancer)
	if !isMachine || !hasRole {
		return who.refusal("reading a private key", "the certificate of a joined load balancer")
	}
	return who.MayRead(https.Dir, true)
}
