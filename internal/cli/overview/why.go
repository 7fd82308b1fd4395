package overview

import (
	"fmt"
	"io"
	"time"

	"rollcall/internal/base/text"
	"rollcall/registry/client"
)

// PrintNotes prints a line for each note.
func PrintNotes(w io.Writer, notes []client.Note) error {
	for _, n := range notes {
		from := ""
		if n.From != "" {
			from = " (" + text.Printable(n.From) + ")"
		}
		if _, err := fmt.Fprintf(w, "%s  %s%s\n", n.Time.UTC().Format(time.RFC3339), text.Printable(n.Text), from); err != nil {
			return err
		}
	}
	return nil
}
