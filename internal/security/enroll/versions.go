package enroll

import (
	"cmp"
	"regexp"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

// The value of a machine's lease in onlineDir is the version that it runs. So an unchanged version costs no write, and none outlasts a
// rollback: earlier releases send no version, and their nodes write an empty value.
const (
	// EarlierVersion stands for any release that does not report its version.
	EarlierVersion = "earlier"
	// noVersion is the value until the machine's daemon has checked in. A command sends it, because the daemon may run another binary.
	noVersion = "-"
)

var versionPattern = regexp.MustCompile(`^[[:graph:]]{0,128}$`)

// noteVersion records the version of a check-in. A node records its own, because other programs may use its certificate.
func (s *Service) noteVersion(id pki.Identity, version string) {
	if version == noVersion || id.Role == pki.Node {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.ledger.setVersion(id.ID, cmp.Or(version, EarlierVersion)) // The next check-in tries again.
}

// setVersion does nothing for a machine that is offline.
func (l ledger) setVersion(id, version string) error {
	if !versionPattern.MatchString(version) {
		version = noVersion
	}
	key := onlineDir.Child(id)
	present, isOnline := l.value(key)
	if !isOnline || present == version {
		return nil
	}
	return l.put(key, version, onlineTTL)
}

// addVersions gives the online machines the versions in their leases.
func addVersions(all []inventory.MachineState, leases map[string]string) {
	for i, m := range all {
		version := leases[m.ID]
		if m.State != inventory.Online || version == noVersion {
			continue
		}
		if version == "" && m.Role == pki.Node { // For the other roles, it only shows that an earlier node has taken the check-in.
			version = EarlierVersion
		}
		all[i].Version = version
	}
}
