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
}

// String is the report as Markdown.
func (r *Report) String() string {
	var out strings.Builder
	for _, fact := range r.Facts {
		fmt.Fprintf(&out, "- %s\n", fact)
	}
	for _, t := range append([]Table{r.Figures}, r.Details...) {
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

// A Target is what a figure should reach. The zero value asks for nothing.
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
		return "met"
	default:
		return "missed"
	}
}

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
