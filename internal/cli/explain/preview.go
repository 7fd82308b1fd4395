package explain

import (
	"fmt"
	"io"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"rollcall/internal/base/text"
	"rollcall/lbsync"
)

// The colors of a diff, as terminals know them.
const (
	colorNone    = "\x1b[0m"
	colorHeading = "\x1b[1m"
	colorPlace   = "\x1b[36m"
	colorGone    = "\x1b[31m"
	colorNew     = "\x1b[32m"
)

// PrintPreviews prints what a round of lbsync would do: for each file how it would change, and what would be done to the running
// balancer.
func PrintPreviews(w io.Writer, previews []lbsync.Preview, colored bool) error {
	p := previewPrinter{colored: colored}
	for _, preview := range previews {
		p.print(preview)
	}
	_, err := io.WriteString(w, p.String())
	return err
}

// A previewPrinter collects the text, without any control character of a file or a balancer.
type previewPrinter struct {
	strings.Builder
	colored bool
}

func (p *previewPrinter) print(v lbsync.Preview) {
	old := v.Config
	if v.Before == nil {
		old = "/dev/null"
	}
	diff := udiff.Unified(old, v.Config, string(v.Before), string(v.After))
	p.diff(diff)
	p.line(colorHeading, fmt.Sprintf("%s %s: %s", v.Kind, v.Config, fileWords(v, diff)))
	if v.Refused != nil {
		return
	}
	for _, line := range planLines(v) {
		p.line("", "  "+line)
	}
}

// diff colors the lines by how they begin; the first two are the names of the files.
func (p *previewPrinter) diff(text string) {
	n := 0
	for line := range strings.Lines(text) {
		color := ""
		switch {
		case n < 2:
			color = colorHeading
		case line[0] == '@':
			color = colorPlace
		case line[0] == '-':
			color = colorGone
		case line[0] == '+':
			color = colorNew
		}
		p.line(color, strings.TrimSuffix(line, "\n"))
		n++
	}
}

func (p *previewPrinter) line(color, line string) {
	line = text.Escape(line, "\t")
	if p.colored && color != "" {
		line = color + line + colorNone
	}
	p.WriteString(line + "\n")
}

func fileWords(v lbsync.Preview, diff string) string {
	switch {
	case v.Refused != nil:
		return "the new file would be rejected; the current one is kept"
	case v.Before == nil:
		return "the file would be created"
	case diff == "":
		return "the file would not change"
	default:
		return "the file would be replaced"
	}
}

// planLines says what would be done to the running balancer.
func planLines(v lbsync.Preview) []string {
	var lines []string
	switch {
	case v.IsRouteMap:
		return []string{"the routes of the running load balancer would be set to those of this file, without a reload"}
	case v.PlanErr != nil:
		return []string{"failed to plan changes for the running load balancer: " + v.PlanErr.Error()}
	case !v.Plan.Running && v.Plan.ReloadReason == "":
		return []string{"the load balancer is not responding, so its running configuration is unknown"}
	case len(v.Plan.Commands) == 0 && v.Plan.ReloadReason == "":
		return []string{"the running load balancer needs no changes"}
	}
	for _, command := range v.Plan.Commands {
		lines = append(lines, "command: "+command)
	}
	if v.Plan.ReloadReason != "" {
		lines = append(lines, "reload: "+v.Plan.ReloadReason)
	}
	return lines
}
