package node

import (
	"path"
	"slices"
	"time"

	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/config"
	"rollcall/lbsync/reports"
	"rollcall/registry"
)

// The records in this file have no TTL: a lease would be orphaned for all that time when its node ends. Every node writes and deletes them
// by the same rules, and repeats what has failed in its next round.

var (
	shutdownDir = registry.Key(hoststate.ShutdownDir(config.DefaultReport))
	memberDir   = registry.Key(reports.MemberDir(config.DefaultReport))
)

// noteShutdowns keeps a record of each load balancer that has shut down in good order, since its last reports expire.
func (n *Node) noteShutdowns(decoded map[string]*reporter, now time.Time) {
	isOn := map[string]bool{}
	isFollowed := map[string]bool{}
	prefixes := map[string][]string{}
	for _, r := range decoded {
		switch {
		case r == nil:
		case !r.ended:
			isOn[r.Name] = true
			isFollowed[path.Clean("/"+r.prefixes[0])] = true
		case r.stopped:
			prefixes[r.Name] = append(prefixes[r.Name], path.Clean("/"+r.prefixes[0]))
		}
	}
	for name, followed := range prefixes {
		if _, isKnown := n.shutdownOf(name); !isKnown && !isOn[name] {
			n.writeShutdown(name, followed, now)
		}
	}
	for _, file := range n.list(shutdownDir) {
		record, err := hoststate.ParseShutdown(file.Value)
		if err == nil && (isOn[record.Name] || now.Sub(record.Since) > retentionOf(record, isFollowed)) {
			_, _ = n.store.Delete(file.Key, registry.DeleteOptions{})
		}
	}
	n.endPlaceholders(isOn)
}

func (n *Node) writeShutdown(name string, prefixes []string, now time.Time) {
	key, err := registry.ParseKey(string(shutdownDir) + "/" + name)
	if err != nil || key.Parent() != shutdownDir {
		return
	}
	slices.Sort(prefixes)
	record := hoststate.Shutdown{Name: name, Prefixes: slices.Compact(prefixes), Since: now.UTC().Truncate(time.Second)}
	record.IsStatic = n.enroll != nil && n.enroll.IsStaticBalancer(name)
	_, _ = n.store.Put(key, registry.PutOptions{Value: record.Text()})
}

// retentionOf returns how long a record is kept, given the prefixes that load balancers follow now.
func retentionOf(record hoststate.Shutdown, isFollowed map[string]bool) time.Duration {
	switch {
	case record.IsStatic || len(isFollowed) == 0:
		return enroll.DefaultLifetime
	case slices.ContainsFunc(record.Prefixes, func(prefix string) bool { return !isFollowed[prefix] }):
		return reports.AbsenceTTL
	}
	return time.Hour // It was a scale-in.
}

func (n *Node) shutdownOf(name string) (hoststate.Shutdown, bool) {
	found, err := n.store.Get(shutdownDir.Child(name), registry.GetOptions{Uncounted: true})
	if err != nil {
		return hoststate.Shutdown{}, false
	}
	record, err := hoststate.ParseShutdown(found.Value)
	return record, err == nil
}

// placeholderID marks the member that a node writes for a load balancer that cannot write its own.
const placeholderID = "00000000"

// enrollLockedOut makes waits expect a load balancer whose certificate has expired. It runs, and serves the hosts that it last knew.
func (n *Node) enrollLockedOut(name string) error {
	members := n.members()
	if slices.ContainsFunc(members, func(m reports.Member) bool { return m.Name == name }) {
		return nil
	}
	record, isKnown := n.shutdownOf(name)
	if !isKnown {
		record.Prefixes = n.allPrefixes(members)
	}
	m := reports.Member{ID: placeholderID, Name: name, Prefixes: record.Prefixes, Routes: true, Started: time.Now().UTC()}
	_, err := n.store.Put(memberDir.Child(m.Label()), registry.PutOptions{Value: m.Text()})
	return err
}

// allPrefixes returns the services that an unknown load balancer may follow.
func (n *Node) allPrefixes(members []reports.Member) []string {
	all := []string{}
	for _, dir := range n.list(enroll.ServicesDir) {
		all = append(all, string(dir.Key))
	}
	for _, m := range members {
		all = append(all, m.Prefixes...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// endPlaceholders ends a placeholder when its load balancer reports again. An lbsync with only feeds never reports, so a new certificate
// is enough for one that is not known to have had hosts.
func (n *Node) endPlaceholders(isOn map[string]bool) {
	if n.enroll == nil {
		return
	}
	for _, m := range n.members() {
		if m.ID != placeholderID {
			continue
		}
		_, hadHosts := n.shutdownOf(m.Name)
		if isOn[m.Name] || !hadHosts && n.enroll.IsOnlineBalancer(m.Name) {
			m.Ended = true
			_, _ = n.store.Put(memberDir.Child(m.Label()), registry.PutOptions{Value: m.Text(), TTL: reports.TTL})
		}
	}
}

// members returns the load balancers that waits expect.
func (n *Node) members() (all []reports.Member) {
	for _, file := range n.list(memberDir) {
		if m, err := reports.ParseMember(file.Value); err == nil && !m.Ended && m.Label() == file.Key.Name() {
			all = append(all, m)
		}
	}
	return all
}
