package access

import (
	"path"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/security/enroll"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// keysIn returns the key patterns that a rule has for an identity. A pod sync that may register pods also gets its lease and its ports.
func (id *identity) keysIn(r *rule) []string {
	if r.Enrolled != pki.Sync || r.Role != roleHost {
		return r.Keys
	}
	own := []string{enroll.SyncLeaseDir(id.enrolled.Services) + "*", enroll.HooksDir + "*:" + serviceVariable}
	return append(own, r.Keys...)
}

// checkHooks has the limits of the roles of "registry hooks" that no key pattern can express.
func (c *caller) checkHooks(w httpapi.Write) error {
	switch {
	case c.enrollment == nil:
		return nil
	case c.enrolled.Role == pki.Sync:
		return c.checkSync(w)
	case c.enrolled.Role == pki.Forget:
		return c.checkForget(w)
	}
	return nil
}

// checkSync protects the entry, the drain and the health check of a joined host, and the drain of a revoked one. Its name may look like
// POD.NAMESPACE.
func (c *caller) checkSync(w httpapi.Write) error {
	entry, isDrain := strings.CutPrefix(string(w.Key), dirs.Drains)
	entry = strings.TrimPrefix(entry, dirs.Checks)
	if c.enrollment.IsHostEntry(registry.Key(entry)) || isDrain && c.enrollment.IsRevokedEntry(registry.Key(entry)) {
		return c.refusal("writing "+string(w.Key)+", which belongs to a joined host,", "the role "+roleAdmin)
	}
	return nil
}

// checkForget allows only the end of a load balancer that is offline. The caller's join token could take that name anyway.
func (c *caller) checkForget(w httpapi.Write) error {
	member, err := reports.ParseMember(w.Value)
	isEnd := w.KeepsValue || err == nil && member.Ended
	if !isEnd {
		return c.refusal("writing anything but the end of a load balancer", "another credential")
	}
	label := w.Key.Name()
	name := strings.TrimSuffix(label, path.Ext(label))
	if !c.enrollment.IsOfflineBalancer(name) {
		return c.refusal("forgetting the load balancer "+name+", which is online or has not joined,", "the role "+roleAdmin)
	}
	return nil
}
