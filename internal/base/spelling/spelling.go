// Package spelling finds the name that somebody has probably meant.
package spelling

import (
	"slices"

	"github.com/spf13/cobra"
)

// Nearest returns the name that a word is probably a misspelling of; empty for none.
func Nearest(known []string, word string) string {
	var names cobra.Command // It knows which words are near.
	for _, name := range known {
		names.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	for edits := 1; edits <= min(2, len(word)/3); edits++ {
		names.SuggestionsMinimumDistance = edits
		for _, name := range names.SuggestionsFor(word) {
			if len(name) <= len(word)+edits { // Others only begin with the word.
				return name
			}
		}
	}
	for i := 1; i < len(word); i++ { // Two swapped letters count as two edits above, which a short word may not have.
		swapped := word[:i-1] + word[i:i+1] + word[i-1:i] + word[i+1:]
		if slices.Contains(known, swapped) {
			return swapped
		}
	}
	return ""
}
