package access

import (
	"fmt"
	"net/http"
	"slices"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
)

func (r *rule) checkHTTPSKeys() error {
	if r.HTTPSKeys && r.Role != roleBalancer {
		return fmt.Errorf("https_keys is only valid for the role %s", roleBalancer)
	}
	return nil
}

// MaySealSiteKeys returns an error unless the sender of a request is an administrator.
func (c *Control) MaySealSiteKeys(r *http.Request) error {
	who, err := c.identify(r)
	if err != nil {
		return err
	}
	return who.MayAdminister()
}

// MayOpenSiteKeys returns an error unless the sender of a request is a joined load balancer or node, or has a rule with https_keys.
func (c *Control) MayOpenSiteKeys(r *http.Request) error {
	who, err := c.identify(r)
	if err != nil {
		return err
	}
	isMachine := who.enrolled != nil && (who.enrolled.Role == pki.Balancer || who.enrolled.Role == pki.Node)
	hasRole := who.isAdmin() || slices.Contains(who.roles, roleBalancer)
	isJoinedBalancer := isMachine && hasRole
	if !isJoinedBalancer && !who.getsHTTPSKeys {
		return who.refusal("reading a private key", "the certificate of a joined load balancer, or a rule with https_keys: true")
	}
	return who.MayRead(dirs.HTTPS, true)
}
