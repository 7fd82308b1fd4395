package enroll

import (
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
)

// HooksDir holds the leases of pod syncs, and the ports that their Services use.
const HooksDir = dirs.Hooks + "/"

// SyncLeaseDir returns the directory of the leases of joined pod syncs, with a slash at its end. Only those with the same services
// share it, so none can stop the sync of a service that it may not write. The services must be sorted.
func SyncLeaseDir(services []string) string {
	return HooksDir + "@" + pki.Fingerprint([]byte(strings.Join(services, ","))) + "/"
}

// IsHostEntry reports whether a key is where a joined host registers itself or a container, even if the entry is missing now.
func (s *Service) IsHostEntry(key registry.Key) bool {
	return key.IsBelow(ServicesDir) && slices.Contains(s.HostServices(MachineOf(string(key))), key.Parent().Name())
}

// HostServices returns the services that a host has joined; none if it is unknown or revoked.
func (s *Service) HostServices(name string) (services []string) {
	for _, m := range s.ledger.machines(machinePrefix(pki.Host, name)) {
		if s.ledger.checkRevoked(m.Identity) == nil {
			services = append(services, m.Services...)
		}
	}
	return services
}

// IsOfflineBalancer reports whether a load balancer has joined, and has not checked in lately. One with another credential never checks in.
func (s *Service) IsOfflineBalancer(name string) bool {
	return len(s.ledger.machines(machinePrefix(pki.Balancer, name))) > 0 && !s.IsOnlineBalancer(name)
}

// narrowedTo returns the token as it counts for a holder that asks for a role. The reusable token of load balancers also admits what
// forgets them, which can do less.
func narrowedTo(t inventory.Token, role pki.Role) inventory.Token {
	if role == pki.Forget && t.Role == pki.Balancer && t.Reusable {
		t.Role = pki.Forget
		t.Services = nil
	}
	return t
}
