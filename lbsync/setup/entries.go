package setup

import (
	"context"
	"slices"

	"rollcall/lbsync/pool"
	"rollcall/registry/client"
)

// noteEntries notes each service whose directory has other hosts than its servers. They may be those of another load balancer's backend.
func (p *proposal) noteEntries(ctx context.Context, registry *client.Client) {
	for _, s := range p.Services {
		listing, err := registry.Get(ctx, s.Prefix, client.GetOptions{})
		if client.IsNotFound(err) {
			continue
		}
		if err != nil {
			p.note(`failed to ask the registry whether these directories are in use: check that with "registry ls" before step 1`)
			return
		}
		for _, entry := range listing.Node.Nodes {
			if host, err := pool.ParseValue(entry.Value, 0); err == nil && host.Addr.IsValid() {
				s.registered = append(s.registered, host.Addr)
			}
		}
		for _, entry := range append(listing.Node.Nodes, listing.Node) {
			host, err := pool.ParseValue(entry.Value, 0)
			isKnown := err == nil && slices.ContainsFunc(s.servers, func(o pool.Server) bool { return o.Addr == host.Addr })
			if !isKnown && (entry != listing.Node || !entry.Dir) {
				s.note("the registry already has %q, which is not one of its servers. If that belongs to another service, change the prefix in lbsync.yaml and in step 1", entry.Key)
				break
			}
		}
	}
}
