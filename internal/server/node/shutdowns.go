package node

import (
	"path"
	"slices"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/security/enroll"
	"rollcall/registry"
)

// The records in this file have no TTL: a lease would be orphaned for all that time when its node ends. Every node writes and deletes them
// by the same rules, and repeats what has failed in its next round.

var (
	shutdownDir = registry.Key(hoststate.ShutdownDir(dirs.Reports))
	memberDir   = registry.Key(reports.MemberDir(dirs.Reports))
)

// noteShutdowns keeps a record of each load balancer that has shut down in good order, since its last reports expire.
func (n *Node) noteShutdowns(decoded map[string]*reporter, now time.Time) {
	isOn := map[string]bool{}
	for _, m := range n.members() {
		isOn[m.Name] = true
	}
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
		if _, isKnown := n.shutdownOf(name); !isKnown && !isOn[name] && !n.isReplacedPod(name, followed, isFollowed) {
			n.writeShutdown(name, followed, now)
		}
	}
	for _, file := range n.list(shutdownDir) {
		record, err := hoststate.ParseShutdown(file.Value)
		if err == nil && (isOn[record.Name] || now.Sub(record.Since) > retentionOf(record, isFollowed)) {
			_, _ = n.store.Delete(file.Key, registry.DeleteOptions{})
		}
	}
	n.endPlaceholders(decoded)
}

// isReplacedPod reports whether a load balancer has announced its deletion, and others follow all its services.
func (n *Node) isReplacedPod(name string, prefixes []string, isFollowed map[string]bool) bool {
	_, err := n.store.Get(registry.Key(hoststate.TransitionKey(dirs.Reports, name)), registry.GetOptions{Uncounted: true})
	return err == nil && !slices.ContainsFunc(prefixes, func(prefix string) bool { return !isFollowed[prefix] })
}

func (n *Node) writeShutdown(name string, prefixes []string, now time.Time) {
	key, err := registry.ParseKey(string(shutdownDir) + "/" + name)
	if err != nil || key.Parent() != shutdownDir {
		return
	}
	slices.Sort(prefixes)
	record := hoststate.Shutdown{Name: name, Prefixes: slices.Compact(prefixes), Since: now.UTC().Truncate(time.Second)}
	if n.enroll != nil {
		record.IsStatic = n.enroll.IsStaticBalancer(name)
		record.Members = n.placeholdersFor(name)
	}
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
