package drain

import "testing"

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
