package setup

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/pool"
	"rollcall/registry/client"
)

// An entry is a key that the registry has already. Its address is zero if its value has none.
type entry struct {
	key    string
	server pool.Server
}

// readEntries returns the entries of the proposed services, and matches them with their hosts. In a joined cluster it returns those of all
// services, because a machine has one name there.
func (p *proposal) readEntries(ctx context.Context, registry *client.Client) (all []entry) {
	if registry == nil {
		return nil
	}
	for _, dir := range p.directories() {
		listing, err := registry.Get(ctx, dir, client.GetOptions{Recursive: true, Sorted: true})
		if client.IsNotFound(err) {
			continue
		}
		if err != nil {
			p.note(`failed to ask the registry whether these directories are in use: check that with "registry ls" before step 1`)
			break
		}
		all = append(all, entriesOf(listing.Node)...)
	}
	for _, s := range p.Services {
		s.match(all)
	}
	return all
}

func (p *proposal) directories() (dirs []string) {
	if p.joined {
		return []string{servicesDir}
	}
	for _, s := range p.Services {
		dirs = append(dirs, s.Prefix)
	}
	return dirs
}

func entriesOf(node *client.Node) (all []entry) {
	if !node.Dir {
		server, _ := pool.ParseValue(node.Value, 0) // An invalid value has no address.
		return []entry{{node.Key, server}}
	}
	for _, child := range node.Nodes {
		all = append(all, entriesOf(child)...)
	}
	return all
}

// match finds the hosts that are registered. It notes any other entry, which may be that of another load balancer's backend.
func (s *service) match(entries []entry) {
	foreign, dir := "", s.Prefix+"/"
	for _, e := range entries {
		if e.key != s.Prefix && !strings.HasPrefix(e.key, dir) {
			continue
		}
		at := slices.IndexFunc(s.hosts, func(h *host) bool { return h.Addr == e.server.Addr })
		if at < 0 || path.Dir(e.key) != s.Prefix {
			foreign = cmp.Or(foreign, e.key)
			continue
		}
		h := s.hosts[at]
		if own, _ := pool.ParseValue(h.value(), 0); own.Weight != e.server.Weight || own.Backup != e.server.Backup || own.MaxConn != e.server.MaxConn {
			s.note("%q is registered with another weight, limit or backup role, which applies after step 3. To keep yours, have it register %s", e.key, h.value())
		}
		if h.name, h.isRegistered = path.Base(e.key), true; h.State != pool.Up {
			s.note("%s is out of service here, but registered. It gets requests after step 3, unless you drain %q on all load balancers", h.Addr, e.key)
		}
	}
	if foreign != "" {
		s.note("the registry already has %q, which is not one of its servers. If that belongs to another service, change the prefix in lbsync.yaml and in step 1", foreign)
	}
}
