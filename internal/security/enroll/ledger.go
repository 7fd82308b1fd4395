package enroll

import (
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/pool"
	"rollcall/registry"
)

// A ledger reads and writes the records in a node's store.
type ledger struct{ store *registry.Store }

// value returns the value of a key, and whether it exists.
func (l ledger) value(key registry.Key) (string, bool) {
	found, err := l.store.Get(key, registry.GetOptions{Uncounted: true})
	if err != nil {
		return "", false
	}
	return found.Value, true
}

// list returns the entries of a directory.
func (l ledger) list(dir registry.Key) []registry.Listing { return l.listPrefix(dir, "") }

// listPrefix returns those whose names begin with a prefix.
func (l ledger) listPrefix(dir registry.Key, prefix string) []registry.Listing {
	found, _ := l.store.Get(dir, registry.GetOptions{Uncounted: true, Prefix: prefix}) // A missing directory is empty.
	return found.Entries
}

// listOf returns the entries of a directory that are for a host or its containers.
func (l ledger) listOf(dir registry.Key, host string) (own []registry.Listing) {
	for _, entry := range l.listPrefix(dir, host) {
		if MachineOf(string(entry.Key)) == host {
			own = append(own, entry)
		}
	}
	return own
}

// read returns the record under a key, and whether there is a valid one.
func read[T inventory.Token | inventory.Machine | revocation | troubleRecord](l ledger, key registry.Key) (record T, ok bool) {
	value, ok := l.value(key)
	return record, ok && json.Unmarshal([]byte(value), &record) == nil
}

// readAll returns the valid records of a directory whose keys' names begin with a prefix.
func readAll[T inventory.Token | inventory.Machine | troubleRecord](l ledger, dir registry.Key, prefix string) (all []T) {
	for _, entry := range l.listPrefix(dir, prefix) {
		var record T
		if json.Unmarshal([]byte(entry.Value), &record) == nil {
			all = append(all, record)
		}
	}
	return all
}

func write[T inventory.Machine | revocation](l ledger, key registry.Key, record T) error {
	value, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return l.put(key, string(value), 0)
}

func (l ledger) put(key registry.Key, value string, ttl time.Duration) error {
	_, err := l.store.Put(key, registry.PutOptions{Value: value, TTL: ttl})
	return err
}

// ensure writes a value without a TTL, unless the key has it.
func (l ledger) ensure(key registry.Key, value string) error {
	if present, exists := l.value(key); exists && present == value {
		return nil
	}
	return l.put(key, value, 0)
}

// remove deletes a key if it exists.
func (l ledger) remove(key registry.Key) error {
	if _, exists := l.value(key); !exists { // A failed operation would show in the metrics.
		return nil
	}
	_, err := l.store.Delete(key, registry.DeleteOptions{})
	if refused, ok := errors.AsType[*registry.Error](err); ok && refused.Code == registry.CodeKeyNotFound {
		return nil
	}
	return err
}

// token returns the record of a token that is valid now.
func (l ledger) token(s Secret, now time.Time) (inventory.Token, error) {
	t, ok := read[inventory.Token](l, tokensDir.Child(s.ID))
	t = narrowedTo(t, s.Role)
	switch {
	case !ok || subtle.ConstantTimeCompare([]byte(t.Hash), []byte(s.hash())) != 1:
		return t, refuse(CodeUnknownToken, `token %s is unknown or revoked; create one with "registry token create"`, s.ID)
	case t.Role == pki.Balancer && s.Role == pki.Forget:
		return t, refuse(CodeRole, `token %s is for one machine; pods need one from "registry token create --role balancer --reusable"`, s.ID)
	case t.Role != s.Role:
		return t, refuse(CodeRole, "token %s is for the role %s, not %s", s.ID, t.Role, s.Role)
	case !now.Before(t.Expires):
		return t, refuse(CodeExpired, `token %s expired at %s (node time: %s); create another with "registry token create"`,
			s.ID, stamp(t.Expires), stamp(now))
	}
	return t, nil
}

// tokens returns all records of tokens, the oldest first.
func (l ledger) tokens() []inventory.Token {
	all := readAll[inventory.Token](l, tokensDir, "")
	slices.SortFunc(all, func(a, b inventory.Token) int { return a.Created.Compare(b.Created) })
	return all
}

