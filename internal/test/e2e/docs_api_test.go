//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
)

// The requests of docs/reference/api.md get the answers that it shows, but for numbers, times and versions.
func TestDocumentedAPI(t *testing.T) {
	runsLight(t)
	d := openDocument(t, "docs/reference/api.md")
	p := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--name=a", "--data-dir="+t.TempDir())
	term := openTerminal(t, nil, "env")
	changing := regexp.MustCompile(`"\d{4}-\d\d-\d\dT[^"]*Z"|"rollcall":"[^"]*"|"id":"[0-9a-f]*"|\d{13,}|"ttl":1[0-5]`)
	shape := func(text string) string {
		text = strings.ReplaceAll(text, "127.0.0.1:4001", strings.TrimPrefix(p.Base, "http://"))
		return strings.ReplaceAll(changing.ReplaceAllString(text, "#"), "}\n\n", "}\n")
	}
	for len(d.blocks) > 0 {
		request := d.sh("")
		request.text = strings.ReplaceAll(request.text, "http://127.0.0.1:4001", p.Base)
		got, want := term.run(request), d.take(d.blocks[0].lang, "")
		if shape(got) != shape(want.text) {
			t.Errorf("%s: got\n%s\nwant\n%s", want.where, got, want.text)
		}
	}
}
