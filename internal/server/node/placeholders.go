package node

import (
	"errors"
	"slices"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/internal/security/enroll"
	"rollcall/registry"
)

// A joined load balancer serves from the moment it boots, even if its lbsync cannot report, as with an expired certificate or a wrong
// prefix. So the node at which it checks in makes it a member again. Such a placeholder has no start time, and lbsync overwrites it.

// unknownID is the ID of a placeholder for a load balancer of which there is no record.
const unknownID = "00000000"

// placeholdersFor returns them for a load balancer that has just shut down.
func (n *Node) placeholdersFor(name string) (all []reports.Member) {
	for _, file := range n.list(memberDir) {
		if m, err := reports.ParseMember(file.Value); err == nil && m.Name == name && m.Label() == file.Key.Name() {
			all = append(all, reports.Placeholder(m))
		}
	}
	return all
}

// expectBalancer makes waits expect a load balancer that checks in after a shutdown, or with an expired certificate.
func (n *Node) expectBalancer(name string, isLockedOut bool) (err error) {
	members := n.members()
	if slices.ContainsFunc(members, func(m reports.Member) bool { return m.Name == name }) {
		return nil
	}
	n.noteShutdowns(n.currentReporters(), time.Now()) // It may be back before the next round.
	record, _ := n.shutdownOf(name)
	if record.Members == nil && isLockedOut {
		unknown := reports.Member{ID: unknownID, Name: name, Prefixes: n.allPrefixes(members)}
		record.Members = []reports.Member{reports.WithAllTopics(unknown)}
	}
	for _, m := range record.Members {
		isEnrolled := slices.ContainsFunc(n.members(), func(other reports.Member) bool { return other.Label() == m.Label() })
		if m.Name == name && !isEnrolled {
			err = errors.Join(err, n.putMember(m, 0))
		}
	}
	return err
}

func (n *Node) putMember(m reports.Member, ttl time.Duration) error {
	key, err := registry.ParseKey(string(memberDir) + "/" + m.Label())
	if err != nil || key.Parent() != memberDir {
		return errors.New("invalid member record")
	}
	_, err = n.store.Put(key, registry.PutOptions{Value: m.Text(), TTL: ttl})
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

// endPlaceholders ends those whose load balancer reports under another ID. An lbsync with only feeds never reports, so a new certificate
// is enough for one that is not known to have had hosts.
func (n *Node) endPlaceholders(decoded map[string]*reporter) {
	if n.enroll == nil {
		return
	}
	for _, m := range n.members() {
		if m.Started.IsZero() && (hasSuccessor(m, decoded) || m.ID == unknownID && n.enroll.IsOnlineBalancer(m.Name)) {
			m.Ended = true
			_ = n.putMember(m, reports.TTL) // The next round tries again.
		}
	}
}

func hasSuccessor(m reports.Member, decoded map[string]*reporter) (found bool) {
	for _, r := range decoded {
		switch {
		case r == nil || r.ended || r.Name != m.Name:
		case r.member == m.ID:
			return false
		default:
			found = true
		}
	}
	return found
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
