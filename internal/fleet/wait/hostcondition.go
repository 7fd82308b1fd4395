package wait

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
)

// A condition is what a [Host] waits for. It has no clock and no network. Package hoststate judges the balancers.
type condition struct {
	// key is absolute: it has a slash in front and none at its end.
	key  string
	goal hoststate.Goal
	// min is how many balancers there have to be at least.
	min int
}

// An observation is what the registry holds about the host at one moment, with what the wait adds.
type observation struct {
	snapshot.Host
	// addrs are all addresses that the entry has had during the wait.
	addrs []netip.AddrPort
	// successors are the keys of other entries that have taken over an address of the host.
	successors map[netip.AddrPort]string
	// excluding has the ids of the balancers that have excluded the host during the wait.
	excluding map[string]bool
	// holders are the answers of the balancers that hold or held the host under another prefix.
	holders []Answer
	// question is the id of the one that was asked since the entry became what it is; empty for none.
	question string
}

// name returns the host's key as a balancer has it.
func (c condition) name(b *hoststate.Balancer) string { return strings.TrimPrefix(c.key, b.Prefix+"/") }

// host returns the host as a balancer has to know it.
func (c condition) host(s observation, b *hoststate.Balancer) hoststate.Host {
	h := hoststate.Host{Key: c.name(b), Addrs: s.addrs, Successors: s.successors, Mark: s.Mark.ID, Question: s.question}
	h.IsElsewhere = s.excluding[idOf(b)]
	if s.Exists {
		h.Hash = reports.ValueHash(s.Value)
	}
	return h
}

// check returns the answer of one balancer, and the reason for it.
func (c condition) check(s observation, b *hoststate.Balancer) (Answer, hoststate.Reason) {
	v, isMet := b.Meets(c.host(s, b), c.goal)
	if v.Reason == hoststate.OutOfReach && !c.goal.IsDeparture() {
		server, _ := hoststate.Parse(s.Value)      // An invalid value has no loopback.
		isMet = isMet && server.Loopback.IsValid() // The report may be about a previous value.
	}
	a := answerOf(Identity{reports.NameOf(&b.Report), b.Label, b.Prefix}, v, isMet)
	if c.goal.IsDeparture() && v.Reason == hoststate.Serves {
		a.Text = "still " + a.Text
	}
	if !isMet && b.Rejection != "" {
		a.Text += " (" + b.Rejection + ")"
	}
	return a, v.Reason
}

func answerOf(who Identity, v hoststate.Verdict, isMet bool) Answer {
	a := Answer{Identity: who, Outcome: Pending, Text: v.String()}
	switch {
	case isMet:
		a.Outcome = Met
	case v.State() == hoststate.Unknown:
		a.Outcome = Unknown
	}
	return a
}

// idOf distinguishes the balancers of an observation.
func idOf(b *hoststate.Balancer) string {
	return strings.Join([]string{b.Prefix, b.Name, b.Config, b.Service, b.Member}, "\x00")
}

// wanted returns the goal in words.
func (c condition) wanted() string {
	switch {
	case c.goal.IsDeparture():
		return "gone everywhere"
	case c.goal == hoststate.Applied:
		return "served everywhere"
	}
	return "healthy everywhere"
}

// missing says what the registry lacks for the condition, apart from what balancers do. It is empty if it lacks nothing.
func (c condition) missing(s observation) string {
	gone := c.goal.IsDeparture()
	count := max(len(s.Balancers), len(s.holders)) // One load balancer may be in both.
	switch {
	case gone && s.Exists && !s.IsDrained && hoststate.WantsTraffic(s.Value):
		return "the entry is still registered with state up"
	case !gone && !s.Exists:
		return "entry not found"
	case count == 0:
		return "no load balancer reports on " + strings.Join(snapshot.Above(c.key), " or ")
	case count < c.min:
		return fmt.Sprintf("%d of %d load balancers report", count, c.min)
	case !gone && !slices.ContainsFunc(s.Balancers, func(b hoststate.Balancer) bool { return !b.Stopped }):
		return "no load balancer is running"
	case !gone && !slices.ContainsFunc(s.Balancers, func(b hoststate.Balancer) bool { return !b.Stopped && !b.Excludes(c.name(&b)) }):
		return "it listens on loopback only, and no load balancer runs on its machine"
	}
	return ""
}

// hint says why an entry that exists is not served. It is empty if neither its value nor an operator prevents it.
func (c condition) hint(s observation) string {
	if c.goal.IsDeparture() || !s.Exists {
		return ""
	}
	server, err := hoststate.Parse(s.Value)
	switch {
	case err != nil:
		return "invalid entry: " + strings.TrimPrefix(err.Error(), "entry rejected: ")
	case server.State == pool.Down && hoststate.FailedCheck(s.Value) != "":
		return "the entry has state down (" + hoststate.FailedCheck(s.Value) + ")"
	case server.State != pool.Up:
		return "the entry has state " + string(server.State)
	case s.IsDrained:
		return "an operator has drained it; run registry undrain to end the drain"
	}
	return ""
}

// addresses adds those that the entry has in an observation to some others.
func (c condition) addresses(s observation, addrs []netip.AddrPort) []netip.AddrPort {
	if server, err := pool.ParseValue(s.Value, 0); err == nil && server.Host == "" && !slices.Contains(addrs, server.Addr) {
		addrs = append(addrs, server.Addr)
	}
	for i := range s.Balancers {
		addrs = s.Balancers[i].AppendAddresses(addrs, c.name(&s.Balancers[i]))
	}
	return addrs
}
