package spelling

import "testing"

func TestNearest(t *testing.T) {
	t.Parallel()
	for word, want := range map[string]string{"wbe": "web", "gren": "green", "api": "", "": ""} {
		if got := Nearest([]string{"green", "web"}, word); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}
}
