package routing

import (
	"fmt"
	"io"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/route"
)

// PrintRoutes prints a table.
func PrintRoutes(w io.Writer, all []Status) error {
	rows := [][]string{{"NAME", "TARGET", "ORIGIN", "LOAD BALANCERS", "PROBLEMS"}}
	for _, s := range all {
		rows = append(rows, []string{string(s.Name), s.Target.String(), s.origin(), strings.Join(s.Balancers, ", "), foldProblems(s.Problems)})
	}
	return text.PrintTable(w, rows)
}

// origin is empty for a route without a usable key.
func (s Status) origin() string {
	switch {
	case s.FromHost:
		return "host"
	case s.Target == route.Target{}:
		return ""
	}
	return "operator"
}

// foldProblems names each problem once, after the load balancers that have it.
func foldProblems(problems []Problem) string {
	var sentences []string
	balancers := map[string][]string{}
	for _, p := range problems {
		sentence := p.String()
		if p.Serves != (route.Target{}) {
			sentence += fmt.Sprintf(" (serves %s)", p.Serves)
		}
		if balancers[sentence] == nil {
			sentences = append(sentences, sentence)
		}
		balancers[sentence] = append(balancers[sentence], p.Balancer)
	}
	for i, sentence := range sentences {
		if names := strings.Join(balancers[sentence], ", "); names != "" {
			sentences[i] = names + ": " + sentence
		}
	}
	return strings.Join(sentences, "; ")
}

// PrintWarnings says what a list of routes may lack.
func (v View) PrintWarnings(w io.Writer) {
	warn := func(line string) { fmt.Fprintln(w, "Warning:  "+text.Printable(line)) }
	if len(v.Entries) > 0 && len(v.Reports)+len(v.Silent) == 0 {
		warn("no load balancer takes routes; see " + docTurnOn)
	}
	for _, m := range v.Silent {
		warn(balancerOf(m) + ": " + silence(m))
	}
	for _, r := range v.Reports {
		if r.MoreProblems > 0 {
			warn(fmt.Sprintf("%s: its report leaves out %s", r.Balancer(), text.Count(r.MoreProblems, "more problem")))
		}
	}
}
