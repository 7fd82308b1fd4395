package setup_test

import (
	"flag"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"rollcall/lbsync/setup"
)

var folder = flag.String("setup.folder", "testdata", "try init on every haproxy.cfg and nginx.conf below this folder")

// TestFolder runs init on other people's files, and compares each proposal with the original. It starts no balancer, only their checks.
// "make try-init" runs it without a network.
func TestFolder(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	err := filepath.WalkDir(*folder, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && filepath.Ext(path) != ".golden" {
			name, _ := filepath.Rel(*folder, path)
			text := strings.ReplaceAll(read(t, path), "127.0.1.", "10.0.1.") // Else a balancer at *:80 would have itself as a server.
			switch {
			case strings.HasSuffix(path, ".cfg"):
				t.Run(name, func(t *testing.T) { tryHAProxy(t, text) })
			case strings.HasSuffix(path, ".conf") || strings.Contains(filepath.Base(path), "nginx"):
				t.Run(name, func(t *testing.T) { tryNginx(t, text) })
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// wantFault runs init on a file that the balancer refuses on this machine. It must say why, in the balancer's words.
func wantFault(t *testing.T, dir, file string) {
	t.Helper()
	said, err := run(t, dir, file, func(o *setup.Options) { o.Yes = true })
	if err == nil || !regexp.MustCompile(`(?:haproxy|nginx) reports: \S`).MatchString(err.Error()) {
		t.Errorf("the balancer refuses the file, and init says %v\n%s", err, said)
	}
	t.Log(err)
}

// A tried file is one with init's proposal for it.
type tried struct {
	*testing.T
	said string
	// before and after are the operator's file, and pools is lbsync's.
	before, after, pools, config string
}

// propose runs init on a file that the balancer accepts. When there is nothing to do, the file stays as it is, and the reasons must say why.
func propose(t *testing.T, dir, file string) *tried {
	t.Helper()
	before := read(t, filepath.Join(dir, file))
	said, err := run(t, dir, file, func(o *setup.Options) { o.Yes = true })
	if err != nil && strings.Contains(err.Error(), "nothing that lbsync can manage") {
		t.Log(err)
		return &tried{T: t, said: strings.Join(strings.Fields(err.Error()), " "), before: before, after: before}
	}
	if err != nil {
		t.Fatal(err)
	}
	got := &tried{T: t, said: strings.Join(strings.Fields(said), " "), before: before, after: before}
	for path, text := range tree(t, dir) {
		switch {
		case strings.HasSuffix(path, "/."+filepath.Base(file)+".with-lbsync"):
			got.after = text
		case strings.Contains(path, "/pools"):
			got.pools += text
		case path == "/lbsync.yaml":
			got.config = text
		}
	}
	_, notes, _ := strings.Cut(said, "\nNotes:\n")
	notes, _, _ = strings.Cut(notes, "\n\n")
	t.Log("notes:\n" + notes)
	return got
}

// says reports something of the original that is neither in the proposal nor in a note.
func (p *tried) says(what, text string) {
	p.Helper()
	if !strings.Contains(p.said, text) {
		p.Errorf("%s is lost without a word: %s", what, text)
	}
}
