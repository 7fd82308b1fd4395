package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// One line of the screen is left for the prompt.
func TestHelpFitsOneScreen(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"", "--help", "-h", "help"} {
		got := runCommand(t.Context(), testEnv(append([]string{}, strings.Fields(line)...)))
		if got.code != 0 || strings.Count(got.stdout, "\n") > 23 || !strings.Contains(got.stdout, `"registry help all"`) {
			t.Errorf("registry %s: %+v", line, got)
		}
		for row := range strings.SplitSeq(got.stdout, "\n") {
			if len(row) > 80 {
				t.Errorf("registry %s: %d columns: %s", line, len(row), row)
			}
		}
	}
}

func TestHelpAllHasEveryCommand(t *testing.T) {
	t.Parallel()
	got := runCommand(t.Context(), testEnv([]string{"help", "all"}))
	eachCommand(func(words []string, cmd *cobra.Command) {
		if len(words) == 1 && !strings.Contains(got.stdout, "\n  "+cmd.Name()+" ") {
			t.Errorf("%s is missing:\n%s", cmd.Name(), got.stdout)
		}
	})
}