// checkRevoked returns an error if a machine is revoked.
func (l ledger) checkRevoked(id pki.Identity) error {
	value, revoked := l.value(revokedDir.Child(id.ID))
	if !revoked {
		return l.checkRevokedName(id)
	}
	var r revocation
	_ = json.Unmarshal([]byte(value), &r) // The key revokes, whatever its value.
	why := "was revoked"
	if !r.ReplacedUntil.IsZero() {
		why = "was replaced by another machine with its name"
	}
	return refuse(CodeRevoked, `%s %s %s at %s; run "registry join" with a token created since`, id.Role, id.Name, why, stamp(r.At))
}

// checkRevokedName returns an error for a certificate from before the revocation of its name. A machine with the record of a join is
// revoked by its ID or not at all, so a wrong clock does not lock the next one with that name out.
func (l ledger) checkRevokedName(id pki.Identity) error {
	r, revoked := read[revocation](l, revokedNameKey(id.Role, id.Name))
	if !revoked || id.Issued.IsZero() || id.Issued.After(r.At) {
		return nil
	}
	if m, _ := read[inventory.Machine](l, machineKey(id)); m.Token != "" {
		return nil
	}
	return refuse(CodeRevoked, `%s %s was revoked at %s; run "registry join" with a new token`, id.Role, id.Name, stamp(r.At))
}

// revokeKey extends the revocation of a name to the key of a machine that has shown up, as if the cluster had known it then.
func (l ledger) revokeKey(id pki.Identity) error {
	if _, done := l.value(revokedDir.Child(id.ID)); done {
		return nil
	}
	value, _ := l.value(revokedNameKey(id.Role, id.Name))
	return l.put(revokedDir.Child(id.ID), value, 0)
}

func (l ledger) isOnline(id string) bool {
	_, online := l.value(onlineDir.Child(id))
	return online
}

// setOnline renews a machine's lease, and keeps the version in it.
func (l ledger) setOnline(id string) error {
	version, isOnline := l.value(onlineDir.Child(id))
	if !isOnline {
		version = noVersion
	}
	return errors.Join(l.put(onlineDir.Child(id), version, onlineTTL), l.remove(expiredDir.Child(id)), l.remove(rebootingDir.Child(id)))
}

// machines returns those whose key's name begins with a prefix.
func (l ledger) machines(prefix string) []inventory.Machine {
	return readAll[inventory.Machine](l, machinesDir, prefix)
}

func refuse(code Code, format string, args ...any) error {
	return &RefusedError{Code: code, Message: fmt.Sprintf(format, args...)}
}

// defaultServices returns the service to which a new load balancer sends requests without a route: that of the first load balancer, or else
// that of "registry init". If the cluster has no record of either, it returns all services that could be meant.
func (l ledger) defaultServices() (names []string) {
	if name, exists := l.value(serviceKey); exists {
		return []string{name}
	}
	for _, t := range l.tokens() {
		if t.Description == inventory.InitDescription && len(t.Services) > 0 {
			return t.Services[:1]
		}
	}
	for _, dir := range l.list(ServicesDir) {
		if pool.IsServiceName(dir.Key.Name()) {
			names = append(names, dir.Key.Name())
		}
	}
	if slices.Sort(names); slices.Contains(names, "web") {
		return []string{"web"}
	}
	return names
}

// suggestService tells a load balancer the cluster's service, unless its token has one.
func (l ledger) suggestService(a *Answer) {
	if len(a.Services) > 0 {
		return
	}
	if names := l.defaultServices(); len(names) == 1 {
		a.Services = names
	} else {
		a.Candidates = names
	}
}

// setService replaces the default service, unless the name is empty.
func (l ledger) setService(name string) error {
	previous, _ := l.value(serviceKey)
	if name == "" || name == previous {
		return nil
	}
	return errors.Join(l.put(serviceKey, name, 0), l.remove(hadHostsKey))
}

// noteService records the service of the first load balancer.
func (l ledger) noteService(name string) error {
	if !pool.IsServiceName(name) || l.hasHadBalancer() {
		return nil
	}
	return l.put(serviceKey, name, 0)
}
