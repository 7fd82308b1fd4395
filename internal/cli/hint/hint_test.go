package hint

import (
	"strings"
	"testing"
)

// A row that an earlier one matches too would never be shown.
func TestNoGuessIsHidden(t *testing.T) {
	t.Parallel()
	samples := strings.NewReplacer("[", "", "]", "", "SERVICE", "shop", "DOMAIN", "shop.test")
	for i, g := range guesses {
		words := strings.Fields(samples.Replace(g.pattern))
		for j := range words {
			words[j], _, _ = strings.Cut(words[j], "|")
		}
		for _, earlier := range guesses[:i] {
			if _, matches := match(earlier.pattern, words); matches {
				t.Errorf("%q hides %q", earlier.pattern, g.pattern)
			}
		}
	}
}
