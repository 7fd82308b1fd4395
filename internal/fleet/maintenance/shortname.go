package maintenance

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"rollcall/internal/fleet/snapshot"
	"rollcall/lbsync/drain"
)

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
