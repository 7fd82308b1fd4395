package haproxycerts

import (
	"fmt"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
)

// outcome says which parts of a goal are in effect.
func (v view) outcome(goal certs.Goal) certs.Outcome {
	outcome := certs.Outcome{
		Process:      v.process,
		ReloadReason: v.reloadReason,
		IsConfigured: v.HasDirectory || len(v.IDs) > 0,
		Listeners:    v.config.listeners(goal.Dir),
		Loaded:       map[https.Name]bool{},
		Refused:      v.refused,
		Redirects:    map[https.Name]bool{},
		Answers:      map[https.Name]bool{},
	}
	for _, f := range goal.Files {
		if v.IDs[f.Name] == https.IDOf(f.Chain) {
			outcome.Loaded[f.Name] = true
		}
	}
	for name := range goal.Redirects {
		_, isListed := v.Tables[scriptNames][string(name)]
		if isListed || v.Tables[redirects][string(name)] == yes {
			outcome.Redirects[name] = true
		}
	}
	v.addChallenges(goal, &outcome)
	if outcome.IsConfigured && v.lacksRedirect(goal) { // It is no error: the operator may have deleted the rule.
		outcome.Lines = append(outcome.Lines, redirectLines(goal.Dir)...)
	}
	return outcome
}

// lacksRedirect reports whether no rule can redirect some name. The rule of rollcall-https takes no wildcards.
func (v view) lacksRedirect(goal certs.Goal) bool {
	_, hasRule := v.Tables[redirects]
	_, hasScriptRule := v.Tables[scriptNames]
	for name, isWanted := range goal.Redirects {
		if isWanted && !hasRule && (!hasScriptRule || name.IsWildcard()) {
			return true
		}
	}
	return false
}

func (v view) addChallenges(goal certs.Goal, outcome *certs.Outcome) {
	script := v.config.script
	answers, hasMap := v.Tables[challenges]
	for _, name := range goal.Challenges {
		isAnswered := script.thumbprint != "" || answers[string(name)] != ""
		if isAnswered && !v.awaitsPlaceholder[name] {
			outcome.Answers[name] = true
		}
	}
	switch {
	case script.thumbprint != "":
		outcome.Thumbprint = script.thumbprint
		if goal.Thumbprint != "" && goal.Thumbprint != script.thumbprint {
			outcome.Advice = fmt.Sprintf("%s answers challenges for another ACME account; replace %s there with %s, and reload HAProxy",
				script.place, script.thumbprint, goal.Thumbprint)
		}
	case hasMap:
		outcome.Thumbprint = goal.Thumbprint
	case len(goal.Challenges) > 0 && outcome.IsConfigured:
		outcome.Advice = "HAProxy does not answer the CA's challenges; add the lines to the frontend for port 80, and reload HAProxy"
		outcome.Lines = challengeLines(goal.Dir)
	}
}
