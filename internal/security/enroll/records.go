// Package enroll admits machines to a cluster by join tokens, renews their certificates, and revokes both.
//
// Tokens, machines and revocations are keys below [Dir], so they replicate and are in backups. The CA key is a file on each node.
// Of two writes to a key the later wins. So a token is never rewritten, and a revocation has a key of its own: no write on the
// other side of a network partition can undo it. A certificate is valid unless it is revoked, so lost records lock nobody out.
package enroll

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/pool"
	"rollcall/registry"
)

// Dir is the directory of all records. Only administrators can write there.
const Dir registry.Key = dirs.Access

const (
	pinKey       = Dir + "/ca"        // the pin of the CA
	serviceKey   = Dir + "/service"   // the service of the first load balancer
	hadHostsKey  = Dir + "/had-hosts" // the same, once it has had a host
	tokensDir    = Dir + "/tokens"    // a [inventory.Token] by its ID
	usedDir      = Dir + "/used"      // by the ID of a single-use token: the name of the key of the machine that used it
	machinesDir  = Dir + "/machines"  // a [inventory.Machine] by role, name and ID
	onlineDir    = Dir + "/online"    // a lease by the ID of a machine, with its version
	expiredDir   = Dir + "/expired"   // a lease by the ID of a machine that shows an expired certificate
	rebootingDir = Dir + "/rebooting" // a lease by the ID of a machine that has checked out and is going to return
	troublesDir  = Dir + "/troubles"  // a lease with a [troubleRecord] by kind, role and name
	restoredKey  = Dir + "/restored"  // until when a restore may have lost records
	revokedDir   = Dir + "/revoked"   // a revocation by the ID of a machine, or by its role and name
	addressesDir = Dir + "/addresses" // by the name of a node: those in its certificate
)

const (
	// checkInInterval is the longest time between two check-ins of a machine.
	checkInInterval = time.Minute
	// onlineTTL is how long a machine holds its name after a check-in. It covers one that is missed.
	onlineTTL = 150 * time.Second
)

// machinePrefix begins the keys of all machines with one role and name.
func machinePrefix(role pki.Role, name string) string { return string(role) + ":" + name + ":" }

func machineKey(id pki.Identity) registry.Key {
	return machinesDir.Child(machinePrefix(id.Role, id.Name) + id.ID)
}

// revokedNameKey has the revocation of all certificates that were issued to a name before, and that the cluster has no record of. A restore loses
// the records of the machines that joined after the backup.
func revokedNameKey(role pki.Role, name string) registry.Key {
	return revokedDir.Child(machinePrefix(role, name))
}

// A revocation locks a machine's key out.
type revocation struct {
	At time.Time `json:"at"`
	// ReplacedUntil is set if another machine has taken the name. The record is removed after that time.
	ReplacedUntil time.Time `json:"replaced_until,omitzero"`
	// Until is that time for any other revocation; zero for unknown.
	Until time.Time `json:"until,omitzero"`
}

var namePattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}$`)

// CheckName returns an error if a text cannot name a machine.
func CheckName(what, name string) error {
	if !namePattern.MatchString(name) {
		return fmt.Errorf(`invalid %s %.80q: use up to 64 letters, digits, ".", "_" and "-", and begin with a letter or digit`, what, name)
	}
	return nil
}

// CheckService returns an error if load balancers would ignore a service with this name.
func CheckService(name string) error {
	if !pool.IsServiceName(name) {
		return fmt.Errorf(`invalid --service %.80q: use up to 63 lower-case letters, digits, "_" and "-", and begin with a letter`, name)
	}
	return nil
}

// ServicesDir has a directory for each service that hosts join.
const ServicesDir registry.Key = dirs.Services

// EntryKey returns where a joined host registers.
func EntryKey(service, name string) registry.Key { return ServicesDir.Child(service).Child(name) }

// ContainerKey returns where a joined host registers one of its containers.
func ContainerKey(service, machine, container string) registry.Key {
	return EntryKey(service, machine+hoststate.ContainerSeparator+container)
}

// MachineOf returns the name of the joined host that an entry is for: its own, or that of one of its containers.
func MachineOf(key string) string {
	name, _, _ := strings.Cut(path.Base(key), hoststate.ContainerSeparator)
	return name
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
