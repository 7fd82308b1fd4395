// Package spelling finds the name that somebody has probably meant.
package spelling

import "github.com/spf13/cobra"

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
	return ""
}
