package overview

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/hostname"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
)

// ErrNoHost means that a name matches no host.
var ErrNoHost = errors.New("no host matches")

// An UnsureError means that a load balancer may use another host with the same short name.
type UnsureError struct{ message string }

func (e *UnsureError) Error() string { return e.message }

// Resolve returns the key of the one host with a name. A key stands for itself, registered or not. Hosts that have expired or were
// removed count only if no other host matches.
func Resolve(ctx context.Context, r roster.Registry, name hostname.Name) (string, error) {
	if key, isKey := name.Locate(ctx, r).Key(); isKey {
		return key, hostname.Name(key).CheckNotMachine(ctx, r.Client)
	}
	s, err := readServices(ctx, r)
	if err != nil {
		return "", err
	}
	keys := s.matches(name)
	if len(keys) == 0 {
		keys = s.endedMatches(name)
	}
	switch len(keys) {
	case 0:
		return "", fmt.Errorf(`%w %q; run "registry hosts" for a list, or use a key such as /services/web/fe1 for a host that is not registered`, ErrNoHost, string(name))
	case 1:
		return keys[0], nil
	}
	return "", name.Ambiguous(keys)
}

// matches returns the sorted keys of the hosts with a name that are registered, drained or known to a load balancer.
func (s *Snapshot) matches(name hostname.Name) (keys []string) {
	for _, one := range s.services {
		for _, h := range one.hosts {
			entry := one.Entries[h.Key].Value // Its address may be newer than that of the load balancers.
			if h.State != fleet.StateMissing && (name.Matches(one.key(h), h.Machine, addressOf(h.Addr)) || matchesValue(name, one.key(h), entry)) {
				keys = append(keys, one.key(h))
			}
		}
		for i := range one.balancers { // They may have different addresses for one key.
			for key, addr := range one.balancers[i].Addresses {
				if name.MatchesAddress(addr) {
					keys = append(keys, path.Join(one.prefix, key))
				}
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (s *Snapshot) endedMatches(name hostname.Name) (keys []string) {
	for _, h := range s.ended {
		if matchesValue(name, h.Key, h.Value) {
			keys = append(keys, h.Key)
		}
	}
	slices.Sort(keys)
	return keys
}

func matchesValue(name hostname.Name, key, value string) bool {
	server, addr, err := fleet.ParseValue(value)
	return err == nil && name.Matches(key, server.InstanceID, addressOf(addr))
}

// addressOf parses IP:PORT or IP. The result is zero for a DNS name.
func addressOf(addr string) netip.AddrPort {
	if ip, err := netip.ParseAddr(addr); err == nil {
		return netip.AddrPortFrom(ip, 0)
	}
	at, _ := netip.ParseAddrPort(addr)
	return at
}

// ConfirmGone is called when no load balancer uses the host of a key any more. It fails unless that also holds for everything else that
// the name may refer to, because the caller is about to stop a machine by that name.
func ConfirmGone(ctx context.Context, r roster.Registry, name hostname.Name, key string) error {
	if _, isKey := name.Key(); isKey {
		return nil
	}
	s, err := readServices(ctx, r)
	if err != nil {
		return err
	}
	if others := slices.DeleteFunc(s.matches(name), func(k string) bool { return k == key }); len(others) > 0 {
		return name.Ambiguous(append(others, key))
	}
	if reason := s.blindSpot(name, key); reason != "" {
		return &UnsureError{text.Printable(fmt.Sprintf("%s is gone, but %q may also name a host that is still in use: %s; to wait for this host only, use its key",
			key, string(name), reason))}
	}
	return nil
}

// blindSpot returns where a host with a name may be in use without being found; empty for nowhere.
func (s *Snapshot) blindSpot(name hostname.Name, key string) string {
	if s.hidden != "" {
		return "access to " + s.hidden + " is denied"
	}
	isInstanceID := !name.IsAddress() && string(name) != path.Base(key) // Reports do not have those.
	for _, one := range s.services {
		for i := range one.balancers {
			b := &one.balancers[i]
			if v := b.Of(hoststate.Host{}); v.State() == hoststate.Unknown {
				return fmt.Sprintf("%s for %s: %v", b.Balancer(), one.prefix, v)
			}
			for other := range b.Addresses {
				_, err := pool.ParseValue(one.Entries[other].Value, 1)
				if isInstanceID && err != nil && !b.Of(hoststate.Host{Key: other}).SafeToStop() {
					return fmt.Sprintf("%s uses %s, whose instance ID is unknown", b.Balancer(), path.Join(one.prefix, other))
				}
			}
		}
	}
	return ""
}
