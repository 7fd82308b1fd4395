package maintenance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"

	"rollcall/internal/fleet/hostname"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/pool"
	"rollcall/registry/client"
)

// A target is what one mark drains: the key of an entry, or a machine's id after a slash.
type target string

func (t target) isMachine() bool { return path.Dir(string(t)) == "/" }

// targets returns what a name stands for. A key stands for itself. An address stands for the hosts that have it, and for the
// drains that were made by it: a host that is stopped may have no entry.
func (o *Operator) targets(ctx context.Context, name string) ([]target, error) {
	own := target(path.Clean("/" + name))
	addr := hostname.Name(own[1:])
	switch {
	case !own.isMachine() || own == "/":
		return []target{own}, nil
	case !addr.IsAddress():
		return o.named(ctx, own)
	}
	found, err := o.drainedBy(ctx, own)
	if err != nil {
		return nil, err
	}
	keys, err := o.keysAt(ctx, addr)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		found[target(key)] = true
	}
	if len(found) == 0 { // A machine may have an address as its id, and serve at another.
		if keys, err = o.entries(ctx, own); len(keys) > 0 {
			found[own] = true
		}
	}
	if ip, invalid := netip.ParseAddr(name); len(found) == 0 && invalid == nil { // Deploy tools know a machine by the address for SSH.
		if host, _ := (enroll.Admin{Client: o.Client}).HostAt(ctx, ip); host != "" { // Without a CA there is none.
			found[target("/"+host)] = true
		}
	}
	return slices.Sorted(maps.Keys(found)), err
}

// keysAt returns the keys of the hosts with an address. Balancers also know it where an entry has a name or no port, or is gone.
func (o *Operator) keysAt(ctx context.Context, addr hostname.Name) ([]string, error) {
	keys, err := o.machines().KeysAt(ctx, addr.MatchesAddress)
	if err != nil {
		return nil, err
	}
	prefixes, err := o.registry().Prefixes(ctx)
	if err != nil {
		return nil, err
	}
	balancers, _, err := o.registry().Balancers(ctx, prefixes...)
	if err != nil {
		return nil, err
	}
	for i := range balancers {
		for name, at := range balancers[i].Addresses {
			if !addr.MatchesAddress(at) {
				continue
			}
			key := path.Join(balancers[i].Prefix, name)
			value, _, err := o.readEntry(ctx, key)
			if err != nil {
				return nil, err
			}
			if server, err := pool.ParseValue(value, at.Port()); err != nil || server.Host != "" || addr.MatchesAddress(server.Addr) { // Or it has moved.
				keys = append(keys, key)
			}
		}
	}
	return keys, nil
}

// entries returns the keys that a target drains: its own, or those that its machine has now.
func (o *Operator) entries(ctx context.Context, t target) ([]string, error) {
	if !t.isMachine() {
		return []string{string(t)}, nil
	}
	return o.machines().Keys(ctx, string(t[1:]))
}

// readEntry returns the value of a host's entry. It fails for a directory: each host has a decision of its own.
func (o *Operator) readEntry(ctx context.Context, key string) (value string, found bool, err error) {
	resp, err := o.Client.Get(ctx, key, client.GetOptions{})
	switch {
	case client.IsNotFound(err):
		return "", false, nil
	case err != nil:
		return "", false, err
	case resp.Node == nil:
		return "", false, errors.New("the node's response does not include the key")
	case resp.Node.Dir:
		return "", false, fmt.Errorf("%s: is a directory; name one host", key)
	}
	return resp.Node.Value, true, nil
}

// list returns the values below a directory by their keys.
func (o *Operator) list(ctx context.Context, dir string) (map[string]string, error) {
	values := map[string]string{}
	resp, err := o.Client.Get(ctx, dir, client.GetOptions{Recursive: true})
	if client.IsNotFound(err) {
		return values, nil
	}
	if err != nil || resp.Node == nil {
		return nil, err
	}
	for nodes := slices.Clone(resp.Node.Nodes); len(nodes) > 0; nodes = append(nodes[1:], nodes[0].Nodes...) {
		if !nodes[0].Dir {
			values[nodes[0].Key] = nodes[0].Value
		}
	}
	return values, nil
}

// machineOf returns the machine that an entry is for.
func machineOf(key, value string) target {
	server, _ := pool.ParseValue(value, 1) // A value that cannot be used has no instance id.
	return target("/" + drain.Machine(key, server.InstanceID))
}
