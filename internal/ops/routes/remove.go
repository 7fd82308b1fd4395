package routes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
	"rollcall/internal/ops"
	"rollcall/internal/ops/certs"
	"rollcall/registry/client"
)

// Remove removes a route, whoever has created it, and also one that only load balancers still have. It can be repeated.
func (o Operator) Remove(ctx context.Context, name route.Name) error {
	w := o.newWaiter(ctx, name, route.Target{})
	defer w.Close()
	v, err := w.read(ctx)
	if err != nil {
		return err
	}
	lost := lostKeys(v, name)
	if len(lost) == 0 {
		if err := o.checkExists(ctx, v, name); err != nil {
			return err
		}
	}
	if err := o.remove(ctx, v, name, lost); err != nil {
		return fmt.Errorf("failed to remove route %s: %w", name, err)
	}
	change := o.newChange(v, name, route.Target{})
	if err := o.Done(change); err != nil {
		return err
	}
	err = w.awaitApplied(ctx, change)
	certs.Operator{Session: o.Session}.AfterRouteRemoval(ctx, name)
	return err
}

// lostKeys returns the keys of a name that only load balancers have, with their values.
func lostKeys(v *snapshot.Routes, name route.Name) map[string]string {
	lost := map[string]string{}
	for _, m := range v.Members {
		for _, c := range m.Newer {
			if !c.Deleted && (c.Key == name.Key() || c.Key == name.HostKey()) {
				lost[c.Key] = c.Value
			}
		}
	}
	if target := kept(v, name); len(lost)+len(v.Entries) == 0 && target != (route.Target{}) { // An older lbsync lists no keys.
		lost[name.Key()] = target.String()
	}
	return lost
}

func (o Operator) checkExists(ctx context.Context, v *snapshot.Routes, name route.Name) error {
	mayKeepMore := func(r route.Report) bool { // A report first lists the routes that it keeps.
		return r.MoreProblems > 0 && len(r.Problems) > 0 && r.Problems[len(r.Problems)-1].Target != route.Target{}
	}
	if len(v.Entries) > 0 || slices.ContainsFunc(v.Reports, mayKeepMore) {
		return nil
	}
	if _, wasRemoved, err := o.Get(ctx, name.TombstoneKey()); wasRemoved || err != nil && !errors.Is(err, snapshot.ErrIsDir) {
		return err
	}
	return noSuchRoute(string(name))
}

func noSuchRoute(name string) error {
	return ops.Refuse(`route %s not found; run "registry route ls" for a list`, name)
}

// remove deletes the host's key before the operator's, which hides it: no request goes there in between.
func (o Operator) remove(ctx context.Context, v *snapshot.Routes, name route.Name, lost map[string]string) error {
	if _, err := o.Client.Set(ctx, name.TombstoneKey(), "", client.SetOptions{TTL: route.TombstoneTTL}); err != nil {
		return err
	}
	for _, key := range []string{name.HostKey(), name.Key()} {
		value, isLost := lost[key]
		exists := slices.ContainsFunc(v.Entries, func(e route.Entry) bool { return e.FromHost == (key == name.HostKey()) })
		if isLost && !exists { // Only a later deletion beats it. The load balancers serve this target already.
			if _, err := o.Client.Set(ctx, key, value, client.SetOptions{}); err != nil {
				return err
			}
		}
		if isLost || exists {
			if err := o.delete(ctx, key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o Operator) delete(ctx context.Context, key string) error {
	if _, err := o.Client.Delete(ctx, key, client.DeleteOptions{}); !client.IsNotFound(err) {
		return err
	}
	return nil
}

// IsKey reports whether an argument is a key below [dirs.Routes], which is how a list names an invalid route.
func IsKey(arg string) bool { return strings.HasPrefix(arg, dirs.Routes+"/") }

// RemoveKey removes the route that a list names by its key. No load balancer has one with an invalid name, so nothing waits for that.
func (o Operator) RemoveKey(ctx context.Context, listed string) error {
	if e := route.ParseEntry(strings.TrimPrefix(listed, dirs.Routes+"/"), ""); e.Fault.Reason != route.InvalidName {
		return o.Remove(ctx, e.Name)
	}
	key, value, err := o.findInvalid(ctx, listed)
	if err != nil {
		return err
	}
	if err := o.delete(ctx, key); err != nil {
		return fmt.Errorf("failed to remove %s: %w", text.Printable(listed), err)
	}
	for dir := path.Dir(key); dir != dirs.Routes && dir != route.HostsDir; dir = path.Dir(dir) {
		_, _ = o.Client.Delete(ctx, dir, client.DeleteOptions{Dir: true}) // An empty directory would block the route with its name.
	}
	change := Change{Name: route.Name(text.Printable(listed))}
	if text.Printable(key+value) == key+value {
		change.Undo = ops.Session{Flags: withoutRouteFlags(o.Flags)}.Command("set", key, value)
	}
	return o.Done(change)
}

// withoutRouteFlags returns the flags that the commands on keys have, too.
func withoutRouteFlags(flags []string) []string {
	return slices.DeleteFunc(slices.Clone(flags), func(f string) bool { return strings.HasPrefix(f, "--wait=") || strings.HasPrefix(f, "--report=") })
}

// findInvalid returns the key that a list shows as a text. Only for a text that may be shortened or escaped does it read all routes.
func (o Operator) findInvalid(ctx context.Context, listed string) (key, value string, err error) {
	if _, _, isMark := route.ParseMark(strings.TrimPrefix(listed, dirs.Routes+"/")); !isMark && path.Clean(listed) == listed {
		if f, found, err := o.Get(ctx, listed); found || err != nil && !errors.Is(err, snapshot.ErrIsDir) {
			return listed, f.Value, err
		}
	}
	if strings.Contains(listed, `\`) || strings.HasSuffix(listed, "...") {
		all, err := o.List(ctx, dirs.Routes)
		if err != nil {
			return "", "", err
		}
		for _, f := range all {
			below := strings.TrimPrefix(f.Key, dirs.Routes+"/")
			if _, _, isMark := route.ParseMark(below); !isMark && string(route.ParseEntry(below, f.Value).Name) == listed {
				return f.Key, f.Value, nil
			}
		}
	}
	return "", "", noSuchRoute(listed)
}
