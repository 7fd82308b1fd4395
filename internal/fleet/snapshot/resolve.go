package snapshot

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
)

// ErrNoHost means that a name matches no host.
var ErrNoHost = errors.New("no host matches")

// Resolve returns the key of the one host with a name. It fails if [Source.Find] has several.
func (s Source) Resolve(ctx context.Context, name Name) (string, error) {
	keys, err := s.Find(ctx, name)
	if err != nil {
		return "", err
	}
	if len(keys) > 1 {
		return "", name.Ambiguous(keys)
	}
	return keys[0], nil
}

// Find returns the sorted keys of the hosts with a name, or [ErrNoHost]. A key stands for itself, registered or not.
func (s Source) Find(ctx context.Context, name Name) ([]string, error) {
	if key, isKey := s.Locate(ctx, name).Key(); isKey {
		return []string{key}, s.CheckNotMachine(ctx, key)
	}
	keys, err := s.search(ctx, name)
	if err == nil && len(keys) == 0 {
		const advice = `run "registry hosts" for a list, or use a key such as /services/web/fe1 for a host that is not registered`
		err = fmt.Errorf("%w %q; %s", ErrNoHost, string(name), advice)
	}
	return keys, err
}

// search returns the sorted keys of the hosts with a name. Hosts that have expired or were removed count only if no other host matches,
// after them those in a directory with settings, and last those that listen at the name on their own machine's loopback.
func (s Source) search(ctx context.Context, name Name) ([]string, error) {
	snap, _, err := s.readAllServices(ctx)
	if err != nil {
		return nil, err
	}
	keys := matches(snap.Services, name)
	if len(keys) == 0 {
		keys = snap.endedMatches(name)
	}
	if len(keys) == 0 {
		keys = matches(snap.mixed, name)
	}
	if len(keys) == 0 {
		keys = snap.loopbackMatches(name)
	}
	return keys, nil
}

// Locate returns /services/web/fe1 for web/fe1 if the registry knows of that key, and not of /web/fe1. It also returns the key of the one
// host that HAProxy logs as web/s_10.0.1.1_8080. Otherwise it returns the name, also after an error: that comes again with the caller's
// next request.
func (s Source) Locate(ctx context.Context, name Name) Name {
	if _, _, isServer := name.server(); isServer {
		keys, _ := s.search(ctx, name)
		if len(keys) == 1 {
			return Name(keys[0])
		}
	}
	joined, ok := name.joinedKey()
	if !ok {
		return name
	}
	if known, _ := s.isKnown(ctx, joined, path.Dir(joined)); !known {
		return name
	}
	own, _ := name.Key()
	if known, err := s.isKnown(ctx, own, own); known || err != nil {
		return name
	}
	return Name(joined)
}

// isKnown reports whether a key is drained, a load balancer follows its directory, or another key, its sign, exists.
func (s Source) isKnown(ctx context.Context, key, sign string) (bool, error) {
	for _, each := range []string{sign, drain.Key(key)} {
		if l, err := s.read(ctx, each, false); l.exists || err != nil {
			return l.exists, err
		}
	}
	balancers, err := s.BalancersOf(ctx, path.Dir(key))
	return len(balancers) > 0, err
}

// CheckNotMachine returns an error for /services/SERVICE/MACHINE if the machine has only containers in that service. No load balancer has
// that key, so it would count as safe to stop. A failure of the registry comes again with the caller's next request.
func (s Source) CheckNotMachine(ctx context.Context, key string) error {
	if path.Dir(path.Dir(key)) != dirs.Services {
		return nil
	}
	if l, err := s.read(ctx, key, false); l.exists || err != nil {
		return nil //nolint:nilerr // See above.
	}
	service, _ := s.read(ctx, path.Dir(key), false)
	for _, f := range service.files {
		if strings.HasPrefix(f.Key, key+hoststate.ContainerSeparator) {
			return fmt.Errorf("%s is not registered, but its containers are; name one, such as %q, or the whole machine: %s", key, f.Key, path.Base(key))
		}
	}
	return nil
}

// matches returns the sorted keys of the hosts with a name that are registered, drained or known to a load balancer.
func matches(among []*Service, name Name) (keys []string) {
	for _, one := range among {
		for _, h := range one.Hosts {
			key, entry := one.Key(h.Name), one.Entries[h.Name].Value // Its address may be newer than that of the load balancers.
			if h.State != hoststate.WordMissing && (name.Matches(key, h.Machine, addressOf(h.Addr)) || name.matchesValue(key, entry)) {
				keys = append(keys, key)
			}
		}
		for b := range one.Reporting { // They may have different addresses for one key.
			for host, addr := range b.Addresses {
				if name.MatchesAddress(addr) || name.matchesServer(one.Key(host), addr) {
					keys = append(keys, one.Key(host))
				}
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (s *Snapshot) endedMatches(name Name) (keys []string) {
	for _, h := range s.ended {
		if name.matchesValue(h.Key, h.Value) {
			keys = append(keys, h.Key)
		}
	}
	slices.Sort(keys)
	return keys
}

// loopbackMatches returns the hosts that nginx logs with an address such as 127.0.0.1:8080.
func (s *Snapshot) loopbackMatches(name Name) (keys []string) {
	for _, one := range s.Services {
		for host, entry := range one.Entries {
			server, err := hoststate.Parse(entry.Value)
			if err == nil && name.MatchesAddress(server.ListenAddr()) {
				keys = append(keys, one.Key(host))
			}
		}
	}
	slices.Sort(keys)
	return keys
}

func (n Name) matchesValue(key, value string) bool {
	server, addr, err := hoststate.ParseAddress(value)
	return err == nil && n.Matches(key, server.InstanceID, addressOf(addr))
}

// addressOf parses IP:PORT or IP. The result is zero for a DNS name.
func addressOf(addr string) netip.AddrPort {
	at, _ := Name(addr).Address()
	return at
}

// Namesakes looks for other hosts that a short name may stand for besides a key. It fails if there are some, and else returns where one may
// be in use without being found; empty for nowhere.
func (s Source) Namesakes(ctx context.Context, name Name, key string) (blindSpot string, err error) {
	snap, _, err := s.readAllServices(ctx)
	if err != nil {
		return "", err
	}
	if others := slices.DeleteFunc(matches(snap.Services, name), func(k string) bool { return k == key }); len(others) > 0 {
		return "", name.Ambiguous(append(others, key))
	}
	return snap.blindSpot(!name.IsAddress() && string(name) != path.Base(key)), nil
}

// blindSpot returns where a host may be in use without being found. Reports have no instance IDs.
func (s *Snapshot) blindSpot(byInstanceID bool) string {
	if s.Hidden != "" {
		return "access to " + s.Hidden + " is denied"
	}
	for _, one := range s.Services {
		for i := range one.Balancers {
			b := &one.Balancers[i]
			if v := b.Of(hoststate.Host{}); v.State() == hoststate.Unknown {
				return fmt.Sprintf("%s for %s: %v", b.Balancer(), one.Label(), v)
			}
			for other := range b.Addresses {
				_, err := hoststate.Parse(one.Entries[other].Value)
				if byInstanceID && err != nil && !b.Of(hoststate.Host{Key: other}).SafeToStop() {
					return fmt.Sprintf("%s uses %s, whose instance ID is unknown", b.Balancer(), one.HostLabel(other))
				}
			}
		}
	}
	return ""
}
