package kubernetes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/register/hooks"
	"rollcall/registry/client"
)

// hashLen is how many bytes of a hash stand for the part that is cut from a long name.
const hashLen = 8

// A naming gives the pods of a cluster their keys.
type naming struct {
	// group is that of --group, or empty. unnamed is the name that the group has without it.
	group, unnamed string
}

// key returns the name of the entry for POD.NAMESPACE. The group comes first, so that access rules for *.NAMESPACE match.
func (n naming) key(pod string) string {
	if n.group != "" {
		pod = strings.TrimLeft(n.group, "_") + "." + pod // A key that begins with _ is hidden.
	}
	if len(pod) <= text.MaxWordLen {
		return pod
	}
	sum := sha256.Sum256([]byte(pod))
	return fmt.Sprintf("%x%s", sum[:hashLen], pod[len(pod)-text.MaxWordLen+2*hashLen:])
}

// keyed returns the pods by the names of their entries. One without a port gets that of its entry, or is left out.
//
// In a named group, a pod keeps an entry POD.NAMESPACE that was written before the group had a name, or by an earlier version: drain
// marks and waits refer to it. That ends when the entry leaves, or another cluster takes it over.
func (n naming) keyed(pods, registered, own, unnamed map[string]hooks.Member) map[string]hooks.Member {
	members := map[string]hooks.Member{}
	for name, m := range pods {
		before, isOwn := own[name]
		if !isOwn && unnamed[name].Addr == m.Addr { // With another address it is another cluster's.
			before, isOwn = unnamed[name], true
		}
		if !isOwn {
			name = n.key(name)
			before = registered[name]
		}
		if m.Port = cmp.Or(m.Port, before.Port); m.Port != 0 {
			members[name] = m
		}
	}
	return members
}

// entries returns those of a named group and of the unnamed one that do not leave.
func (n naming) entries(ctx context.Context, g *hooks.Group) (own, unnamed map[string]hooks.Member, err error) {
	if n.group == "" {
		return nil, nil, nil
	}
	dir, err := g.Dir(ctx)
	if err != nil {
		return nil, nil, err
	}
	own, errOwn := g.Entries(ctx)
	unnamed, errUnnamed := (&hooks.Group{Name: n.unnamed, Service: dir, Machines: g.Machines}).Entries(ctx)
	marks, err := g.Machines.Departures(ctx, dir)
	for name := range marks {
		delete(own, name)
		delete(unnamed, name)
	}
	n.removeDuplicates(ctx, g.Machines.Client, dir, own, unnamed)
	return own, unnamed, errors.Join(errOwn, errUnnamed, err)
}

// removeDuplicates deletes the unnamed entries of pods that have one in the named group too. While a process without the group is still
// terminating, both register a new pod.
func (n naming) removeDuplicates(ctx context.Context, c *client.Client, dir string, own, unnamed map[string]hooks.Member) {
	for name, m := range unnamed {
		if own[n.key(name)].Addr == m.Addr {
			delete(unnamed, name)
			_, _ = c.Delete(ctx, path.Join(dir, name), client.DeleteOptions{}) // The next round retries.
		}
	}
}
