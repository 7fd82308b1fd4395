package measure

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// A Report is what a run has found: a list of facts, the table of figures, and tables with details.
type Report struct {
	Facts   []string
	Figures Table
	Details []Table

	compared [][]string // the rows of the comparison with the release
	failures []error
	tracked  []Figure // by the row that is running
	costs    Turn     // the values of tracked
}

// Fail makes the run fail after its last row.
func (r *Report) Fail(err error) { r.failures = append(r.failures, err) }

// Track records a cost, so that the whole row is repeated with the release and compared. See Figure for the slack.
func (r *Report) Track(name string, cost, slack float64) {
	if len(r.tracked) == 0 {
		r.costs = Turn{}
	}
	r.tracked = append(r.tracked, Figure{Name: name, Slack: slack})
	r.costs[name] = cost
}

// count returns how many figures have a verdict.
func (r *Report) count(verdict string) int {
	n := 0
	for _, row := range r.Figures.Rows {
		if slices.Contains(row, verdict) {
			n++
		}
	}
	return n
}

// String is the report as Markdown.
func (r *Report) String() string {
	var out strings.Builder
	for _, fact := range r.Facts {
		fmt.Fprintf(&out, "- %s\n", fact)
	}
	compared := Table{
		Title: "Compared with the release",
		Head:  []string{"row", "figure", "current", "release", "times worse", "min–max", "rounds", "verdict"},
		Rows:  r.compared,
	}
	for _, t := range append([]Table{r.Figures, compared}, r.Details...) {
		t.write(&out)
	}
	return out.String()
}

// A Table is printed as Markdown; one without rows is not printed.
type Table struct {
	Title string
	Head  []string
	Rows  [][]string
}

// Add appends a row.
func (t *Table) Add(cells ...string) { t.Rows = append(t.Rows, cells) }

// AddFigures appends a row: a name, then figures.
func (t *Table) AddFigures(name string, figures ...float64) {
	row := []string{name}
	for _, f := range figures {
		row = append(row, Number(f))
	}
	t.Add(row...)
}

func (t *Table) write(out *strings.Builder) {
	if len(t.Rows) == 0 {
		return
	}
	out.WriteString("\n")
	if t.Title != "" {
		fmt.Fprintf(out, "%s:\n\n", t.Title)
	}
	for _, row := range slices.Concat([][]string{t.Head, slices.Repeat([]string{"---"}, len(t.Head))}, t.Rows) {
		fmt.Fprintf(out, "| %s |\n", strings.Join(row, " | "))
	}
}

// The verdicts on a target.
const (
	met    = "met"
	missed = "missed"
)

// A Target is a goal that a figure should reach. Missing it does not fail the run. The zero value asks for nothing.
type Target struct {
	relation string
	bound    float64
}

// AtLeast asks for a figure that is not below bound.
func AtLeast(bound float64) Target { return Target{"≥", bound} }

// AtMost asks for a figure that is not above bound.
func AtMost(bound float64) Target { return Target{"≤", bound} }

func (t Target) String() string {
	if t.relation == "" {
		return ""
	}
	return t.relation + " " + Number(t.bound)
}

// Verdict says whether a figure reaches the target; it says nothing when there is none.
func (t Target) Verdict(v float64) string {
	switch {
	case t.relation == "":
		return ""
	case t.relation == "≥" && v >= t.bound, t.relation == "≤" && v <= t.bound:
		return met
	default:
		return missed
	}
}

// IsMissed reports whether there is a target, and a figure does not reach it.
func (t Target) IsMissed(v float64) bool { return t.Verdict(v) == missed }

// Judge returns four cells: the target, the median of some figures, the smallest and the largest, and the verdict.
func (t Target) Judge(figures []float64) []string {
	return append(append([]string{t.String()}, Middle(figures)...), t.Verdict(Median(figures)))
}

// Middle returns two cells: the median, and the smallest and the largest figure. They are empty for none.
func Middle(figures []float64) []string {
	if len(figures) == 0 {
		return []string{"", ""}
	}
	return []string{Number(Median(figures)), Number(slices.Min(figures)) + "–" + Number(slices.Max(figures))}
}

// Number prints a figure with about three digits.
func Number(v float64) string {
	switch {
	case math.IsNaN(v):
		return "–"
	case v >= 100 || v == 0:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}

// Median is the middle of the figures, or the mean of the two in the middle; NaN of none.
func Median(figures []float64) float64 {
	if len(figures) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(figures))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Mean is NaN of none.
func Mean(figures []float64) float64 {
	var sum float64
	for _, f := range figures {
		sum += f
	}
	return sum / float64(len(figures))
}

// Percentile is the smallest time that this share of all, in percent, does not exceed, in milliseconds; NaN of none.
func Percentile(all []time.Duration, share float64) float64 {
	if len(all) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(all))
	at := int(math.Ceil(share/100*float64(len(sorted)))) - 1
	return float64(sorted[max(at, 0)]) / float64(time.Millisecond)
}
