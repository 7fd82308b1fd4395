package explain

import (
	"cmp"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

// words says what a balancer does with a host.
func (b Balancer) words() string {
	if b.Refused == "" {
		return b.serverWords()
	}
	words := "rejected by the load balancer: " + text.Printable(b.Refused)
	if b.Server != nil {
		words += "; its previous value is in use: " + b.serverWords()
	}
	return words
}

func (b Balancer) serverWords() string {
	unseen := text.Printable(b.Unseen)
	switch {
	case b.Stopped:
		return "the load balancer is not running"
	case b.Server == nil && (b.Silent || b.Unseen != ""):
		return "unknown: " + cmp.Or(unseen, "not observed yet")
	case b.Server == nil:
		return "does not have it"
	}
	state := cmp.Or(string(b.Server.State), "not in its backend")
	if b.Server.Leaving {
		state = reports.Leaving
	}
	words := fmt.Sprintf("%s, %s, health %s", state, text.Count(b.Server.Sessions, "session"), cmp.Or(b.Server.Health, "unknown"))
	if b.Server.Traffic != "" {
		words = text.Printable(b.Server.TrafficText) + "; " + words
	}
	if traffic := hoststate.State(b.Server.Traffic); traffic.IsWord() {
		words = string(traffic) + ": " + words
	}
	if b.Server.HealthReason != "" {
		words += " (" + text.Printable(b.Server.HealthReason) + ")"
	}
	if still := b.Server.UnwantedTraffic.Describe(); still != "" && still != b.Server.TrafficText {
		words += ", " + still
	}
	if unseen != "" {
		words += ", possibly incomplete: " + unseen
	}
	return words
}

// PrintHosts prints a block for each service.
func PrintHosts(w io.Writer, now time.Time, found []Explanation) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, e := range found {
		if i > 0 {
			fmt.Fprintln(table)
		}
		printExplanation(table, now, e)
	}
	return table.Flush()
}

func printExplanation(w io.Writer, now time.Time, e Explanation) {
	name := e.Key
	if e.Addr.IsValid() {
		name = e.Addr.String()
	}
	fmt.Fprintf(w, "%s in %s: %s\n", text.Printable(name), e.Service, cmp.Or(wordOf(e.Verdict), "unknown"))
	row := func(label, content string) { fmt.Fprintf(w, "  %s\t%s\n", label, text.Printable(content)) }
	row("key", dash(e.Key))
	row("why", dash(e.Reason))
	if !e.Since.IsZero() {
		row("since", fmt.Sprintf("%s ago (%s)", age(now, e.Since), e.Since.UTC().Format(time.RFC3339)))
	}
	if !e.Until.IsZero() {
		row("until", fmt.Sprintf("in %s (%s)", text.Span(e.Until.Sub(now)), e.Until.UTC().Format(time.RFC3339)))
	}
	for _, note := range e.Notes {
		row("note", note)
	}
	for _, b := range e.Balancers {
		row(b.Kind, fmt.Sprintf("%s: %s; %s", b.Config, b.words(), b.State))
	}
}

// age is how long ago t was; "?" when that is not known.
func age(now, t time.Time) string {
	if t.IsZero() {
		return "?"
	}
	return text.Span(now.Sub(t))
}

// dash returns a dash for an empty text, and the others without control characters.
func dash(s string) string {
	if s == "" {
		return "-"
	}
	return text.Printable(s)
}
