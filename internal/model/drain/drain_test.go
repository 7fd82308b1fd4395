package drain

import (
	"strings"
	"testing"

	"rollcall/internal/model/dirs"
)

// lbsync must find a question in its listing, which has no names that begin with an underscore.
func TestQuestionIsNotHidden(t *testing.T) {
	for _, want := range []string{"web", "_prod/web", "a/_b"} {
		key, _ := Question("/"+want+"/", "x")
		key = strings.TrimPrefix(key, dirs.Drains)
		if prefix, id, ok := ParseQuestion(key[1:]); !ok || prefix != want || id != "x" || strings.Contains(key, "/_") {
			t.Errorf("%s: %q, %q, %v", key, prefix, id, ok)
		}
	}
}

func TestWithIsAsStrictAsBoth(t *testing.T) {
	for _, tt := range [][3]Mark{
		{{}, {Down: true, CutAfter: 30}, {Down: true, CutAfter: 30}},
		{{CutAfter: 5}, {CutAfter: 30}, {CutAfter: 5}},
	} {
		if a, b := tt[0].With(tt[1]), tt[1].With(tt[0]); a != tt[2] || b != tt[2] {
			t.Errorf("%#v and %#v, want %#v", a, b, tt[2])
		}
	}
}
