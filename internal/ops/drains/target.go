package drains

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/security/enroll"
)

// A target is what one mark drains: the key of an entry, or a machine's id after a slash.
type target string

// String returns its name in a sentence. A command needs [snapshot.Source.HostLabel].
func (t target) String() string { return dirs.HostName(string(t)) }

func (t target) isMachine() bool { return path.Dir(string(t)) == "/" }

// targets returns what a name stands for. A key stands for itself. An address stands for the hosts that have it, and for the
// drains that were made by it: a host that is stopped may have no entry.
func (o *Operator) targets(ctx context.Context, name string) ([]target, error) {
	own := target(path.Clean("/" + name))
	addr := snapshot.Name(own[1:])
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

// named returns what a name without a directory stands for. That is the machine with this id. If it has no entries, it is the host whose
// key ends in the name, which has another instance id then. Drains that were made by the name count too: their hosts may have no entry now.
func (o *Operator) named(ctx context.Context, own target) ([]target, error) {
	found, err := o.drainedBy(ctx, own)
	if err != nil {
		return []target{own}, nil //nolint:nilerr // Not all who may drain may list. Any other error comes again.
	}
	if keys, err := o.entries(ctx, own); err != nil || len(keys) > 0 {
		found[own] = true
		return slices.Sorted(maps.Keys(found)), nil //nolint:nilerr // As above.
	}
	keys, err := o.keysEndingIn(ctx, own)
	switch {
	case err != nil:
		return nil, err
	case len(keys) > 1 && len(found) == 0:
		return nil, snapshot.Name(own[1:]).Ambiguous(keys)
	case len(keys) == 1:
		found[target(keys[0])] = true
	case len(found) == 0:
		found[own] = true
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// drainedBy returns the targets of the drains that were made by a name.
func (o *Operator) drainedBy(ctx context.Context, own target) (map[target]bool, error) {
	marks, err := o.marks(ctx)
	found := map[target]bool{}
	for t, s := range marks {
		if t == own || slices.ContainsFunc(s.drains, func(d drain.Mark) bool { return d.Address == string(own[1:]) }) {
			found[t] = true
		}
	}
	return found, err
}

// keysEndingIn returns the sorted keys that end in a name and have another instance id. There are none if the name is a service.
func (o *Operator) keysEndingIn(ctx context.Context, own target) (keys []string, err error) {
	files, err := o.List(ctx, "/")
	for _, f := range files {
		if strings.HasPrefix(f.Key, string(own)+"/") {
			return nil, nil
		}
		if path.Base(f.Key) == string(own[1:]) && machineOf(f.Key, f.Value) != own {
			keys = append(keys, f.Key)
		}
	}
	slices.Sort(keys)
	return keys, err
}

// keysAt returns the keys of the hosts with an address. Balancers also know it where an entry has a name or no port, or is gone.
func (o *Operator) keysAt(ctx context.Context, addr snapshot.Name) ([]string, error) {
	keys, err := o.machines().KeysAt(ctx, addr.MatchesAddress)
	if err != nil {
		return nil, err
	}
	balancers, err := o.AllBalancers(ctx)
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
	if keys, isListed := o.listed[t]; isListed {
		return keys, nil
	}
	keys, err := o.machines().Keys(ctx, string(t[1:]))
	if err == nil && o.listed != nil {
		o.listed[t] = keys
	}
	return keys, err
}

// remembering returns an operator that looks for a machine's entries only once, because that lists the whole registry. A wait must not
// use it: the machine may have got another entry.
func (o *Operator) remembering() *Operator {
	other := *o
	other.listed = map[target][]string{}
	return &other
}

// readEntry returns the value of a host's entry. It fails for a directory: each host has a decision of its own.
func (o *Operator) readEntry(ctx context.Context, key string) (value string, found bool, err error) {
	f, found, err := o.Get(ctx, key)
	if errors.Is(err, snapshot.ErrIsDir) {
		err = fmt.Errorf("%w; name one host", err)
	}
	return f.Value, found, err
}

// marks returns the states of all targets that have a mark.
func (o *Operator) marks(ctx context.Context) (map[target]state, error) {
	files, err := o.List(ctx, dirs.Drains)
	all := make(map[target]state, len(files))
	for _, f := range files {
		all[target(strings.TrimPrefix(f.Key, dirs.Drains))] = parseState(f.Value, o.Client.Now())
	}
	return all, err
}

// machineOf returns the machine that an entry is for.
func machineOf(key, value string) target { return target("/" + hoststate.MachineOf(key, value)) }
