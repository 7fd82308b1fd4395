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
	Name reports.BalancerName
	// Label is empty for one that is no member.
	Label string
	// Prefix is that of a service; empty for the whole load balancer.
	Prefix string
}

// IdentityOf returns that of the load balancer whose report has a header.
func IdentityOf(h reports.Header) Identity {
	who := Identity{Name: h.BalancerName()}
	if h.Member != "" {
		who.Label = reports.Member{Name: h.Name, ID: h.Member}.Label()
	}
	return who
}

// An Outcome says what an answer means for a wait.
type Outcome int

// The outcomes. A wait succeeds when each answer is met or unrelated.
const (
	// Pending is for a load balancer that is about to answer.
	Pending Outcome = iota
	// Met is for one that has the change.
	Met
	// Unrelated is for one that the change does not concern.
	Unrelated
	// Stalled is for one that lacks the change until something else happens, such as a host passing its check.
	Stalled
	// Refused is for one that lacks the change until an operator acts.
	Refused
	// Unknown is for one that does not tell now.
	Unknown
	// Unverifiable is for one that can never tell.
	Unverifiable
)

// An Answer says whether one load balancer meets a condition.
type Answer struct {
	Identity
	Outcome Outcome
	// Text says why. Causes has its parts, if it has several.
	Text   string
	Causes []string
	// About is the part of a change that it concerns, such as one certificate; empty for all of it.
	About string
}

// IsMet reports whether the wait needs nothing more from the load balancer.
func (a Answer) IsMet() bool { return a.Outcome == Met || a.Outcome == Unrelated }

// IsUnknown reports whether the load balancer may have the change without telling.
func (a Answer) IsUnknown() bool { return a.Outcome == Unknown || a.Outcome == Unverifiable }

func (a Answer) String() string {
	if a.Name.Full == "" {
		return a.Text
	}
	return a.Name.String() + ": " + a.Text
}

// Unanswered is the answer of a load balancer whose report does not name the question yet.
var Unanswered = Answer{Outcome: Pending, Text: hoststate.Verdict{Reason: hoststate.Unanswered}.String()}

// Silent returns the answer of a member that does not report.
func Silent(m reports.Member) Answer {
	silence := hoststate.Verdict{Reason: hoststate.Silent, Detail: m.Label()}
	return Answer{Identity: IdentityOf(reports.HeaderOf(m)), Outcome: Unknown, Text: silence.String()}
}

// unmet returns the answers that keep a wait from succeeding, and whether none of those is known.
func unmet(answers []Answer) (open []Answer, areUnknown bool) {
	open = slices.DeleteFunc(slices.Clone(answers), Answer.IsMet)
	return open, !slices.ContainsFunc(open, func(a Answer) bool { return !a.IsUnknown() })
}

// Join returns some answers as one line.
func Join(answers []Answer) string {
	var texts []string
	for _, a := range answers {
		texts = append(texts, a.String())
	}
	return strings.Join(texts, "; ")
}

// A Census has the load balancers that a wait needs an answer from, even if they vanish. The registry may lose a member in a restart, and
// the lbsync of any other may have died a moment ago.
type Census map[Identity]bool

// Update takes the load balancers that the registry has now, each with whether it must be missed if it vanishes. It returns the answers of
// those that have vanished without ending, and one for all that an empty node cannot know.
func (c Census) Update(ctx context.Context, src snapshot.Source, present map[Identity]bool) (vanished []Answer) {
	for one := range c {
		isPresent := slices.ContainsFunc(slices.Collect(maps.Keys(present)), func(other Identity) bool {
			return one.Prefix == other.Prefix && (one.Label != "" && one.Label == other.Label || one.Label == "" && one.Name.Full == other.Name.Full)
		})
		switch {
		case isPresent, one.Label != "" && src.HasEnded(ctx, one.Label):
			delete(c, one)
		case one.Label != "":
			silence := hoststate.Verdict{Reason: hoststate.Silent, Detail: one.Label}
			text := "it vanished from the registry during the wait, and " + silence.String()
			vanished = append(vanished, Answer{Identity: one, Outcome: Unknown, Text: text})
		default:
			vanished = append(vanished, Answer{Identity: one, Outcome: Unknown, Text: "its lbsync stopped reporting during the wait"})
		}
	}
	for one, isNeeded := range present {
		if isNeeded {
			c[one] = true
		}
	}
	slices.SortFunc(vanished, func(a, b Answer) int {
		return strings.Compare(a.Name.Full+a.Prefix+a.Label, b.Name.Full+b.Prefix+b.Label)
	})
	if src.Client != nil && src.Client.IsAtEmptyNode() {
		text := "the node has started empty and reaches none of the nodes in its join setting, so it may not know all load balancers"
		vanished = append(vanished, Answer{Outcome: Unknown, Text: text})
	}
	return vanished
}
