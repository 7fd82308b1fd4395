package hostname

import (
	"context"
	"fmt"
	"path"
	"strings"

	"rollcall/internal/fleet/roster"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/drain"
	"rollcall/registry/client"
)

// joinedKey returns where a joined host with the name SERVICE/NAME registers, and whether the name has this form.
func (n Name) joinedKey() (key string, ok bool) {
	service, name, _ := strings.Cut(string(n), "/")
	return path.Join(string(enroll.ServicesDir), service, name), service != "" && name != "" && !strings.Contains(name, "/")
}

// Locate returns /services/web/fe1 for web/fe1 if the registry knows of that key, and not of /web/fe1. Otherwise it returns the name,
// also after an error: that comes again with the caller's next request.
func (n Name) Locate(ctx context.Context, r roster.Registry) Name {
	joined, ok := n.joinedKey()
	if !ok {
		return n
	}
	if known, _ := isKnown(ctx, r, joined, path.Dir(joined)); !known {
		return n
	}
	own, _ := n.Key()
	if known, err := isKnown(ctx, r, own, own); known || err != nil {
		return n
	}
	return Name(joined)
}

// CheckNotMachine returns an error for SERVICE/MACHINE if the machine has only containers in that service. No load balancer has that key,
// so it would count as safe to stop. Call it on the result of [Name.Locate].
func (n Name) CheckNotMachine(ctx context.Context, c *client.Client) error {
	key, _ := n.Key()
	if path.Dir(path.Dir(key)) != string(enroll.ServicesDir) {
		return nil
	}
	if _, err := c.Get(ctx, key, client.GetOptions{}); !client.IsNotFound(err) {
		return nil
	}
	service, err := c.Get(ctx, path.Dir(key), client.GetOptions{Sorted: true})
	if err != nil {
		return nil //nolint:nilerr // A failure comes again with the caller's next request.
	}
	for _, entry := range service.Node.Nodes {
		if machine := path.Base(key); entry.Key != key && enroll.MachineOf(entry.Key) == machine {
			return fmt.Errorf("%s is not registered, but its containers are; name one, such as %q, or the whole machine: %s", key, entry.Key, machine)
		}
	}
	return nil
}

// isKnown reports whether a key is drained, a load balancer follows its directory, or another key, its sign, exists.
func isKnown(ctx context.Context, r roster.Registry, key, sign string) (bool, error) {
	for _, each := range []string{sign, drain.Key(key)} {
		if _, err := r.Client.Get(ctx, each, client.GetOptions{}); !client.IsNotFound(err) {
			return err == nil, err
		}
	}
	balancers, _, err := r.Balancers(ctx, path.Dir(key))
	return len(balancers) > 0, err
}
