package status

import (
	"slices"

	"rollcall/internal/model/hoststate"
)

const actionLoopback = `Make the application listen on its machine's address, and repeat "registry join" there. ` +
	"Or run it on this load balancer too. See docs/hosts.md#one-machine-with-all-roles."

// outOfReach names the hosts on loopback that the load balancers of other machines lack. A load balancer with such a host of its own is
// meant to serve that one. A host that no load balancer can use is a rejected entry.
func (j serviceJudge) outOfReach() (all []Problem) {
	for b := range j.Reporting {
		hasOwn := slices.ContainsFunc(j.Hosts, func(h hoststate.Summary) bool { return h.IsLoopback && !b.CannotReach(&h) })
		if hasOwn || b.Stopped {
			continue
		}
		var lacking []*hoststate.Summary
		for i := range j.Hosts {
			h := &j.Hosts[i]
			if h.State == hoststate.WordUp && b.CannotReach(h) && j.now.Sub(h.Since) >= followTime {
				lacking = append(lacking, h)
			}
		}
		if lacking != nil {
			p := j.ofHosts(lacking, actionLoopback)
			p.Text = b.Balancer() + " cannot reach " + p.Text + ": the application listens only on the loopback of another machine"
			all = append(all, p)
		}
	}
	return all
}
