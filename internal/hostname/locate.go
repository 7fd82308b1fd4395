package hostname

import (
	"context"
	"path"
	"strings"

	"rollcall/internal/enroll"
	"rollcall/internal/roster"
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
