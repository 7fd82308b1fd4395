package wait

import (
	"context"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

// An Identity names a load balancer for longer than its reports last.
type Identity struct {
	// Name is the one that people know. Label is empty for one that is no member.
	Name, Label string
	// Prefix is that of a service; empty for the whole load balancer.
	Prefix string
}

// An Answer says whether one load balancer meets a condition.
type Answer struct {
	Identity
	IsMet bool
	// IsUnknown is true if it does not tell.
	IsUnknown bool
	// Text says why.
	Text string
}

func (a Answer) String() string { return a.Name + ": " + a.Text }

// Silent returns the answer of a member that does not report.
func Silent(m reports.Member) Answer {
	who := Identity{Name: reports.Report{Name: m.Name, Config: m.Config}.Balancer(), Label: m.Label()}
	return Answer{Identity: who, IsUnknown: true, Text: hoststate.Verdict{Reason: hoststate.Silent, Detail: m.Label()}.String()}
}

// Unmet returns the answers that keep a wait from ending, and whether all of those are unknown.
func Unmet(answers []Answer) (reasons []string, areUnknown bool) {
	areUnknown = true
	for _, a := range answers {
		if !a.IsMet {
			reasons, areUnknown = append(reasons, a.String()), areUnknown && a.IsUnknown
		}
	}
	return reasons, areUnknown
}

// A Census has the load balancers that a wait needs an answer from, even if they vanish. The registry may lose a member in a restart, and
// the lbsync of any other may have died a moment ago.
type Census map[Identity]bool

// Update takes the load balancers that the registry has now, each with whether it must be missed if it vanishes. It returns the answers of
// those that have vanished without ending.
func (c Census) Update(ctx context.Context, src snapshot.Source, present map[Identity]bool) (vanished []Answer) {
	for one := range c {
		isPresent := slices.ContainsFunc(slices.Collect(maps.Keys(present)), func(other Identity) bool {
			return one.Prefix == other.Prefix && (one.Label != "" && one.Label == other.Label || one.Label == "" && one.Name == other.Name)
		})
		switch {
		case isPresent, one.Label != "" && src.HasEnded(ctx, one.Label):
			delete(c, one)
		case one.Label != "":
			silence := hoststate.Verdict{Reason: hoststate.Silent, Detail: one.Label}
			vanished = append(vanished, Answer{one, false, true, "it vanished from the registry during the wait, and " + silence.String()})
		default:
			vanished = append(vanished, Answer{one, false, true, "its lbsync stopped reporting during the wait"})
		}
	}
	for one, isNeeded := range present {
		if isNeeded {
			c[one] = true
		}
	}
	slices.SortFunc(vanished, func(a, b Answer) int { return strings.Compare(a.Name+a.Prefix+a.Label, b.Name+b.Prefix+b.Label) })
	return vanished
}
