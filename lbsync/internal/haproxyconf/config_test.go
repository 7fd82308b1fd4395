package haproxyconf

import (
	"fmt"
	"strings"
	"testing"
)

// Each case has files that end with one section. A "?" marks the lines of it that HAProxy may skip.
func TestEffectiveLines(t *testing.T) {
	t.Parallel()
	for texts, want := range map[string]string{
		"backend b\n own": "own",
		"defaults\n a\n|defaults x\n b\n|backend b\n own":                             "b own",
		"defaults x\n a\ndefaults\n b\n|listen l from x":                              "a",
		"defaults x\n a\ndefaults from x\n b\nfrontend f":                             "a b",
		"defaults x\n a\ndefaults y from x\n b\ndefaults x\n c\nbackend b from y":     "a b",
		"defaults x\n a\ndefaults x from x\n b\nbackend b from x":                     "a b",
		"defaults x\n a\ndefaults from x\n b\nbackend b from from":                    "",
		"defaults x\n a\ndefaults\n b\nbackend from from x":                           "a",
		"defaults\n a\nbackend b from elsewhere":                                      "",
		"defaults\n a\npeers p\n own":                                                 "own",
		"backend b\n own\n| stray":                                                    "own",
		".if 1\ndefaults\n a\n.if 0\n b\n.else\n c\n.endif\n d\n.endif\nbackend b\ne": "a? b? c? d? e",
	} {
		var files []*File
		for text := range strings.SplitSeq(texts, "|") {
			files = append(files, &File{Text: text})
		}
		var got []string
		all := Parse(files...).Sections
		for _, l := range all[len(all)-1].Effective() {
			got = append(got, fmt.Sprint(l.Joined(), map[bool]string{true: "?"}[l.Conditional]))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %q", texts, got, want)
		}
	}
}
