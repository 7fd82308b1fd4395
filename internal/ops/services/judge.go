package services

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

// judge reads the answer to a question.
func judge(b setting.Report, question string, wanted setting.Values) wait.Answer {
	answer, answered := b.Answers[question]
	isCurrent := answered && hasSeen(answer, wanted)
	refusals := refusalsOf(answer.States, wanted)
	switch {
	case answered && len(answer.States) == 0:
		return wait.Answer{Outcome: wait.Unrelated, Text: "does not have this service"}
	case !isCurrent && b.Error != "":
		return wait.Answer{Outcome: wait.Stalled, Text: notApplied(b)}
	case !answered:
		return wait.Unanswered
	case !isCurrent:
		return wait.Answer{Outcome: wait.Pending, Text: "still has the previous settings"}
	case len(refusals) > 0:
		return wait.Answer{Outcome: wait.Refused, Text: strings.Join(refusals, "; "), Causes: refusals}
	case b.Unverified && !b.Stopped && !answer.AwaitsHost && b.Kind != reports.KindFeed:
		return wait.Answer{Outcome: wait.Unverifiable, Text: isUnverified}
	}
	return wait.Answer{Outcome: wait.Met, Text: confirmation(b, answer, wanted)}
}

const isUnverified = "its file has the settings, but lbsync cannot see whether it runs that file"

// hasSeen reports whether an answer was made from the wanted values, as far as its lbsync knows their names.
func hasSeen(answer setting.Answer, wanted setting.Values) bool {
	for name, value := range wanted {
		s, isKnown := answer.States[name]
		if isKnown && (answer.Registry[name] != value || value == "" && s.Source == setting.FromRegistry) {
			return false
		}
	}
	return true
}

// refusalsOf names the settings that need the same edit together.
func refusalsOf(states setting.States, wanted setting.Values) []string {
	var refusals []string
	var edits findings
	for _, name := range namesOf(wanted) {
		switch s, isKnown := states[name]; {
		case wanted[name] == "":
		case !isKnown:
			refusals = append(refusals, fmt.Sprintf("its lbsync does not know %s; upgrade it", name))
		case s.Ignored != "":
			edits.add(string(name)+" "+s.Ignored, s.Help)
		}
	}
	for _, line := range edits.lines() {
		refusals = append(refusals, "does not follow "+line)
	}
	return refusals
}

func confirmation(b setting.Report, answer setting.Answer, wanted setting.Values) string {
	var values []string
	for _, name := range namesOf(wanted) {
		switch s := answer.States[name]; {
		case s.Help != "":
			values = append(values, fmt.Sprintf("%s %s (%s)", name, cmp.Or(s.Value, "unset"), s.Help))
		case s.Source == setting.FromRegistry:
			values = append(values, string(name)+" "+s.Value)
		case slices.Contains(setting.Names, name):
			values = append(values, string(name)+" "+describe(s))
		}
	}
	list := cmp.Or(strings.Join(values, ", "), "the service")
	switch {
	case b.Stopped:
		return "is stopped; it has the change when it starts"
	case answer.AwaitsHost:
		return "will run " + list + " with the first host"
	case b.Kind == reports.KindFeed:
		return "offers " + list + "; its readers cannot be seen"
	}
	return "runs " + list
}

func ignores(name setting.Name, s setting.State) string {
	return fmt.Sprintf("does not follow %s %s: %s", name, s.Ignored, s.Help)
}

func notApplied(b setting.Report) string { return "cannot apply changes: " + b.Error }

// describe returns a value with its source.
func describe(s setting.State) string {
	if s.Value == "" && s.Source == setting.FromDefault {
		return "unset"
	}
	return fmt.Sprintf("%s (%s)", cmp.Or(s.Value, "unknown"), s.Source)
}
